//! Tests where a role is assumed, which audience its token has, and which settings are rejected. Nothing is sent.

use serde_json::{Value, json};

use super::*;
use crate::net::NetConfig;
use crate::net::trust::CA_CERTIFICATE;
use crate::settings::values;
use crate::spec::FieldSpec;

/// An issuer whose tokens consist of their audience.
struct AudienceEchoIssuer;

impl TenantTokenIssuer for AudienceEchoIssuer {
    fn issue_token(&self, audience: &str) -> Result<String, String> {
        Ok(audience.to_owned())
    }
}

fn test_network() -> OutboundNetwork {
    OutboundNetwork::new(NetConfig::default()).unwrap()
}

fn test_config(settings: &Value, credential: &Value) -> ValidatedConfig {
    const SETTINGS: &[FieldSpec] = &[aws::AUTHENTICATION, ROLE, EXTERNAL_ID, CA_CERTIFICATE];
    const CREDENTIAL: &[FieldSpec] = &[aws::access_key_id_field_spec(""), aws::SECRET_ACCESS_KEY];
    ValidatedConfig {
        settings: values::validate_fields("settings", SETTINGS, settings.as_object().unwrap()).unwrap(),
        credential: values::validate_fields("credential", CREDENTIAL, credential.as_object().unwrap())
            .unwrap(),
        previous: Vec::new(),
    }
}

fn keyless_config() -> ValidatedConfig {
    let settings = json!({ "authentication": "web_identity", "role": ROLE.example });
    test_config(&settings, &json!({}))
}

/// Builds the request for STS. An empty `endpoint` is Amazon's default one.
fn sts_request(
    config: &ValidatedConfig,
    region: &str,
    endpoint: &str,
    net: &OutboundNetwork,
) -> Result<HttpRequest, SendError> {
    let endpoint = endpoint::parse_http_url(endpoint).ok();
    let signer = AwsSigner::from_config(config, region, endpoint.as_ref(), net).unwrap();
    let KeySource::Role(role) = signer.source else {
        panic!("the destination has no role");
    };
    role.build_sts_request(region, Timestamp(1_700_000_000_000_000))
}

/// Returns the URL to which the token is sent, and the token's audience.
fn token_target(region: &str, endpoint: &str) -> (String, String) {
    let net = test_network().with_token_issuer(Arc::new(AudienceEchoIssuer));
    let request = sts_request(&keyless_config(), region, endpoint, &net).unwrap();
    let mut form = url::form_urlencoded::parse(&request.body);
    let (_, token) = form.find(|(name, _)| name == "WebIdentityToken").unwrap();
    (request.url.to_string(), token.into_owned())
}

fn invalid_fields(config: &ValidatedConfig, region: &str) -> Vec<String> {
    let invalid = AwsSigner::from_config(config, region, None, &test_network())
        .err()
        .unwrap_or_default();
    invalid.into_iter().map(|error| error.field).collect()
}

#[test]
fn uses_aws_sts_unless_endpoint_is_custom() {
    let key = json!({ "access_key_id": "AKIA", "secret_access_key": "wJalrXUtnFEMI" });
    let config = test_config(&json!({ "role": ROLE.example }), &key);
    let net = test_network();
    let sts = |host: &str, region| {
        let request = sts_request(&config, region, &format!("https://{host}/"), &net);
        request.unwrap().url.host_str().unwrap().to_owned()
    };

    for host in [
        "s3.us-east-2.amazonaws.com",
        "s3-us-east-2.amazonaws.com",
        "s3-fips.dualstack.us-east-2.amazonaws.com",
        "bucket.vpce-0a1b-c2.s3.us-east-2.vpce.amazonaws.com",
        "vpce-0a1b-c2.sqs.us-east-2.vpce.amazonaws.com",
        "sqs-fips.us-east-2.amazonaws.com.",
        "sqs.us-east-2.api.aws",
    ] {
        assert_eq!(sts(host, "us-east-2"), "sts.us-east-2.amazonaws.com", "{host}");
    }
    assert_eq!(
        sts("s3.eusc-de-east-1.amazonaws.eu", "eusc-de-east-1"),
        "sts.eusc-de-east-1.amazonaws.eu"
    );
    assert_eq!(
        sts("sqs.cn-north-1.amazonaws.com.cn", "cn-north-1"),
        "sts.cn-north-1.amazonaws.com.cn"
    );
    for host in [
        "s3.example.com",
        "s3.notamazonaws.com",
        "ec2-192-0-2-1.us-east-2.compute.amazonaws.com",
        "s3-minio-0a1b.elb.us-east-2.amazonaws.com",
        "vpce-0a1b-c2.vpce-svc-3d4e.us-east-2.vpce.amazonaws.com",
    ] {
        assert_eq!(sts(host, "us-east-2"), host);
    }
}

#[test]
fn uses_regional_sts_in_every_partition() {
    for (region, domain) in [
        ("ap-southeast-7", "amazonaws.com"),
        ("us-gov-west-1", "amazonaws.com"),
        ("cn-northwest-1", "amazonaws.com.cn"),
        ("eusc-de-east-1", "amazonaws.eu"),
        ("us-iso-east-1", "c2s.ic.gov"),
        ("us-isob-east-1", "sc2s.sgov.gov"),
        ("eu-isoe-west-1", "cloud.adc-e.uk"),
        ("us-isof-south-1", "csp.hci.ic.gov"),
    ] {
        // The last endpoint is a customer's bucket, which must not get the token either.
        for endpoint in [
            "",
            "http://sqs.us-east-2.api.aws:81/",
            "https://sts.s3.amazonaws.com/",
        ] {
            let (url, audience) = token_target(region, endpoint);

            assert_eq!(url, format!("https://sts.{region}.{domain}/"));
            assert_eq!(audience, "sts.amazonaws.com");
        }
    }
}

#[test]
fn custom_endpoint_is_its_own_audience() {
    for (origin, path) in [
        ("https://minio.example.com", "/"),
        ("http://minio.example.com:9000", "/sts.amazonaws.com"),
        ("https://sts.amazonaws.com.example.com", "/"),
        ("https://s3.notamazonaws.com", "/"),
        ("https://s3-minio-0a1b.elb.us-east-2.amazonaws.com", "/"),
        ("https://0a1b.execute-api.us-east-2.amazonaws.com", "/"),
    ] {
        let endpoint = format!("{origin}{path}");

        assert_eq!(
            token_target("us-east-2", &endpoint),
            (endpoint, origin.to_owned())
        );
    }
}

#[test]
fn region_cannot_select_customer_host() {
    for region in [
        "s3",
        "S3",
        "s3-us-west-2",
        "s3-external-1",
        "s3-website-us-east-1",
        "s3-accelerate",
        "s3.us-east-1",
        "compute-1",
        "example.com:443",
        "us-east-1.example.com",
        "us--1",
        "",
    ] {
        assert_eq!(
            invalid_fields(&keyless_config(), region),
            ["settings.region"],
            "{region}"
        );
    }
}

#[test]
fn rejects_settings_of_other_auth_method() {
    let certificate = include_str!("../../../../tests/keys/certificate.pem");
    let authentication = "web_identity";
    let role = ROLE.example;
    for (settings, fields) in [
        (json!({}), "credential.access_key_id credential.secret_access_key"),
        (
            json!({ "role": role }),
            "credential.access_key_id credential.secret_access_key",
        ),
        (json!({ "authentication": authentication }), "settings.role"),
        (
            json!({ "authentication": authentication, "role": role, "external_id": "a" }),
            "settings.external_id",
        ),
        (
            json!({ "authentication": authentication, "role": role, "ca_certificate": certificate }),
            "settings.ca_certificate",
        ),
    ] {
        let invalid = invalid_fields(&test_config(&settings, &json!({})), "us-east-1");

        assert_eq!(invalid.join(" "), fields, "{settings}");
    }
}

#[test]
fn signing_again_replaces_old_signature() {
    let url = endpoint::parse_http_url("https://store.example/").unwrap();
    let unsigned = sts::build_assume_role_request(&url, "Action", "role", ("", ""));
    let with = |request, name: &str| {
        let keys = Credentials::new(name, name, Some(name.to_owned()), None, "test");
        sign(
            request,
            &keys,
            "s3",
            "us-east-1",
            Timestamp(1_700_000_000_000_000),
        )
        .unwrap()
    };

    let again = with(with(unsigned.clone(), "old"), "new");

    assert_eq!(again.headers, with(unsigned, "new").headers);
}

#[test]
fn web_identity_fails_without_issuer() {
    let failed = sts_request(&keyless_config(), "us-east-1", "", &test_network()).unwrap_err();

    assert_eq!(failed.fault, SendFault::NoToken);
}
