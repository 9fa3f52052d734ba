//! Fuzzes the parsers of a server's SCRAM messages. It skips the key derivation, which is slow by design.

use pushrail_fuzzer::Fuzzer;

use super::*;

#[test]
fn accepts_only_valid_challenge_and_signature() {
    let mut scram = ScramClient::with_nonce("SCRAM-SHA-256", "user", "pencil", "abc".to_owned());
    scram.expected = b"signature".to_vec();
    let signature = "v=c2lnbmF0dXJl";

    Fuzzer::new(["r=abcdef,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096", signature]).run_text(|text| {
        if let Ok((nonce, _, rounds)) = scram.parse_challenge(text) {
            assert!(nonce.starts_with("abc") && ROUNDS.contains(&rounds));
        }
        assert_eq!(
            scram.verify_server_signature(text.as_bytes()).is_ok(),
            text == signature
        );
    });
}
