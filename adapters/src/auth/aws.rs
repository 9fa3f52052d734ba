//! Shared code for AWS destinations: the fields for authentication, Amazon's domains, and parsing error codes.

use url::Url;

use crate::net::HttpResponse;
use crate::settings::InvalidField;
use crate::settings::value_type::{TextFormat, ValueType};
use crate::settings::values::ValidatedConfig;
use crate::spec::{FieldRequirement, FieldSpec, KeylessAuthFields};

pub(crate) mod hosts;
pub(crate) mod signer;
mod sts;
pub(crate) mod web_identity;

/// The code that [`error_code`] returns if a signature has expired or is not yet valid. S3 uses the same code.
pub(crate) const CLOCK_SKEW: &str = "RequestTimeTooSkewed";

/// The maximum size of a session token. Amazon says that it is typically below 4,096 bytes, but sets no limit.
const SESSION_TOKEN_BYTES_MAX: usize = 8192;
/// The maximum size of a session token that is accepted by older nodes, which support only data format 2.
const FORMAT_2_SESSION_TOKEN_BYTES_MAX: usize = 1024;

/// The region name in the request signature. AWS-compatible services use names such as `default:eu`.
pub(crate) const REGION: TextFormat = TextFormat {
    description: "a region of up to 256 letters, digits, `-`, `_`, `.` and `:`",
    check: |text| {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.:".contains(&byte);
        let is_valid = text.len() <= 256 && text.bytes().all(is_allowed);
        let error =
            || "must be up to 256 letters, digits, `-`, `_`, `.` and `:`, such as eu-central-1".to_owned();
        is_valid.then_some(()).ok_or_else(error)
    },
};

/// One half of an access key. It is empty if the destination stores no key.
const KEY_PART: TextFormat = TextFormat {
    description: ValueType::TOKEN.description,
    check: |text| {
        if text.is_empty() {
            Ok(())
        } else {
            (ValueType::TOKEN.check)(text)
        }
    },
};

/// The `authentication` setting.
pub(crate) const AUTHENTICATION: FieldSpec = FieldSpec {
    name: "authentication",
    form: ValueType::Choice(&["access_key", "web_identity"]),
    presence: FieldRequirement::Default("access_key"),
    docs: "`access_key` uses the access key in the credential. `web_identity` needs no stored key: Pushrail assumes \
         `role` with a short-lived OpenID Connect token, which the role must trust.",
    example: "access_key",
};
/// The fields that depend on the cluster's issuer.
pub(crate) const KEYLESS_FIELDS: KeylessAuthFields = KeylessAuthFields {
    settings: &[AUTHENTICATION.name],
    stored_key: &["access_key_id", SECRET_ACCESS_KEY.name],
};
/// The `role` setting.
pub(crate) const ROLE: FieldSpec = FieldSpec {
    name: "role",
    form: ValueType::Text(TextFormat {
        description: "the ARN of a role",
        check: |text| {
            if text.is_empty() || text.starts_with("arn:") && text.contains(":role/") {
                Ok(())
            } else {
                Err("must be the ARN of a role, such as arn:aws:iam::123456789012:role/events".to_owned())
            }
        },
    }),
    presence: FieldRequirement::Default(""),
    docs: "An IAM role that Pushrail assumes. The role's permissions then apply instead of those of an access key.",
    example: "arn:aws:iam::123456789012:role/events",
};
/// The `external_id` setting.
pub(crate) const EXTERNAL_ID: FieldSpec = FieldSpec {
    name: "external_id",
    form: ValueType::Text(ValueType::FREE_TEXT),
    presence: FieldRequirement::Default(""),
    docs: "The external id to send when assuming `role` with an access key, if the role's trust policy requires one.",
    example: "acme-4711",
};
/// The credential's secret.
pub(crate) const SECRET_ACCESS_KEY: FieldSpec = FieldSpec {
    name: "secret_access_key",
    form: ValueType::Secret(KEY_PART),
    presence: FieldRequirement::Default(""),
    docs: "The access key's secret. An access key is required unless the destination uses a web identity.",
    example: "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY",
};

/// The credential's session token.
pub(crate) const SESSION_TOKEN: FieldSpec = FieldSpec {
    name: "session_token",
    form: ValueType::Secret(TextFormat {
        description: "string, up to 8,192 bytes",
        check: |text| {
            let is_valid = text.len() <= SESSION_TOKEN_BYTES_MAX && !text.chars().any(char::is_control);
            let error =
                || format!("must have at most {SESSION_TOKEN_BYTES_MAX} bytes and no control characters");
            is_valid.then_some(()).ok_or_else(error)
        },
    }),
    presence: FieldRequirement::Default(""),
    docs: "The session token of a temporary access key. Rotate the credential before the token expires. If you set \
         `role`, Pushrail renews the role's temporary keys automatically.",
    example: "IQoJb3JpZ2luX2VjEXAMPLE",
};

/// Returns the credential field for the access key id. `docs` is the field's documentation, which names the permissions
/// that the key's user needs.
pub(crate) const fn access_key_id_field_spec(docs: &'static str) -> FieldSpec {
    FieldSpec {
        name: "access_key_id",
        form: ValueType::Text(KEY_PART),
        presence: FieldRequirement::Default(""),
        docs,
        example: "AKIAIOSFODNN7EXAMPLE",
    }
}

/// Returns the domain of Amazon's services in a region, such as `eu-central-1.amazonaws.com`. Fails unless the region
/// is a single DNS label.
pub(crate) fn region_domain(region: &str) -> Result<String, Vec<InvalidField>> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
    if region.is_empty() || !region.bytes().all(is_allowed) {
        let reason = "must be one of Amazon's regions, such as eu-central-1";
        return Err(vec![InvalidField::new("settings.region", reason)]);
    }
    Ok(format!("{region}.{}", hosts::partition_domain(region)))
}

/// Returns whether a URL names Amazon's own S3 or SQS, including their VPC, FIPS and dual-stack endpoints.
pub(crate) fn is_aws_endpoint(url: &Url) -> bool {
    url.host_str().and_then(hosts::s3_or_sqs_subdomain).is_some()
}

/// Returns the setting that makes a destination use the cluster's issuer, if the destination does so.
pub(crate) fn field_requiring_issuer(config: &ValidatedConfig) -> Option<&'static str> {
    (config.settings.text(AUTHENTICATION.name) == "web_identity").then_some("settings.authentication")
}

/// Returns the name of a field whose value needs data format 3, because older nodes would reject or misread it. Use
/// this for destination types that have the settings `endpoint` and `region`.
pub(crate) fn field_requiring_format_3(config: &ValidatedConfig) -> Option<&'static str> {
    let settings = &config.settings;
    let setting = match settings.url("endpoint") {
        // Older nodes, which support only data format 2, would send `AssumeRole` to this endpoint instead of to STS.
        Some(endpoint) => {
            (is_aws_endpoint(endpoint) && !settings.text("role").is_empty()).then_some("settings.role")
        }
        None => {
            let domain = hosts::partition_domain(settings.text("region"));
            (!hosts::is_domain_known_in_format_2(domain)).then_some("settings.region")
        }
    };
    credential_requiring_format_3(config).or(setting)
}

/// Returns the name of a credential field that is rejected by older nodes, which support only data format 2.
pub(crate) fn credential_requiring_format_3(config: &ValidatedConfig) -> Option<&'static str> {
    let token = config.credential.text(SESSION_TOKEN.name);
    (token.len() > FORMAT_2_SESSION_TOKEN_BYTES_MAX).then_some("credential.session_token")
}

/// Returns the code in `<Error><Code>NoSuchBucket</Code>…`, or `{"__type":"com.amazonaws.sqs#QueueDoesNotExist"…}`.
pub(crate) fn error_code(response: &HttpResponse) -> Option<String> {
    if response.status.is_success() {
        return None;
    }
    let text = String::from_utf8_lossy(&response.excerpt);
    let json = || {
        let (_, rest) = text.split_once("\"__type\"")?;
        let (_, rest) = rest.split_once('"')?;
        let (name, _) = rest.split_once('"')?;
        let name = name.split_once(':').map_or(name, |(name, _)| name);
        Some(name.rsplit_once('#').map_or(name, |(_, code)| code))
    };
    let code = xml_element_text(&text, "Code").or_else(json)?;
    // Only the error message distinguishes an expired signature from a wrong one.
    let is_untimely = ["Signature expired", "Signature not yet current"]
        .iter()
        .any(|message| text.contains(message));
    if is_untimely || matches!(code, "RequestExpired" | "RequestInTheFuture") {
        Some(CLOCK_SKEW.to_owned())
    } else {
        Some(code.chars().take(64).collect())
    }
}

/// Returns whether a response says that temporary keys have expired, are unknown, or may have been revoked.
pub(crate) fn is_temporary_key_rejection(response: &HttpResponse) -> bool {
    if !response.status.is_client_error() {
        return false;
    }
    match error_code(response).unwrap_or_default().as_str() {
        "ExpiredToken"
        | "ExpiredTokenException"
        | "TokenRefreshRequired"
        | "InvalidToken"
        | "InvalidTokenId"
        | "InvalidAccessKeyId"
        | "InvalidClientTokenId"
        | "UnrecognizedClientException" => true,
        // IAM revokes a role's sessions with a policy that denies everything to keys that were issued earlier.
        "AccessDenied" | "AccessDeniedException" => {
            String::from_utf8_lossy(&response.excerpt).contains("explicit deny in an identity-based policy")
        }
        _ => false,
    }
}

/// Returns the text of the first element with this name.
fn xml_element_text<'a>(xml: &'a str, name: &str) -> Option<&'a str> {
    let (_, rest) = xml.split_once(&format!("<{name}>"))?;
    let (text, _) = rest.split_once(&format!("</{name}>"))?;
    Some(text.trim())
}

#[cfg(test)]
mod fuzz;

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use http::{HeaderMap, StatusCode, Version};
    use serde_json::json;

    use super::*;
    use crate::settings::values;

    fn parse_error_code(status: u16, body: &'static str) -> Option<String> {
        error_code(&HttpResponse {
            status: StatusCode::from_u16(status).unwrap(),
            version: Version::HTTP_11,
            headers: HeaderMap::new(),
            excerpt: Bytes::from_static(body.as_bytes()),
            excerpt_cut: false,
            remote: String::new(),
        })
    }

    fn test_config(settings: &serde_json::Value, token_bytes: usize) -> ValidatedConfig {
        const SETTINGS: &[FieldSpec] = &[
            ROLE,
            FieldSpec {
                name: "region",
                ..EXTERNAL_ID
            },
            FieldSpec {
                name: "endpoint",
                form: ValueType::Url,
                ..EXTERNAL_ID
            },
        ];
        let credential = json!({ "session_token": "t".repeat(token_bytes) });
        ValidatedConfig {
            settings: values::validate_fields("settings", SETTINGS, settings.as_object().unwrap()).unwrap(),
            credential: values::validate_fields(
                "credential",
                &[SESSION_TOKEN],
                credential.as_object().unwrap(),
            )
            .unwrap(),
            previous: Vec::new(),
        }
    }

    #[test]
    fn only_incompatible_values_need_format_3() {
        let role = ROLE.example;
        let amazon = "https://s3.us-east-2.amazonaws.com";
        for (settings, token_bytes, field) in [
            (json!({ "role": role, "region": "cn-north-1" }), 1024, None),
            (json!({}), 1025, Some("credential.session_token")),
            (json!({ "region": "eusc-de-east-1" }), 0, Some("settings.region")),
            (json!({ "endpoint": amazon }), 0, None),
            (
                json!({ "endpoint": amazon, "role": role }),
                0,
                Some("settings.role"),
            ),
            (
                json!({ "endpoint": "https://minio.example.com", "role": role }),
                0,
                None,
            ),
        ] {
            assert_eq!(
                field_requiring_format_3(&test_config(&settings, token_bytes)),
                field,
                "{settings}"
            );
        }
    }

    #[test]
    fn parses_error_code_from_xml_or_json() {
        let xml = "<?xml version=\"1.0\"?><Error><Code>NoSuchBucket</Code></Error>";
        let json = r#"{"__type": "com.amazonaws.sqs#QueueDoesNotExist", "message": "no"}"#;

        assert_eq!(parse_error_code(404, xml).as_deref(), Some("NoSuchBucket"));
        assert_eq!(parse_error_code(400, json).as_deref(), Some("QueueDoesNotExist"));
        assert_eq!(
            parse_error_code(400, r#"{"__type":"Throttling"}"#).as_deref(),
            Some("Throttling")
        );
        assert_eq!(parse_error_code(500, "<p>down</p>"), None);
        assert_eq!(parse_error_code(200, xml), None);
    }
}
