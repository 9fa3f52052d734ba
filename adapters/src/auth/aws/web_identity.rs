//! Decides where the token of `AssumeRoleWithWebIdentity` is sent and which audience it has, and explains the errors of
//! that action. The functions are pure.
//!
//! Invariant: a token for Amazon's audience goes only to Amazon's STS, at a host that no customer can control. Any
//! other server gets a token for its own origin, which Amazon does not accept.

use http::StatusCode;
use url::Url;

use crate::auth::aws::{error_code, hosts, is_aws_endpoint, region_domain, sts, xml_element_text};
use crate::auth::tokens;
use crate::http::endpoint;
use crate::net::trust::CA_CERTIFICATE;
use crate::net::{HttpResponse, SendError};
use crate::settings::InvalidField;
use crate::settings::values::FieldValues;

/// The audience of tokens for Amazon's STS, in every partition.
pub(crate) const AWS_AUDIENCE: &str = "sts.amazonaws.com";

/// Returns the audience for a compatible service at `endpoint`, or `None` if the endpoint is Amazon's.
pub(crate) fn audience_for_non_aws_endpoint(endpoint: &Url) -> Option<String> {
    (!is_aws_endpoint(endpoint)).then(|| endpoint.origin().ascii_serialization())
}

/// Returns the URL to which a destination's token is sent, and the token's audience.
pub(super) fn sts_url_and_audience(
    settings: &FieldValues,
    region: &str,
    endpoint: Option<&Url>,
) -> Result<(Url, String), Vec<InvalidField>> {
    if let Some((endpoint, audience)) = endpoint.zip(endpoint.and_then(audience_for_non_aws_endpoint)) {
        return Ok((endpoint.clone(), audience));
    }
    if !hosts::is_region(region) {
        let reason = format!("must be one of Amazon's regions, such as eu-central-1, not `{region}`");
        return Err(vec![InvalidField::new("settings.region", reason)]);
    }
    // With its own certificate authority, a tenant could impersonate STS.
    if !settings.text(CA_CERTIFICATE.name).is_empty() {
        let reason =
            "must be empty if `web_identity` is used with Amazon, whose certificates are publicly trusted";
        return Err(vec![InvalidField::new("settings.ca_certificate", reason)]);
    }
    let url = endpoint::parse_http_url(&format!("https://sts.{}/", region_domain(region)?));
    let url = url.map_err(|reason| vec![InvalidField::new("settings.region", reason)])?;
    Ok((url, AWS_AUDIENCE.to_owned()))
}

/// A known error, which has this code and whose message contains `phrase`.
struct KnownStsError {
    code: &'static str,
    phrase: &'static str,
    is_transient: bool,
    /// What to fix. `{audience}` stands for the token's audience.
    advice: &'static str,
}

const fn permanent_error(code: &'static str, phrase: &'static str, advice: &'static str) -> KnownStsError {
    KnownStsError {
        code,
        phrase,
        is_transient: false,
        advice,
    }
}

const fn transient_error(code: &'static str, advice: &'static str) -> KnownStsError {
    KnownStsError {
        is_transient: true,
        ..permanent_error(code, "", advice)
    }
}

const UNVERIFIED: &str = "STS could not verify the token; check that it can reach the issuer's URL, that it trusts \
                          this issuer, and that its clock is correct";
const EXPIRED: &str = "STS considers the token expired; check that its clock is correct";
const AUDIENCE: &str = "set the client ID of the OpenID Connect provider to {audience}";
const NO_ROLE: &str = "check that `role` is the ARN of a role that exists";

/// The errors in botocore's model of the action, those that all actions share, and MinIO's. The first match applies.
const KNOWN_ERRORS: &[KnownStsError] = &[
    permanent_error(
        "AccessDenied",
        "",
        "check that `role` exists, and that its trust policy allows sts:AssumeRoleWithWebIdentity for the issuer and \
         subject in the setup steps and for the audience {audience}",
    ),
    permanent_error(
        "InvalidIdentityToken",
        "No OpenIDConnect provider",
        "create an OpenID Connect provider for the issuer in the role's account, as the setup steps show",
    ),
    permanent_error("InvalidIdentityToken", "audience", AUDIENCE),
    // Amazon also returns this code if fetching the issuer's keys takes too long.
    transient_error("InvalidIdentityToken", UNVERIFIED),
    transient_error("IDPCommunicationError", UNVERIFIED),
    permanent_error(
        "IDPRejectedClaim",
        "",
        "check that the OpenID Connect provider has the issuer in the setup steps and the client ID {audience}",
    ),
    transient_error("ExpiredTokenException", EXPIRED),
    transient_error("ExpiredToken", EXPIRED),
    permanent_error(
        "RegionDisabledException",
        "",
        "activate STS for the destination's region in the account settings of IAM",
    ),
    permanent_error("ValidationError", "", NO_ROLE),
    transient_error("Throttling", "STS is throttling requests"),
    // MinIO uses one code for nearly all errors, including a failure to fetch the issuer's keys.
    permanent_error("InvalidParameterValue", "RoleArn", NO_ROLE),
    permanent_error("InvalidParameterValue", "Client ID", AUDIENCE),
    transient_error("InvalidParameterValue", UNVERIFIED),
];

/// Classifies a response that contains no keys.
///
/// Invariant: the detail quotes nothing from the response, because a server can repeat the token in any form.
pub(super) fn classify_error(response: &HttpResponse, audience: &str) -> SendError {
    let code = error_code(response).unwrap_or_default();
    let text = String::from_utf8_lossy(&response.excerpt);
    let message = xml_element_text(&text, "Message").unwrap_or_default();
    let known = KNOWN_ERRORS
        .iter()
        .find(|known| known.code == code && message.contains(known.phrase));
    let (is_transient, explanation) = match known {
        Some(known) => {
            let advice = known.advice.replace("{audience}", audience);
            (known.is_transient, format!(": {}; {advice}", known.code))
        }
        None if response.status.is_success() => (true, ", but without keys".to_owned()),
        None if response.status.is_server_error() || sts::is_transient(&code) => (true, String::new()),
        None => (false, "; check that the server supports this action".to_owned()),
    };
    let status = if is_transient {
        StatusCode::SERVICE_UNAVAILABLE
    } else {
        response.status
    };
    SendError {
        detail: format!(
            "could not assume the role: STS responded to AssumeRoleWithWebIdentity with {}{explanation}",
            response.status
        ),
        ..tokens::classify_error(status, "")
    }
}
