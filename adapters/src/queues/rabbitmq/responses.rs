//! Reads RabbitMQ's confirmations and errors, and classifies their codes. The functions are pure.
//! The codes were checked against the constants of AMQP 0-9-1, and the messages against RabbitMQ 4.2.

use std::collections::BTreeMap;

use lapin::protocol::AMQPError;
use lapin::{Confirmation, Error, ErrorKind};
use pushrail_model::outcome::Cause;

use super::AmqpMessage;
use crate::adapter::{EventSendResult, SendFault};
use crate::drivers::BLOCKED;
use crate::rules::{
    OutcomeClass, OutcomeRule, RuleCondition, permanent_rule, rule_without_effect, throttle_rule,
};

/// The server could not store the message.
const NACK: &str = "nack";
/// The code for a message that failed because another message of its batch made the server close the channel.
const CHANNEL_CLOSED: &str = "channel closed";
const CONNECTION_LIMIT: &str = "connection limit";
const NO_VHOST: &str = "no virtual host";

const fn transient_rule(code: &'static str, reason: &'static str) -> OutcomeRule {
    rule_without_effect(
        RuleCondition::Code(code),
        OutcomeClass::Transient(Cause::Server),
        reason,
    )
}

pub(super) const RULES: &[OutcomeRule] = &[
    rule_without_effect(
        RuleCondition::Code(CHANNEL_CLOSED),
        OutcomeClass::Transient(Cause::FailedWithBatch),
        "the server rejected another message in the batch and closed the channel before it confirmed this one",
    ),
    throttle_rule(
        NACK,
        "the server could not store the message, because a queue is full or unavailable",
    ),
    throttle_rule(
        BLOCKED,
        "the server blocks publishers, because it is low on memory or disk space",
    ),
    throttle_rule(
        CONNECTION_LIMIT,
        "the user, virtual host or server has reached its limit of connections or channels",
    ),
    transient_rule(
        "320",
        "the server closed the connection, probably because it is stopping",
    ),
    transient_rule(
        "541",
        "the server had an internal error, or the virtual host is down",
    ),
    transient_rule("506", "the server has insufficient resources"),
    transient_rule("405", "the queue is locked"),
    permanent_rule(
        "312",
        Cause::Missing,
        "the message matches no queue; if the exchange delays messages, set `mandatory=false`",
    ),
    permanent_rule("404", Cause::Missing, "the exchange does not exist"),
    permanent_rule(NO_VHOST, Cause::Missing, "the virtual host does not exist"),
    permanent_rule(
        "403",
        Cause::Auth,
        "the server rejected the credential, or the user does not have permission to use the virtual host or to \
         write to the exchange",
    ),
    permanent_rule(
        "311",
        Cause::TooLarge,
        "the message exceeds the server's `max_message_size`",
    ),
    permanent_rule(
        "406",
        Cause::Rejected,
        "the server rejected the message's properties",
    ),
    rule_without_effect(
        RuleCondition::Done,
        OutcomeClass::Delivered,
        "the server confirmed the message",
    ),
];

/// Returns an error's code. RabbitMQ uses 406 and 530 for several errors, which only their text tells apart.
pub(super) fn error_code(error: &AMQPError) -> String {
    let text = error.get_message().as_str();
    let code = match error.get_id() {
        402 => NO_VHOST,
        406 if text.contains("is larger than") => "311",
        530 if text.contains("limit (") || text.contains("limit of (") => CONNECTION_LIMIT,
        530 if text.contains("is down") => "541",
        530 if text.contains("refused for user") => "403",
        530 if text.contains("not found") => NO_VHOST,
        code => return code.to_string(),
    };
    code.to_owned()
}

/// Returns the result of each message, in their order.
pub(super) fn parse_confirmations(
    messages: &[AmqpMessage],
    confirmed: &[Result<Confirmation, Error>],
) -> Vec<EventSendResult> {
    // Match returned messages by their id. The driver attaches a returned message to whichever confirmation it reads
    // next, which may belong to another message.
    let returned = confirmed.iter().filter_map(|confirmation| match confirmation {
        Ok(Confirmation::Ack(Some(returned)) | Confirmation::Nack(Some(returned))) => {
            Some((returned.properties.message_id().as_ref()?, returned))
        }
        Ok(_) | Err(_) => None,
    });
    let returned: BTreeMap<_, _> = returned.collect();
    // Find the error that closed the channel, if any. Messages that were sent after the channel closed also fail, but
    // their errors do not say why it closed.
    let closed = confirmed.iter().find_map(|confirmation| {
        let ErrorKind::ProtocolError(reason) = confirmation.as_ref().err()?.kind() else {
            return None;
        };
        Some(reason)
    });
    let results = messages.iter().zip(confirmed);
    let results =
        results.map(
            |(message, confirmation)| match (returned.get(&message.id), confirmation, closed) {
                (Some(returned), ..) => rejected_result(
                    returned.reply_code.to_string(),
                    format!(
                        "the server returned the message undelivered: {}",
                        returned.reply_text
                    ),
                ),
                (None, Ok(Confirmation::Nack(_)), _) => rejected_result(
                    NACK.to_owned(),
                    "the server did not accept the message".to_owned(),
                ),
                (None, Ok(Confirmation::Ack(_) | Confirmation::NotRequested), _) => {
                    EventSendResult::default()
                }
                (None, Err(_), Some(reason)) => {
                    let code = if messages.len() == 1 || channel_error_applies_to_message(message, reason) {
                        error_code(reason)
                    } else {
                        CHANNEL_CLOSED.to_owned()
                    };
                    rejected_result(code, reason.to_string())
                }
                (None, Err(error), None) => EventSendResult {
                    fault: Some(SendFault::Broken),
                    detail: error.to_string(),
                },
            },
        );
    results.collect()
}

/// Returns whether a failure may be specific to this server, so that another server of the cluster might accept the
/// message. This includes a nack, which a server sends if it cannot reach the queue.
pub(super) fn is_server_specific_failure(event: &EventSendResult) -> bool {
    let codes = [NACK, "320", "506", "541"];
    event.fault == Some(SendFault::Broken)
        || matches!(&event.fault, Some(SendFault::EventCode(code)) if codes.contains(&code.as_str()))
}

fn rejected_result(code: String, detail: String) -> EventSendResult {
    EventSendResult {
        fault: Some(SendFault::EventCode(code)),
        detail,
    }
}

/// Whether the error that closed the channel applies to this message, and not only to another one.
fn channel_error_applies_to_message(message: &AmqpMessage, error: &AMQPError) -> bool {
    let text = error.get_message().as_str();
    let after = |mark| text.split_once(mark).map(|(_, rest)| rest);
    match error_code(error).as_str() {
        // The error's text is, for example: "message size 2000 is larger than configured max size 1000".
        "311" => after("max size ")
            .and_then(|limit| limit.trim().parse::<usize>().ok())
            .is_some_and(|limit| message.body.len() > limit),
        // The error's text is, for example: "write access to topic 'order.paid' in exchange 'events' in vhost '/'
        // refused for user 'pushrail'".
        "403" => after("access to topic '")
            .is_none_or(|topic| topic.starts_with(&format!("{}' in ", message.routing_key))),
        // These errors concern the exchange, the virtual host or the server, so they apply to every message.
        "404" | "320" | "541" | "506" | CONNECTION_LIMIT => true,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use lapin::BasicProperties;
    use lapin::message::{BasicReturnMessage, Delivery};

    use super::*;

    fn messages_with_sizes(bytes: &[usize]) -> Vec<AmqpMessage> {
        let message = |(index, bytes): (usize, &usize)| AmqpMessage {
            id: format!("evt_{index}").into(),
            routing_key: format!("order.{index}").into(),
            properties: BasicProperties::default(),
            body: vec![b'x'; *bytes],
        };
        bytes.iter().enumerate().map(message).collect()
    }

    fn returned_message(id: &str) -> BasicReturnMessage {
        let mut delivery = Delivery::mock(0, "events".into(), "order".into(), false, Vec::new());
        delivery.properties = BasicProperties::default().with_message_id(id.into());
        BasicReturnMessage {
            delivery,
            reply_code: 312,
            reply_text: "NO_ROUTE".into(),
        }
    }

    fn channel_closed_error(code: u16, text: &str) -> Result<Confirmation, Error> {
        let error = AMQPError::from_id(code, text.into()).unwrap();
        Err(ErrorKind::ProtocolError(error).into())
    }

    fn result_codes(replies: Vec<EventSendResult>) -> String {
        let codes = replies.into_iter().map(|reply| match reply.fault {
            Some(SendFault::EventCode(code)) => code,
            Some(fault) => format!("{fault:?}"),
            None => "stored".to_owned(),
        });
        codes.collect::<Vec<_>>().join(", ")
    }

    #[test]
    fn matches_returned_message_by_id() {
        let confirmed = [
            Ok(Confirmation::Ack(Some(returned_message("evt_1")))),
            Ok(Confirmation::Ack(None)),
            Ok(Confirmation::Nack(None)),
        ];

        let replies = parse_confirmations(&messages_with_sizes(&[1, 1, 1]), &confirmed);

        assert_eq!(result_codes(replies), "stored, 312, nack");
    }

    #[test]
    fn channel_error_blames_only_its_messages() {
        for (code, text, expected) in [
            (
                406,
                "PRECONDITION_FAILED - message size 20 is larger than configured max size 10",
                "stored, 311, channel closed",
            ),
            (
                403,
                "ACCESS_REFUSED - write access to topic 'order.2' in exchange 'events' in vhost '/' refused for user 'ann'",
                "stored, channel closed, 403",
            ),
            (
                403,
                "ACCESS_REFUSED - access to exchange 'events' in vhost '/' refused for user 'ann'",
                "stored, 403, 403",
            ),
            (
                404,
                "NOT_FOUND - no exchange 'events' in vhost '/'",
                "stored, 404, 404",
            ),
            (
                320,
                "CONNECTION_FORCED - broker forced connection closure",
                "stored, 320, 320",
            ),
            (501, "FRAME_ERROR", "stored, channel closed, channel closed"),
        ] {
            let late = Err(ErrorKind::FutureCompleted.into());
            let confirmed = [
                Ok(Confirmation::Ack(None)),
                channel_closed_error(code, text),
                late,
            ];

            let replies = parse_confirmations(&messages_with_sizes(&[1, 20, 1]), &confirmed);

            assert_eq!(result_codes(replies), expected, "{text}");
        }
    }

    #[test]
    fn distinguishes_same_code_errors_by_text() {
        for (text, expected) in [
            ("NOT_ALLOWED - vhost shop not found", NO_VHOST),
            (
                "NOT_ALLOWED - access to vhost 'shop' refused for user 'ann'",
                "403",
            ),
            (
                "NOT_ALLOWED - access to vhost 'shop' refused for user 'ann': vhost 'shop' is down",
                "541",
            ),
            (
                "NOT_ALLOWED - access to vhost 'shop' refused for user 'ann': connection limit (1) is reached",
                CONNECTION_LIMIT,
            ),
            (
                "NOT_ALLOWED - number of channels opened for user 'ann' has reached the maximum allowed user limit of (1)",
                CONNECTION_LIMIT,
            ),
            ("NOT_ALLOWED - something new", "530"),
        ] {
            assert_eq!(
                error_code(&AMQPError::from_id(530, text.into()).unwrap()),
                expected
            );
        }
    }
}
