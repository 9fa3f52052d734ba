//! Turns an error of the S3 client into a message that tells the operator what to do.

use std::error::Error;

use crate::backup::BackupError;

/// The maximum length of text from the store in a message.
const CHARS_MAX: usize = 300;

/// Explains why `action`, such as "list s3://bucket/prefix", failed.
pub(super) fn explain_error(action: &str, error: &object_store::Error) -> BackupError {
    // The library's types for responses are private, so the response is only available as text.
    let text = error.to_string();
    let causes = std::iter::successors(Some::<&dyn Error>(error), |error| (*error).source());
    let cause = causes.last().map(ToString::to_string).unwrap_or_default();
    classify_error(action, &text, &cause)
}

fn classify_error(action: &str, text: &str, cause: &str) -> BackupError {
    let code = xml_element_text(text, "Code");
    // Never show the whole response. If the signature is wrong, Amazon repeats the request, including its token.
    let reported = match code {
        Some(code) => format!(
            "{code}: {}",
            xml_element_text(text, "Message").unwrap_or_default()
        ),
        None => cause.to_owned(),
    };
    let reported: String = reported.chars().take(CHARS_MAX).collect();
    let message = |advice: &str| format!("failed to {action} ({reported}); {advice}");
    // A response to a bulk delete has a code for each object, which the library formats differently.
    let object_code = || text.split_once("(code: ")?.1.split(')').next();
    match code.or_else(object_code) {
        Some("NoSuchBucket") => BackupError::Missing(message(
            "create the bucket, or check its name and AWS_ENDPOINT_URL",
        )),
        Some("NoSuchKey") => BackupError::Missing(message("the object was deleted while this command ran")),
        Some("InvalidAccessKeyId") => {
            BackupError::Denied(message("check AWS_ACCESS_KEY_ID and AWS_ENDPOINT_URL"))
        }
        Some("SignatureDoesNotMatch") => BackupError::Denied(message("check AWS_SECRET_ACCESS_KEY")),
        Some("ExpiredToken" | "InvalidToken" | "InvalidTokenId") => {
            BackupError::Denied(message("renew the credentials, including AWS_SESSION_TOKEN"))
        }
        Some("AccessDenied") => BackupError::Denied(message(
            "check the bucket's name and the policy. A restore needs s3:ListBucket and s3:GetObject. A backup needs \
             s3:ListBucket, s3:PutObject, s3:AbortMultipartUpload and s3:DeleteObject",
        )),
        Some("RequestTimeTooSkewed") => BackupError::Denied(message("correct this machine's clock")),
        Some("AuthorizationHeaderMalformed" | "InvalidRegion") => {
            BackupError::Invalid(message("set AWS_REGION to the bucket's region"))
        }
        Some("InvalidRequest") if reported.contains("Object Lock") => {
            BackupError::Invalid(message("set AWS_CHECKSUM_ALGORITHM=sha256"))
        }
        Some("NotImplemented") if action.starts_with("delete") => {
            BackupError::Invalid(message("set AWS_DISABLE_BULK_DELETE=true"))
        }
        Some(_) => BackupError::Store(message("check the store, and try again")),
        None if cause.contains("redirect") => {
            BackupError::Invalid(message("set AWS_REGION to the bucket's region"))
        }
        None if cause.contains("certificate") => BackupError::Invalid(message(
            "set AWS_CA_BUNDLE to the certificate of the store's CA, or install the system's CA certificates",
        )),
        None => BackupError::Store(message(
            "check the network and the AWS_* variables, especially AWS_ENDPOINT_URL and AWS_REGION",
        )),
    }
}

/// Returns the text of the first XML element with this name.
fn xml_element_text<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    let (_, rest) = text.split_once(&format!("<{name}>"))?;
    rest.split('<').next()
}

#[cfg(test)]
mod tests {
    use pushrail_fuzzer::Fuzzer;

    use super::*;

    const RESPONSE: &str = "403 Forbidden: <Error><Code>SignatureDoesNotMatch</Code><Message>No match.</Message>\
                            <CanonicalRequest>x-amz-security-token:hunter2</CanonicalRequest></Error>";

    #[test]
    fn error_omits_echoed_request() {
        let error = classify_error("list s3://b", RESPONSE, RESPONSE);

        assert_eq!(
            error.to_string(),
            "failed to list s3://b (SignatureDoesNotMatch: No match.); check AWS_SECRET_ACCESS_KEY"
        );
    }

    #[test]
    fn error_names_required_variable() {
        let advice = |action: &str, code: &str, message: &str| {
            let response = format!("<Error><Code>{code}</Code><Message>{message}</Message></Error>");
            classify_error(action, &response, "").to_string()
        };
        let locked = "Content-MD5 OR x-amz-checksum- HTTP header is required for Put Object requests with Object \
                      Lock parameters";

        assert!(advice("upload x", "InvalidRequest", locked).ends_with("AWS_CHECKSUM_ALGORITHM=sha256"));
        assert!(
            advice("delete generation 1", "NotImplemented", "").ends_with("AWS_DISABLE_BULK_DELETE=true")
        );
        assert!(advice("upload x", "NotImplemented", "").ends_with("try again"));
    }

    #[test]
    fn fuzz_error_message_is_bounded() {
        Fuzzer::new([RESPONSE]).run_text(|text| {
            assert!(classify_error("list", text, text).to_string().chars().count() < 2 * CHARS_MAX);
        });
    }
}
