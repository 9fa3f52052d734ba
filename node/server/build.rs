//! Sets `GIT_COMMIT` to the commit of the checkout. Only this crate embeds it, so a commit recompiles nothing else.
#![allow(clippy::print_stdout, reason = "a build script talks to cargo on stdout")]

use std::path::Path;
use std::process::Command;

/// Naming it keeps Git from using another repository that happens to contain the source.
const GIT_DIR: &str = "../../.git";

fn main() {
    println!("cargo:rerun-if-changed=build.rs");
    for name in ["HEAD", "refs/heads", "reftable"] {
        // Cargo would treat a missing path as changed in every build.
        if let Some(path) = rev_parse(&["--git-path", name]).filter(|path| Path::new(path).exists()) {
            println!("cargo:rerun-if-changed={path}");
        }
    }
    let commit = rev_parse(&["--short=7", "HEAD"]);
    println!(
        "cargo:rustc-env=GIT_COMMIT={}",
        commit.as_deref().unwrap_or("unknown")
    );
}

fn rev_parse(args: &[&str]) -> Option<String> {
    let mut git = Command::new("git");
    let output = git
        .args(["--git-dir", GIT_DIR, "rev-parse"])
        .args(args)
        .output()
        .ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim().to_owned())
}
