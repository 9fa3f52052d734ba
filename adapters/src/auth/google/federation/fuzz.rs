//! Fuzzes the parsers of the names of providers and service accounts.

use pushrail_fuzzer::Fuzzer;

use super::*;

#[test]
fn accepted_names_cannot_alter_url() {
    let prefixed =
        "//iam.googleapis.com/projects/1/locations/global/workloadIdentityPools/pool/providers/oidc";

    Fuzzer::new([PROVIDER.example, prefixed, SERVICE_ACCOUNT.example]).run_text(|text| {
        let account = check_service_account(text).map(|()| text);
        for name in [parse_provider_name(text), account].into_iter().flatten() {
            let url = endpoint::join_path(STS, name).unwrap();
            assert_eq!(url.path(), format!("/{name}"));
        }
    });
}
