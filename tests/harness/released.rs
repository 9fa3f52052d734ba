//! Data, interfaces and binaries of released versions.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The commits of all releases, oldest first.
pub const RELEASES: [&str; 2] = ["2d739e8", "9aaaee1"];

/// Unpacks the files of a release:
///
/// - `1`, `2` and `3`: the nodes' data directories;
/// - `keys`: the keys that encrypt the credentials;
/// - `at`: the time when the nodes stopped;
/// - `expected.jsonl`: the nodes' responses;
/// - `cli.txt`: the commands and flags;
/// - `node.toml`: the configuration;
/// - `descriptor.bin`: the API;
/// - `openapi.json` and `metrics.txt` (the metric names), in releases since 9aaaee1.
///
/// # Panics
/// If there is no such release.
pub fn unpack(release: &str, into: &Path) {
    let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("released/{release}.tar.gz"));
    let unpacked = Command::new("tar")
        .args([
            "-xzf".as_ref(),
            archive.as_os_str(),
            "-C".as_ref(),
            into.as_os_str(),
        ])
        .status()
        .expect("run tar");
    assert!(unpacked.success(), "unpack {}", archive.display());
}

/// Unpacks the binary of a release into the directory `into`, and returns its path. The variable `TESTS_RELEASED` names
/// a directory with `<release>/pushrail.<architecture>.zst`. If the variable or the file is missing, prints a note and
/// returns `None`.
pub fn program(release: &str, into: &Path) -> Option<PathBuf> {
    let packed = std::env::var_os("TESTS_RELEASED").map(|released| {
        let name = format!("{release}/pushrail.{}.zst", std::env::consts::ARCH);
        PathBuf::from(released).join(name)
    });
    let Some(packed) = packed.filter(|packed| packed.is_file()) else {
        let missing = format!("skipped: TESTS_RELEASED names no directory with the binary of {release}");
        // Ignore the error if stderr is closed.
        drop(writeln!(std::io::stderr(), "{missing}"));
        return None;
    };
    let program = into.join(format!("pushrail-{release}"));
    let unpacked = Command::new("zstd")
        .args([
            "-dqf".as_ref(),
            packed.as_os_str(),
            "-o".as_ref(),
            program.as_os_str(),
        ])
        .status()
        .expect("run zstd");
    assert!(unpacked.success(), "unpack {}", packed.display());
    let runnable = Command::new("chmod").arg("755").arg(&program).status();
    assert!(runnable.expect("run chmod").success());
    Some(program)
}
