//! Compiles the peer protocol with protox, so that `protoc` is not needed.

use std::error::Error;

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=proto");
    let files = protox::compile(["proto/raft.proto"], ["proto"])?;
    tonic_prost_build::configure()
        // Decode byte fields as `Bytes`, so that payloads share the message's buffer.
        .bytes(".")
        .compile_fds(files)?;
    Ok(())
}
