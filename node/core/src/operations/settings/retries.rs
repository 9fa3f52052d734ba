//! Merges a caller's retry settings into the default policy or the current policy.

use pushrail_api::v1::{self, retry_policy};
use pushrail_model::retry::{RetryDelays, RetryPolicy};

use crate::operations::settings::validator::Validator;

/// Returns the `present` retry policy with the fields in `asked` applied. Fields that `asked` omits keep their values.
pub(super) fn over(
    asked: Option<&v1::RetryPolicy>,
    present: RetryPolicy,
    validator: &mut Validator,
) -> RetryPolicy {
    let Some(asked) = asked else {
        return present;
    };
    RetryPolicy {
        waits: match &asked.waits {
            None => present.waits,
            Some(retry_policy::Waits::Explicit(explicit)) => {
                let waits = explicit.waits.iter();
                let waits = waits.map(|wait| {
                    validator
                        .span("retry.explicit.waits", Some(wait))
                        .unwrap_or_default()
                });
                RetryDelays::Explicit(waits.collect())
            }
            Some(retry_policy::Waits::Exponential(growing)) => grown(growing, present.waits, validator),
        },
        window: validator
            .span("retry.window", asked.window.as_ref())
            .unwrap_or(present.window),
        min_delay: validator
            .span("retry.floor", asked.floor.as_ref())
            .unwrap_or(present.min_delay),
    }
}

fn grown(asked: &v1::ExponentialWaits, present: RetryDelays, validator: &mut Validator) -> RetryDelays {
    let first = validator.span("retry.exponential.first", asked.first.as_ref());
    let cap = validator.span("retry.exponential.cap", asked.cap.as_ref());
    let factor = Some(asked.factor).filter(|factor| *factor != 0);
    let (first, factor, cap, retries) = match (&present, first, factor, cap, asked.retries) {
        (
            RetryDelays::Exponential {
                first: present_first,
                factor: present_factor,
                cap: present_cap,
                retries: present_retries,
            },
            first,
            factor,
            cap,
            retries,
        ) => (
            first.unwrap_or(*present_first),
            factor.unwrap_or(*present_factor),
            cap.unwrap_or(*present_cap),
            retries.unwrap_or(*present_retries),
        ),
        (RetryDelays::Explicit(_), Some(first), Some(factor), Some(cap), Some(retries)) => {
            (first, factor, cap, retries)
        }
        // The request omits some fields of the exponential backoff. They cannot be filled in from the current policy,
        // because that policy is an explicit list of delays.
        (RetryDelays::Explicit(_), ..) => {
            validator.reject(
                "retry.exponential",
                "the current policy is an explicit list of waits: provide a new list, or switch to exponential \
                 backoff by setting first, factor, cap and retries together",
            );
            return present;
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

    fn growing(first: u64, factor: u32, cap: u64, retries: u32) -> RetryDelays {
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

    fn changed(present: &RetryPolicy, asked: v1::RetryPolicy) -> Result<RetryPolicy, ApiError> {
        let mut validator = Validator::default();
        let policy = over(Some(&asked), present.clone(), &mut validator);
        validator.finish(Some(policy))
    }

    fn waits(growing: v1::ExponentialWaits) -> v1::RetryPolicy {
        v1::RetryPolicy {
            waits: Some(retry_policy::Waits::Exponential(growing)),
            ..v1::RetryPolicy::default()
        }
    }

    fn listed(lengths: Vec<Option<prost_types::Duration>>) -> v1::RetryPolicy {
        let waits = lengths.into_iter().flatten().collect();
        v1::RetryPolicy {
            waits: Some(retry_policy::Waits::Explicit(v1::ExplicitWaits { waits })),
            ..v1::RetryPolicy::default()
        }
    }

    fn retries(retries: u32) -> v1::RetryPolicy {
        waits(v1::ExponentialWaits {
            retries: Some(retries),
            ..v1::ExponentialWaits::default()
        })
    }

    #[test]
    fn a_change_of_one_part_leaves_the_others_as_they_are() {
        let present = policy(growing(7, 3, 70, 5));
        let window = v1::RetryPolicy {
            window: seconds(3600),
            floor: seconds(0),
            ..v1::RetryPolicy::default()
        };

        assert_eq!(changed(&present, retries(2)).unwrap().waits, growing(7, 3, 70, 2));
        assert_eq!(changed(&present, v1::RetryPolicy::default()), Ok(present.clone()));
        assert_eq!(
            changed(&present, window),
            Ok(RetryPolicy {
                window: Span::HOUR,
                min_delay: Span::ZERO,
                ..present
            })
        );
    }

    #[test]
    fn listed_waits_become_growing_ones_only_as_a_whole() {
        let present = policy(RetryDelays::Explicit(vec![Span::from_secs(1)]));
        let complete = waits(v1::ExponentialWaits {
            first: seconds(7),
            factor: 3,
            cap: seconds(70),
            retries: Some(5),
        });

        assert_eq!(changed(&present, complete).unwrap().waits, growing(7, 3, 70, 5));
        assert_eq!(
            changed(&present, listed(vec![])).unwrap().waits,
            RetryDelays::Explicit(vec![])
        );
        for (errors, field) in [
            (retries(5), "retry.exponential"),
            (listed(vec![seconds(1), seconds(-1)]), "retry.explicit.waits"),
        ] {
            let refused = changed(&present, errors);
            assert!(matches!(refused, Err(ApiError::Invalid(errors)) if errors[0].field == field));
        }
    }
}
