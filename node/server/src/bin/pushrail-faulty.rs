//! `pushrail` with one deliberate bug, which the environment variable `FAULTY` names: for the failure suite, which has to
//! find it. Only the feature `faulty` builds this program, and only this program has that.

use std::io::Write as _;
use std::process::ExitCode;

use pushrail_raft::faulty::{self, Bug};
use pushrail_server::commands;

fn main() -> ExitCode {
    let wanted = std::env::var("FAULTY").unwrap_or_default();
    let Some((_, bug)) = Bug::ALL.into_iter().find(|(name, _)| *name == wanted) else {
        let names = Bug::ALL.map(|(name, _)| name).join(", ");
        // A closed stderr is no error.
        drop(writeln!(
            std::io::stderr(),
            "error: FAULTY=`{wanted}` names no bug: {names}"
        ));
        return ExitCode::from(2);
    };
    faulty::give(bug);
    commands::main()
}
