//! Sets `GIT_COMMIT` to the checkout's current commit. Only this crate embeds the value, so a new commit does not cause
//! other crates to be recompiled.
#![allow(clippy::print_stdout, reason = "a build script talks to cargo on stdout")]

use std::path::Path;
use std::process::Command;

/// The path of the repository's Git directory. It is passed explicitly, so that Git does not use an unrelated
/// repository in a parent directory.
const GIT_DIR: &str = "../../.git";

fn main() {
    println!("cargo:rerun-if-changed=build.rs");
    for name in ["HEAD", "refs/heads", "reftable"] {
        // Watch only paths that exist, because Cargo would treat a missing path as changed and rerun this script in
        // every build.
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
