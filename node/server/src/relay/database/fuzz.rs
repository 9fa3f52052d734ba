//! Fuzzes the parsing of the database's URL.

use pushrail_fuzzer::{Fuzzer, without_memory_tracking};

use super::*;

#[test]
fn accepted_url_matches_driver_parsing() {
    let samples = [
        "postgres://app:se%3Fcret@a:1,[::1]:2/shop?sslmode=require&connect_timeout=3",
        "postgresql://app@a/shop?ssl%6Dode=disable&application_name=outbox",
        "postgres:///shop?host=%2Frun&sslmode=verify-full&sslrootcert=%2Fca.pem",
    ];
    let fuzzer = Fuzzer::new(samples).with_tokens(["?", "@", "&", "%", "&sslmode=require"]);
    fuzzer
        .with_bytes_max(4096)
        .with_memory_limit(64 * 1024, 256)
        .run_text(|url| {
            let Ok(parts) = UrlParts::parse(url) else {
                return;
            };
            without_memory_tracking(|| {
                if let Ok(expected) = url.parse::<Config>() {
                    assert_eq!(parts.config.get_hosts(), expected.get_hosts());
                    assert_eq!(parts.config.get_user(), expected.get_user());
                    assert_eq!(parts.config.get_password(), expected.get_password());
                    assert_eq!(parts.config.get_dbname(), expected.get_dbname());
                    assert_eq!(
                        parts.mode.as_deref().unwrap_or("prefer"),
                        format!("{:?}", expected.get_ssl_mode()).to_lowercase()
                    );
                }
            });
        });
}
