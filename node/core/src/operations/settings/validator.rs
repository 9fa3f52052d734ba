//! Validates settings. It collects all errors, so that a caller sees them at once.

use std::collections::BTreeMap;
use std::str::FromStr;

use pushrail_adapters::settings::InvalidField;
use pushrail_api::v1;
use pushrail_model::ids::InvalidId;
use pushrail_model::limits;
use pushrail_model::limits::{TEXT_BYTES_MAX, TEXT_NAME_BYTES_MAX, TEXTS_BYTES_MAX, TEXTS_MAX};
use pushrail_model::retention::Retention;
use pushrail_model::retry::{RetryDelays, RetryPolicy};
use pushrail_model::time::Span;
use pushrail_model::units::format_duration;
use xxhash_rust::xxh3::xxh3_64;

use crate::convert;
use crate::operations::error::{ApiError, FieldError};
use crate::operations::settings::retries;

/// Largest growth factor of retry delays.
const FACTOR_MAX: u32 = 100;

/// The errors found so far.
#[derive(Debug, Default)]
pub(crate) struct FieldValidator {
    errors: Vec<FieldError>,
}

impl FieldValidator {
    /// Adds an error.
    pub(crate) fn add_error(&mut self, field: &str, reason: impl Into<String>) {
        self.errors.push(FieldError::new(field, reason));
    }

    /// Parses an id or a pattern.
    pub(crate) fn parse_id<T: FromStr<Err = InvalidId>>(&mut self, field: &str, text: &str) -> Option<T> {
        match text.parse() {
            Ok(id) => Some(id),
            Err(invalid) => {
                self.errors.push(FieldError::invalid_id(field, &invalid));
                None
            }
        }
    }

    /// Parses the id that the caller chose or, if it is empty, derives an id from `parts`. `parts` includes the request
    /// id, so a repeated request creates the same object on any node.
    pub(crate) fn parse_or_derive_id<T: FromStr<Err = InvalidId>>(
        &mut self,
        field: &str,
        text: &str,
        parts: &[&str],
    ) -> Option<T> {
        if text.is_empty() {
            let derived = format!("{field}-{:016x}", xxh3_64(parts.join("\0").as_bytes()));
            return self.parse_id(field, &derived);
        }
        self.parse_id(field, text)
    }

    /// Returns the caller's request id, or a new one.
    pub(crate) fn request_id_or_new(&mut self, request_id: String) -> String {
        if request_id.is_empty() {
            return format!("req-{:032x}", rand::random::<u128>());
        }
        if request_id.len() > limits::REQUEST_ID_BYTES_MAX {
            self.add_error(
                "request_id",
                too_long_message(&request_id, limits::REQUEST_ID_BYTES_MAX),
            );
        }
        request_id
    }

    /// Checks that the request specifies the object version that the caller last saw.
    pub(crate) fn require_version(&mut self, version: u64) {
        if version == 0 {
            self.add_error(
                "version",
                "required: use the object's current version, as returned by get, list or your last change",
            );
        }
    }

    /// Checks a description.
    pub(crate) fn check_description(&mut self, description: &str) -> String {
        self.check_length("description", description, limits::DESCRIPTION_BYTES_MAX);
        description.to_owned()
    }

    /// Checks a map of short strings, such as labels.
    pub(crate) fn check_string_map(
        &mut self,
        field: &str,
        texts: &BTreeMap<String, String>,
    ) -> BTreeMap<String, String> {
        validate_string_map(field, texts, &mut self.errors);
        texts.clone()
    }

    /// Checks the length of a string.
    pub(crate) fn check_length(&mut self, field: &str, text: &str, bytes_max: usize) {
        if text.len() > bytes_max {
            self.add_error(field, too_long_message(text, bytes_max));
        }
    }

    /// Checks a limit on events per second. 0 selects the destination type's default.
    pub(crate) fn check_rate_limit(&mut self, rate_limit: u32) -> u32 {
        if rate_limit > limits::DESTINATION_RATE_MAX {
            let reason = format!(
                "must be at most {}, got {rate_limit}",
                limits::DESTINATION_RATE_MAX
            );
            self.add_error("rate_limit", reason);
        }
        rate_limit
    }

    /// Checks how long a destination may fail before it is disabled. Zero means that it is never disabled.
    pub(crate) fn check_disable_after(&mut self, after: Option<&prost_types::Duration>) -> Option<Span> {
        let after = self.parse_duration("disable_after", after)?;
        if after > Span::ZERO && !(limits::DISABLE_AFTER_MIN..=limits::DISABLE_AFTER_MAX).contains(&after) {
            let reason = format!(
                "must be between 1h and 30d, or 0 to never disable the destination, got {}",
                format_duration(after.as_duration())
            );
            self.add_error("disable_after", reason);
        }
        Some(after)
    }

    /// Validates a destination's limit on concurrent requests. 0 selects the default.
    pub(crate) fn check_concurrency(&mut self, concurrency: u32) -> u32 {
        if concurrency == 0 {
            return limits::DESTINATION_CONCURRENCY_DEFAULT;
        }
        if concurrency > limits::DESTINATION_CONCURRENCY_MAX {
            let reason = format!(
                "must be between 1 and {}, got {concurrency}",
                limits::DESTINATION_CONCURRENCY_MAX
            );
            self.add_error("concurrency", reason);
        }
        concurrency
    }

    /// Checks a tenant's retention.
    pub(crate) fn check_retention(&mut self, retention: Option<&v1::Retention>) -> Retention {
        let retention = convert::retention_from_proto(retention);
        for error in retention.bounds_violations() {
            self.add_error(&format!("retention.{}", error.field), error.to_string());
        }
        retention
    }

    /// Reads a duration, if there is one.
    pub(crate) fn parse_duration(
        &mut self,
        field: &str,
        length: Option<&prost_types::Duration>,
    ) -> Option<Span> {
        let span = convert::span_of(length?);
        if span.is_none() {
            self.add_error(field, "must not be negative");
        }
        span
    }

    /// Applies changes to a retry policy and checks the result.
    pub(crate) fn merge_retry_policy(
        &mut self,
        requested: Option<&v1::RetryPolicy>,
        current: RetryPolicy,
    ) -> RetryPolicy {
        let policy = retries::merge_policy(requested, current, self);
        self.check_retry_policy(&policy);
        policy
    }

    /// Checks a retry policy.
    fn check_retry_policy(&mut self, policy: &RetryPolicy) {
        let bound = |span: Span| span <= limits::RETRY_WINDOW_MAX;
        match &policy.waits {
            RetryDelays::Exponential {
                first,
                factor,
                cap,
                retries,
            } => {
                self.check_retry_delay("retry.exponential.first", *first);
                if !(1..=FACTOR_MAX).contains(factor) {
                    self.add_error(
                        "retry.exponential.factor",
                        format!("must be between 1 and {FACTOR_MAX}, got {factor}"),
                    );
                }
                self.check_retry_delay("retry.exponential.cap", *cap);
                if *retries > limits::RETRIES_MAX {
                    let reason = format!("must be at most {}, got {retries}", limits::RETRIES_MAX);
                    self.add_error("retry.exponential.retries", reason);
                }
            }
            RetryDelays::Explicit(waits) => {
                let max = usize::try_from(limits::RETRIES_MAX).unwrap_or(usize::MAX);
                if waits.len() > max {
                    self.add_error(
                        "retry.explicit.waits",
                        format!("must have at most {max} delays, got {}", waits.len()),
                    );
                }
                if let Some(wait) = waits.iter().find(|wait| !bound(**wait)) {
                    self.add_error(
                        "retry.explicit.waits",
                        format!("each delay must be at most 7 days, got {wait}"),
                    );
                }
            }
        }
        self.check_retry_delay("retry.window", policy.window);
        if !bound(policy.min_delay) {
            self.add_error(
                "retry.floor",
                format!("must be at most 7 days, got {}", policy.min_delay),
            );
        }
    }

    fn check_retry_delay(&mut self, field: &str, wait: Span) {
        if wait == Span::ZERO || wait > limits::RETRY_WINDOW_MAX {
            self.add_error(
                field,
                format!("must be greater than zero and at most 7 days, got {wait}"),
            );
        }
    }

    /// Adds the errors that the destination type's adapter found.
    pub(crate) fn collect_adapter_errors<T>(&mut self, checked: Result<T, Vec<InvalidField>>) -> Option<T> {
        match checked {
            Ok(value) => Some(value),
            Err(invalid) => {
                for InvalidField { field, reason } in invalid {
                    let errors = FieldError { field, reason };
                    // Skip duplicates, because parsing a credential and building the adapter's client from it can
                    // report the same error.
                    if !self.errors.contains(&errors) {
                        self.errors.push(errors);
                    }
                }
                None
            }
        }
    }

    /// Returns the value if there was no error.
    pub(crate) fn into_result<T>(self, read: Option<T>) -> Result<T, ApiError> {
        match read {
            Some(value) if self.errors.is_empty() => Ok(value),
            _ => Err(ApiError::Invalid(self.errors)),
        }
    }
}

/// Returns the error message for a string that is too long. It does not quote the string.
pub(crate) fn too_long_message(text: &str, bytes_max: usize) -> String {
    format!("must be at most {bytes_max} bytes, got {}", text.len())
}

/// Checks a map of strings, such as attributes or labels. Reports an error for each entry that exceeds a limit. If the
/// map as a whole exceeds a limit, reports an error for the field.
pub(crate) fn validate_string_map(
    field: &str,
    texts: &BTreeMap<String, String>,
    errors: &mut Vec<FieldError>,
) {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    let bytes: usize = texts.iter().map(|(name, text)| name.len() + text.len()).sum();
    let too_many = || {
        let count = texts.len();
        let reason = format!(
            "must have at most {TEXTS_MAX} entries and {TEXTS_BYTES_MAX} bytes in total, got {count} \
             entries and {bytes} bytes"
        );
        FieldError::new(field, reason)
    };
    if texts.len() > TEXTS_MAX {
        return errors.push(too_many());
    }
    for (name, text) in texts {
        let shown: String = name.chars().take(TEXT_NAME_BYTES_MAX).collect();
        let path = format!("{field}.{}", shown.escape_default());
        if !(1..=TEXT_NAME_BYTES_MAX).contains(&name.len()) || !name.bytes().all(is_allowed) {
            let reason =
                format!("the name must be 1 to {TEXT_NAME_BYTES_MAX} ASCII letters, digits, `-`, `_` or `.`");
            errors.push(FieldError::new(&path, reason));
        } else if text.len() > TEXT_BYTES_MAX || text.chars().any(char::is_control) {
            let reason = format!(
                "must be at most {TEXT_BYTES_MAX} bytes and contain no control characters, got {} bytes",
                text.len()
            );
            errors.push(FieldError::new(&path, reason));
        }
    }
    if bytes > TEXTS_BYTES_MAX {
        errors.push(too_many());
    }
}

#[cfg(test)]
mod tests {
    use pushrail_model::ids::TenantId;

    use super::*;

    #[test]
    fn derived_id_is_stable_per_request() {
        let derived = |request_id: &str| {
            let mut validator = FieldValidator::default();
            validator
                .parse_or_derive_id::<TenantId>("tenant", "", &["tenant", request_id])
                .unwrap()
        };

        assert_eq!(derived("a"), derived("a"));
        assert_ne!(derived("a"), derived("b"));
    }

    #[test]
    fn reports_all_errors_at_once() {
        let mut validator = FieldValidator::default();
        let id: Option<TenantId> = validator.parse_id("tenant", "acme inc");
        validator.check_description(&"x".repeat(2000));
        validator.check_concurrency(1000);
        validator.check_retry_policy(&RetryPolicy {
            waits: RetryDelays::Exponential {
                first: Span::ZERO,
                factor: 0,
                cap: Span(8 * Span::DAY.0),
                retries: 51,
            },
            window: Span::ZERO,
            min_delay: Span(8 * Span::DAY.0),
        });

        let Err(ApiError::Invalid(errors)) = validator.into_result(id) else {
            panic!("it passed");
        };

        let fields: Vec<&str> = errors.iter().map(|errors| errors.field.as_str()).collect();
        assert_eq!(
            fields,
            [
                "tenant",
                "description",
                "concurrency",
                "retry.exponential.first",
                "retry.exponential.factor",
                "retry.exponential.cap",
                "retry.exponential.retries",
                "retry.window",
                "retry.floor",
            ]
        );
    }

    #[test]
    fn default_retry_policy_is_valid() {
        let mut validator = FieldValidator::default();

        validator.check_retry_policy(&RetryPolicy::default());

        assert_eq!(validator.into_result(Some(())), Ok(()));
    }
}
