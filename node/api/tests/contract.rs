//! Compares the API with the committed descriptor set, to detect changes. Run with `UPDATE=1` to accept a change, and
//! then review the diff: nothing that was released may be renumbered, renamed or narrowed.

use std::path::Path;
use std::{env, fs};

#[test]
fn descriptor_set_matches_committed_file() {
    let committed = Path::new(env!("CARGO_MANIFEST_DIR")).join("descriptor.bin");
    if env::var_os("UPDATE").is_some() {
        fs::write(&committed, pushrail_api::FILE_DESCRIPTOR_SET).expect("write descriptor.bin");
    }

    let found = fs::read(&committed).expect("read descriptor.bin");

    assert!(
        found == pushrail_api::FILE_DESCRIPTOR_SET,
        "the contract has changed: if it only grew, run UPDATE=1 tests/run descriptor_set_matches"
    );
}
