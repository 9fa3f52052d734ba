//! Data, interfaces and binaries of released versions.

use std::path::{Path, PathBuf};
use std::process::Command;

/// The commits of all releases, oldest first.
pub const RELEASES: [&str; 3] = ["2d739e8", "9aaaee1", "9385504"];
/// The commit of the newest release.
pub const NEWEST_RELEASE: &str = RELEASES[RELEASES.len() - 1];

/// Returns the newest data format that a release supports.
///
/// # Panics
/// If there is no such release.
pub fn data_format(release: &str) -> u32 {
    match release {
        "2d739e8" => 1,
        "9aaaee1" => 2,
        "9385504" => 3,
        _ => panic!("unknown release {release}"),
    }
}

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
pub fn unpack_data(release: &str, into: &Path) {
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
/// a directory with `<release>/pushrail.<architecture>.zst`.
///
/// Call this only from a module named `mixed_versions`, whose tests `.config/nextest.toml` skips by default.
///
/// # Panics
/// If the variable or the file is missing.
pub fn unpack_binary(release: &str, into: &Path) -> PathBuf {
    let directory =
        std::env::var_os("TESTS_RELEASED").expect("TESTS_RELEASED must name the released binaries");
    let packed = Path::new(&directory).join(format!("{release}/pushrail.{}.zst", std::env::consts::ARCH));
    assert!(packed.is_file(), "{} is missing", packed.display());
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
    program
}
