//! The setting `retry_statuses`, with which a destination retries HTTP statuses that its type treats as permanent
//! failures. This module classifies a destination's replies, and builds the table of rules that describes the result.

use std::ops::RangeInclusive;

use pushrail_model::outcome::{Failure, FailureClass, Outcome};
use serde_json::Value;

use crate::adapter::Reply;
use crate::rules::{self, Class, On, Rule};
use crate::settings::Settings;
use crate::settings::form::{Form, Text};
use crate::spec::{Field, Presence, Spec};

/// The statuses that the setting can list: every three-digit status above the successful ones.
const STATUSES: RangeInclusive<u16> = 300..=999;
/// The maximum length of the setting, which is enough for about 60 single statuses.
const BYTES_MAX: usize = 256;
/// The explanation of a failure that is transient because of the setting.
const WHY: &str =
    "the receiver did not accept the request, and the destination is configured to retry this status";

/// The setting that lists additional statuses to retry.
pub(crate) const FIELD: Field = Field {
    name: "retry_statuses",
    form: Form::Text(Text {
        words: "HTTP statuses and ranges from 300 to 999, separated by commas, up to 256 bytes in total",
        check: |text| parse(text).map(drop),
    }),
    presence: Presence::Default(""),
    docs: "Additional response statuses to retry, such as 404 if the endpoint is unavailable during a deployment. \
         The statuses 408, 425, 429 and 500 to 599 are always retried. If you list 410, that status no longer \
         disables the destination.",
    example: "404,401-403",
};

/// Classifies `reply` for a destination with these settings.
pub fn classify(spec: &Spec, settings: &[u8], reply: &Reply) -> Outcome {
    // The settings are parsed only after a permanent failure, so other attempts do not pay for it.
    let is_listed = |status: u16| listed(settings).iter().any(|range| range.contains(&status));
    match rules::classify(spec, reply) {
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
                why: WHY.to_owned(),
            })
        }
        outcome @ (Outcome::Delivered | Outcome::Failed(_)) => outcome,
    }
}

/// Returns the rules of a destination with these settings, in the order in which they apply. The rules for the listed
/// statuses come before the other rules for statuses, and a rule that they replace completely is omitted.
pub fn table(spec: &Spec, settings: &[u8]) -> Vec<Rule> {
    let listed = listed(settings);
    let is_listed = |status: u16| listed.iter().any(|range| range.contains(&status));
    let mut added: Vec<Rule> = Vec::new();
    for status in STATUSES.filter(|status| is_listed(*status)) {
        let mut reply = Reply::default();
        reply.observed.status = Some(status);
        let class = match rules::classify(spec, &reply) {
            Outcome::Failed(failure) if failure.class == FailureClass::Permanent => {
                Class::Transient(failure.cause)
            }
            Outcome::Delivered | Outcome::Failed(_) => continue,
        };
        if let Some(previous) = added.last_mut()
            && previous.class == class
            && let On::Status(_, last) = &mut previous.on
            && *last + 1 == status
        {
            *last = status;
            continue;
        }
        added.push(rules::rule(On::Status(status, status), class, WHY));
    }
    let is_replaced = |rule: &Rule| match (rule.on, rule.class) {
        (On::Status(first, last), Class::Permanent(_)) => (first..=last).all(is_listed),
        _ => false,
    };
    let mut table: Vec<Rule> = spec.rules().copied().filter(|rule| !is_replaced(rule)).collect();
    let statuses = table.iter().position(|rule| matches!(rule.on, On::Status(..)));
    let mut rest = table.split_off(statuses.unwrap_or_default());
    table.append(&mut added);
    table.append(&mut rest);
    table
}

/// Returns the statuses that a destination's stored settings list. The settings were validated when they were saved.
fn listed(settings: &[u8]) -> Vec<RangeInclusive<u16>> {
    let settings = Settings::parse(settings).unwrap_or_default();
    let text = settings.object().get(FIELD.name).and_then(Value::as_str);
    parse(text.unwrap_or_default()).unwrap_or_default()
}

fn parse(text: &str) -> Result<Vec<RangeInclusive<u16>>, String> {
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
    use crate::adapter::Fault;
    use crate::registry;

    fn spec(kind: &str) -> &'static Spec {
        registry::adapter(kind).unwrap().spec()
    }

    fn settings(statuses: &str) -> Vec<u8> {
        format!(r#"{{"retry_statuses":"{statuses}"}}"#).into_bytes()
    }

    fn reply(status: u16) -> Reply {
        let mut reply = Reply::default();
        reply.observed.status = Some(status);
        reply
    }

    #[test]
    fn only_the_listed_permanent_statuses_change_and_they_keep_their_cause() {
        let (spec, settings) = (spec("webhook"), settings("404, 410-429,500"));
        let mut changed = Vec::new();

        for status in 100..=999 {
            let before = rules::classify(spec, &reply(status));
            let after = classify(spec, &settings, &reply(status));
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
    fn a_failure_other_than_a_status_stays_permanent() {
        let mut denied = reply(401);
        denied.fault = Some(Fault::Code("token denied".to_owned()));

        let outcome = classify(spec("webhook"), &settings("300-999"), &denied);

        assert!(matches!(outcome, Outcome::Failed(failure) if failure.class == FailureClass::Permanent));
    }

    #[test]
    fn the_table_describes_how_every_status_is_classified() {
        for kind in ["webhook", "cloudevents"] {
            for statuses in ["", "404", "301,410,415,429", "300-999"] {
                let (spec, settings) = (spec(kind), settings(statuses));

                let table = table(spec, &settings);

                for reply in (100..=999).map(reply) {
                    let rule = table.iter().find(|rule| rule.on.fits(&reply)).unwrap();
                    assert_eq!(
                        rule.outcome(),
                        classify(spec, &settings, &reply),
                        "{statuses}: {reply:?}"
                    );
                }
            }
        }
    }

    #[test]
    fn the_table_joins_adjacent_statuses_and_omits_replaced_rules() {
        let table = table(spec("webhook"), &settings("300-399"));

        let redirects = table.iter().filter(|rule| rule.on == On::Status(300, 399));
        let explanations: Vec<&str> = redirects.map(|rule| rule.why).collect();
        assert_eq!(explanations, [WHY]);
    }

    #[test]
    fn an_invalid_list_is_rejected() {
        for wrong in [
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
            assert!(parse(wrong).is_err(), "{wrong}");
        }
        assert!(parse("404,2").unwrap_err().starts_with("item 2 "));
        assert!(
            parse(&["404"; 65].join(","))
                .unwrap_err()
                .contains("256 bytes, not 259")
        );
    }
}
