//! Generates Rust code from the `.proto` files. It uses protox, which is written in Rust, so `protoc` need not be
//! installed.

use std::error::Error;

#[allow(clippy::print_stdout, reason = "cargo listens on stdout")]
fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo:rerun-if-changed=proto");
    println!("cargo:rerun-if-changed=build.rs");
    let files = protox::compile(
        [
            "pushrail/state/v1/answers.proto",
            "pushrail/state/v1/commands.proto",
            "pushrail/state/v1/records.proto",
            "pushrail/state/v1/shared.proto",
        ],
        ["proto"],
    )?;
    // Generate `Bytes` for every `bytes` field, so that a decoded field is a slice of its entry or row and not a copy.
    prost_build::Config::new().bytes(["."]).compile_fds(files)?;
    Ok(())
}
