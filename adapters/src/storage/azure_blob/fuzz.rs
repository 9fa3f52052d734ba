//! Fuzzes the parser of connection strings.

use pushrail_fuzzer::Fuzzer;
use pushrail_model::limits;

use super::*;

#[test]
fn parses_any_connection_string_within_limits() {
    let samples = [
        "DefaultEndpointsProtocol=https;AccountName=acme;AccountKey=a2V5;EndpointSuffix=core.windows.net",
        "BlobEndpoint=https://acme.example/a;SharedAccessSignature=?sv=2021&sig=a%2Bb",
        "https://acme.example/events?sp=c&sig=a%2Bb",
    ];

    let fuzzer = Fuzzer::new(samples).with_bytes_max(limits::CREDENTIAL_BYTES_MAX);
    fuzzer.with_memory_limit(128 * 1024, 32).run_text(|text| {
        let Ok(account) = StorageAccount::parse(text) else {
            return;
        };
        let request = HttpRequest {
            method: Method::PUT,
            url: account.endpoint.clone(),
            headers: HeaderMap::new(),
            body: Bytes::new(),
        };
        if let Some(signed) = account.sign_request(request, Timestamp(1)) {
            assert_eq!(signed.url.origin(), account.endpoint.origin());
        }
    });
}
