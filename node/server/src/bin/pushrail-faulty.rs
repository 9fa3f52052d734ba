//! A build of `pushrail` with one deliberate bug, which the failure test suite must find. The environment variable
//! `FAULTY` selects the bug. This program is built only with the feature `faulty`, and is the only program that enables
//! these bugs.

use std::io::Write as _;
use std::process::ExitCode;

use pushrail_raft::faulty::{self, InjectedBug};
use pushrail_server::commands;

fn main() -> ExitCode {
    let bug_name = std::env::var("FAULTY").unwrap_or_default();
    let Some((_, bug)) = InjectedBug::ALL.into_iter().find(|(name, _)| *name == bug_name) else {
        let names = InjectedBug::ALL.map(|(name, _)| name).join(", ");
        // Ignore write errors, because the exit code reports the failure even if stderr is closed.
        drop(writeln!(
            std::io::stderr(),
            "error: FAULTY=`{bug_name}` is not a known bug; valid values: {names}"
        ));
        return ExitCode::from(2);
    };
    faulty::enable(bug);
    commands::main()
}
