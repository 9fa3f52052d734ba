//! Merges a caller's retry settings into the default policy or the current policy.

use pushrail_api::v1::{self, retry_policy};
use pushrail_model::retry::{RetryDelays, RetryPolicy};

use crate::operations::settings::validator::FieldValidator;

/// Returns the `current` retry policy with the fields in `requested` applied. Fields that `requested` omits keep their
/// values.
pub(super) fn merge_policy(
    requested: Option<&v1::RetryPolicy>,
    current: RetryPolicy,
    validator: &mut FieldValidator,
) -> RetryPolicy {
    let Some(requested) = requested else {
        return current;
    };
    RetryPolicy {
        waits: match &requested.waits {
            None => current.waits,
            Some(retry_policy::Waits::Explicit(explicit)) => {
                let waits = explicit.waits.iter();
                let waits = waits.map(|wait| {
                    validator
                        .parse_duration("retry.explicit.waits", Some(wait))
                        .unwrap_or_default()
                });
                RetryDelays::Explicit(waits.collect())
            }
            Some(retry_policy::Waits::Exponential(exponential)) => {
                merge_exponential(exponential, current.waits, validator)
            }
        },
        window: validator
            .parse_duration("retry.window", requested.window.as_ref())
            .unwrap_or(current.window),
        min_delay: validator
            .parse_duration("retry.floor", requested.floor.as_ref())
            .unwrap_or(current.min_delay),
    }
}

fn merge_exponential(
    requested: &v1::ExponentialWaits,
    current: RetryDelays,
    validator: &mut FieldValidator,
) -> RetryDelays {
    let first = validator.parse_duration("retry.exponential.first", requested.first.as_ref());
    let cap = validator.parse_duration("retry.exponential.cap", requested.cap.as_ref());
    let factor = Some(requested.factor).filter(|factor| *factor != 0);
    let (first, factor, cap, retries) = match (&current, first, factor, cap, requested.retries) {
        (
            RetryDelays::Exponential {
                first: current_first,
                factor: current_factor,
                cap: current_cap,
                retries: current_retries,
            },
            first,
            factor,
            cap,
            retries,
        ) => (
            first.unwrap_or(*current_first),
            factor.unwrap_or(*current_factor),
            cap.unwrap_or(*current_cap),
            retries.unwrap_or(*current_retries),
        ),
        (RetryDelays::Explicit(_), Some(first), Some(factor), Some(cap), Some(retries)) => {
            (first, factor, cap, retries)
        }
        // The request omits some fields of the exponential backoff. They cannot be filled in from the current policy,
        // because that policy is an explicit list of delays.
        (RetryDelays::Explicit(_), ..) => {
            validator.add_error(
                "retry.exponential",
                "the current policy is an explicit list of waits: provide a new list, or switch to exponential \
                 backoff by setting first, factor, cap and retries together",
            );
            return current;
        }
    };
    RetryDelays::Exponential {
        first,
        factor,
        cap,
        retries,
    }
}

#[cfg(test)]
mod tests {
    use pushrail_model::time::Span;

    use super::*;
    use crate::operations::error::ApiError;

    fn seconds(seconds: i64) -> Option<prost_types::Duration> {
        Some(prost_types::Duration { seconds, nanos: 0 })
    }

    fn exponential_waits(first: u64, factor: u32, cap: u64, retries: u32) -> RetryDelays {
        RetryDelays::Exponential {
            first: Span::from_secs(first),
            factor,
            cap: Span::from_secs(cap),
            retries,
        }
    }

    fn policy(waits: RetryDelays) -> RetryPolicy {
        RetryPolicy {
            waits,
            window: Span::from_secs(700),
            min_delay: Span::from_secs(9),
        }
    }

    fn try_merge(current: &RetryPolicy, requested: v1::RetryPolicy) -> Result<RetryPolicy, ApiError> {
        let mut validator = FieldValidator::default();
        let policy = merge_policy(Some(&requested), current.clone(), &mut validator);
        validator.into_result(Some(policy))
    }

    fn exponential_request(growing: v1::ExponentialWaits) -> v1::RetryPolicy {
        v1::RetryPolicy {
            waits: Some(retry_policy::Waits::Exponential(growing)),
            ..v1::RetryPolicy::default()
        }
    }

    fn explicit_request(lengths: Vec<Option<prost_types::Duration>>) -> v1::RetryPolicy {
        let waits = lengths.into_iter().flatten().collect();
        v1::RetryPolicy {
            waits: Some(retry_policy::Waits::Explicit(v1::ExplicitWaits { waits })),
            ..v1::RetryPolicy::default()
        }
    }

    fn retries_request(retries: u32) -> v1::RetryPolicy {
        exponential_request(v1::ExponentialWaits {
            retries: Some(retries),
            ..v1::ExponentialWaits::default()
        })
    }

    #[test]
    fn partial_update_keeps_other_fields() {
        let current = policy(exponential_waits(7, 3, 70, 5));
        let window = v1::RetryPolicy {
            window: seconds(3600),
            floor: seconds(0),
            ..v1::RetryPolicy::default()
        };

        assert_eq!(
            try_merge(&current, retries_request(2)).unwrap().waits,
            exponential_waits(7, 3, 70, 2)
        );
        assert_eq!(
            try_merge(&current, v1::RetryPolicy::default()),
            Ok(current.clone())
        );
        assert_eq!(
            try_merge(&current, window),
            Ok(RetryPolicy {
                window: Span::HOUR,
                min_delay: Span::ZERO,
                ..current
            })
        );
    }

    #[test]
    fn switch_to_exponential_needs_all_fields() {
        let current = policy(RetryDelays::Explicit(vec![Span::from_secs(1)]));
        let complete = exponential_request(v1::ExponentialWaits {
            first: seconds(7),
            factor: 3,
            cap: seconds(70),
            retries: Some(5),
        });

        assert_eq!(
            try_merge(&current, complete).unwrap().waits,
            exponential_waits(7, 3, 70, 5)
        );
        assert_eq!(
            try_merge(&current, explicit_request(vec![])).unwrap().waits,
            RetryDelays::Explicit(vec![])
        );
        for (errors, field) in [
            (retries_request(5), "retry.exponential"),
            (
                explicit_request(vec![seconds(1), seconds(-1)]),
                "retry.explicit.waits",
            ),
        ] {
            let rejected = try_merge(&current, errors);
            assert!(matches!(rejected, Err(ApiError::Invalid(errors)) if errors[0].field == field));
        }
    }
}
