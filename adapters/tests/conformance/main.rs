//! Runs the same conformance checks for every destination type and prints them as a matrix. Also tests each destination
//! type's network behaviour. `UPDATE=1` rewrites the golden files and the tables in the documentation, so that their
//! diff can be reviewed.

#![allow(clippy::unwrap_used, reason = "a test may fail loudly")]

mod addresses;
mod client_certificates;
mod connections;
mod doc_pages;
mod fake_dns;
#[cfg(all(feature = "storage", feature = "warehouses"))]
mod federation;
#[cfg(feature = "storage")]
mod google;
mod guard;
mod http2;
mod kinds;
mod limits;
mod malformed_responses;
mod oauth;
#[cfg(feature = "default")]
mod payload_paths;
mod proxy;
mod redaction;
mod setup;
mod stale;
#[cfg(feature = "storage")]
mod stores;
mod support;
mod tls;
mod urls;
mod webhook;

/// Compares `actual` with the file at `path` in this crate. With `UPDATE` set, it writes the file first.
fn assert_golden(path: &str, actual: &str) {
    let path = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join(path);
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(&path, actual).unwrap();
    }
    let expected = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(
        expected == actual,
        "{} differs from what is made now; look at it, then UPDATE=1:\n{actual}",
        path.display()
    );
}
