//! Fuzzes the parsers of a server's SCRAM messages. It skips the key derivation, which is slow by design.

use pushrail_fuzzer::Fuzzer;

use super::*;

#[test]
fn only_a_challenge_within_limits_and_the_exact_signature_are_accepted() {
    let mut scram = Scram::with_nonce("SCRAM-SHA-256", "user", "pencil", "abc".to_owned());
    scram.expected = b"signature".to_vec();
    let signature = "v=c2lnbmF0dXJl";

    Fuzzer::new(["r=abcdef,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096", signature]).run_text(|text| {
        if let Ok((nonce, _, rounds)) = scram.challenge(text) {
            assert!(nonce.starts_with("abc") && ROUNDS.contains(&rounds));
        }
        assert_eq!(scram.check(text.as_bytes()).is_ok(), text == signature);
    });
}
