//! The setting `retry_statuses`, with which a destination retries HTTP statuses that its type treats as permanent
//! failures. This module classifies a destination's replies, and builds the table of rules that describes the result.

use std::ops::RangeInclusive;

use pushrail_model::outcome::{Failure, FailureClass, Outcome};
use serde_json::Value;

use crate::adapter::SendResult;
use crate::rules::{self, OutcomeClass, OutcomeRule, RuleCondition};
use crate::settings::Settings;
use crate::settings::value_type::{TextFormat, ValueType};
use crate::spec::{AdapterSpec, FieldRequirement, FieldSpec};

/// The statuses that the setting can list: every three-digit status above the successful ones.
const STATUSES: RangeInclusive<u16> = 300..=999;
/// The maximum length of the setting, which is enough for about 60 single statuses.
const BYTES_MAX: usize = 256;
/// The explanation of a failure that is transient because of the setting.
const EXPLANATION: &str =
    "the receiver did not accept the request, and the destination is configured to retry this status";

/// The valid values of the setting.
pub const FORMAT: TextFormat = TextFormat {
    description: "HTTP statuses and ranges from 300 to 999, separated by commas, up to 256 bytes in total",
    check: |text| parse_status_ranges(text).map(drop),
};

/// The setting that lists additional statuses to retry.
pub(crate) const FIELD: FieldSpec = FieldSpec {
    name: "retry_statuses",
    form: ValueType::Text(FORMAT),
    presence: FieldRequirement::Default(""),
    docs: "Additional response statuses to retry, such as 404 if the endpoint is unavailable during a deployment. \
         The statuses 408, 425, 429 and 500 to 599 are always retried. If you list 410, that status no longer \
         disables the destination.",
    example: "404,401-403",
};

/// Adds `statuses` to a JSON object of settings, unless it has the setting already or is invalid.
pub fn set_if_omitted(settings: &mut String, statuses: &str) {
    if let Ok(parsed) = Settings::parse(settings.as_bytes())
        && parsed.as_object().get(FIELD.name).is_none_or(Value::is_null)
    {
        *settings = parsed.with_field(FIELD.name, statuses.to_owned()).to_json();
    }
}

/// Classifies `reply` for a destination with these settings.
pub fn classify_send_result(spec: &AdapterSpec, settings: &[u8], reply: &SendResult) -> Outcome {
    // The settings are parsed only after a permanent failure, so other attempts do not pay for it.
    let is_listed = |status: u16| {
        configured_statuses(settings)
            .iter()
            .any(|range| range.contains(&status))
    };
    match rules::classify_send_result(spec, reply) {
        Outcome::Failed(failure)
            if failure.class == FailureClass::Permanent
                && reply.fault.is_none()
                && reply.observed.status.is_some_and(is_listed) =>
        {
            Outcome::Failed(Failure {
                class: FailureClass::Transient,
                cause: failure.cause,
                disables: false,
                slow_down: false,
                why: EXPLANATION.to_owned(),
            })
        }
        outcome @ (Outcome::Delivered | Outcome::Failed(_)) => outcome,
    }
}

/// Returns the rules of a destination with these settings, in the order in which they apply. The rules for the listed
/// statuses come before the other rules for statuses, and a rule that they replace completely is omitted.
pub fn effective_rules(spec: &AdapterSpec, settings: &[u8]) -> Vec<OutcomeRule> {
    let listed = configured_statuses(settings);
    let is_listed = |status: u16| listed.iter().any(|range| range.contains(&status));
    let mut added: Vec<OutcomeRule> = Vec::new();
    for status in STATUSES.filter(|status| is_listed(*status)) {
        let mut reply = SendResult::default();
        reply.observed.status = Some(status);
        let class = match rules::classify_send_result(spec, &reply) {
            Outcome::Failed(failure) if failure.class == FailureClass::Permanent => {
                OutcomeClass::Transient(failure.cause)
            }
            Outcome::Delivered | Outcome::Failed(_) => continue,
        };
        if let Some(previous) = added.last_mut()
            && previous.class == class
            && let RuleCondition::Status(_, last) = &mut previous.condition
            && *last + 1 == status
        {
            *last = status;
            continue;
        }
        added.push(rules::rule_without_effect(
            RuleCondition::Status(status, status),
            class,
            EXPLANATION,
        ));
    }
    let is_replaced = |rule: &OutcomeRule| match (rule.condition, rule.class) {
        (RuleCondition::Status(first, last), OutcomeClass::Permanent(_)) => (first..=last).all(is_listed),
        _ => false,
    };
    let mut table: Vec<OutcomeRule> = spec.rules().copied().filter(|rule| !is_replaced(rule)).collect();
    let statuses = table
        .iter()
        .position(|rule| matches!(rule.condition, RuleCondition::Status(..)));
    let mut rest = table.split_off(statuses.unwrap_or_default());
    table.append(&mut added);
    table.append(&mut rest);
    table
}

/// Returns the statuses that a destination's stored settings list. The settings were validated when they were saved.
fn configured_statuses(settings: &[u8]) -> Vec<RangeInclusive<u16>> {
    let settings = Settings::parse(settings).unwrap_or_default();
    parse_status_ranges(settings.text(FIELD.name)).unwrap_or_default()
}

/// Parses the value of the setting.
pub(crate) fn parse_status_ranges(text: &str) -> Result<Vec<RangeInclusive<u16>>, String> {
    if text.len() > BYTES_MAX {
        return Err(format!("must have at most {BYTES_MAX} bytes, not {}", text.len()));
    }
    if text.is_empty() {
        return Ok(Vec::new());
    }
    let status = |digits: &str| {
        digits
            .trim()
            .parse::<u16>()
            .ok()
            .filter(|status| STATUSES.contains(status))
    };
    let ranges = text.split(',').enumerate().map(|(index, item)| {
        let (first, last) = item.split_once('-').unwrap_or((item, item));
        match (status(first), status(last)) {
            (Some(first), Some(last)) if first <= last => Ok(first..=last),
            _ => Err(format!(
                "item {} must be a status from 300 to 999, such as 404, or an ascending range, such as 400-499",
                index + 1
            )),
        }
    });
    ranges.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::adapter::SendFault;
    use crate::registry;

    fn spec(kind: &str) -> &'static AdapterSpec {
        registry::find_adapter(kind).unwrap().spec()
    }

    fn settings(statuses: &str) -> Vec<u8> {
        format!(r#"{{"retry_statuses":"{statuses}"}}"#).into_bytes()
    }

    fn result_with_status(status: u16) -> SendResult {
        let mut reply = SendResult::default();
        reply.observed.status = Some(status);
        reply
    }

    #[test]
    fn only_listed_statuses_become_transient() {
        let spec = spec("webhook");
        let settings = settings("404, 410-429,500");
        let mut changed = Vec::new();

        for status in 100..=999 {
            let before = rules::classify_send_result(spec, &result_with_status(status));
            let after = classify_send_result(spec, &settings, &result_with_status(status));
            if after == before {
                continue;
            }
            let (Outcome::Failed(before), Outcome::Failed(after)) = (before, after) else {
                panic!("status {status} is a success");
            };
            assert_eq!(
                (after.class, after.cause, after.disables),
                (FailureClass::Transient, before.cause, false)
            );
            changed.push(status);
        }

        let expected: Vec<u16> = [404].into_iter().chain(410..=424).chain(426..=428).collect();
        assert_eq!(changed, expected);
    }

    #[test]
    fn non_status_failure_stays_permanent() {
        let mut denied = result_with_status(401);
        denied.fault = Some(SendFault::Code("token denied".to_owned()));

        let outcome = classify_send_result(spec("webhook"), &settings("300-999"), &denied);

        assert!(matches!(outcome, Outcome::Failed(failure) if failure.class == FailureClass::Permanent));
    }

    #[test]
    fn rule_table_matches_classification() {
        for kind in ["webhook", "cloudevents"] {
            for statuses in ["", "404", "301,410,415,429", "300-999"] {
                let spec = spec(kind);
                let settings = settings(statuses);

                let table = effective_rules(spec, &settings);

                for reply in (100..=999).map(result_with_status) {
                    let rule = table.iter().find(|rule| rule.condition.matches(&reply)).unwrap();
                    assert_eq!(
                        rule.outcome(),
                        classify_send_result(spec, &settings, &reply),
                        "{statuses}: {reply:?}"
                    );
                }
            }
        }
    }

    #[test]
    fn rule_table_merges_and_replaces_rules() {
        let table = effective_rules(spec("webhook"), &settings("300-399"));

        let redirects = table
            .iter()
            .filter(|rule| rule.condition == RuleCondition::Status(300, 399));
        let explanations: Vec<&str> = redirects.map(|rule| rule.explanation).collect();
        assert_eq!(explanations, [EXPLANATION]);
    }

    #[test]
    fn rejects_invalid_status_list() {
        for invalid in [
            "200",
            "299-404",
            "1000",
            "4xx",
            "404,",
            "499-400",
            "400-",
            "400-404-410",
            " ",
        ] {
            assert!(parse_status_ranges(invalid).is_err(), "{invalid}");
        }
        assert!(parse_status_ranges("404,2").unwrap_err().starts_with("item 2 "));
        assert!(
            parse_status_ranges(&["404"; 65].join(","))
                .unwrap_err()
                .contains("256 bytes, not 259")
        );
    }
}
