//! Compiles `shim/shim.c`, the fault injection library that is preloaded into the nodes. The compiled library is
//! embedded in the `pushrail-jepsen` binary.

use std::env;
use std::error::Error;
use std::path::PathBuf;

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=shim/shim.c");
    let library = PathBuf::from(env::var("OUT_DIR")?).join("shim.so");
    let mut compiler = cc::Build::new().opt_level(2).get_compiler().to_command();
    compiler.args(["-std=gnu11", "-Wall", "-Wextra", "-Werror", "-shared", "-fPIC"]);
    compiler.args([
        "-o".as_ref(),
        library.as_os_str(),
        "shim/shim.c".as_ref(),
        "-ldl".as_ref(),
    ]);
    let status = compiler.status()?;
    if !status.success() {
        return Err(format!("the C compiler failed with {status}").into());
    }
    Ok(())
}
