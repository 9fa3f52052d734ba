//! Reads RabbitMQ's confirmations and errors, and classifies their codes. The functions are pure.
//! The codes were checked against the constants of AMQP 0-9-1, and the messages against RabbitMQ 4.2.

use std::collections::BTreeMap;

use lapin::protocol::AMQPError;
use lapin::{Confirmation, Error, ErrorKind};
use pushrail_model::outcome::Cause;

use super::Message;
use crate::adapter::{EventReply, Fault};
use crate::drivers::BLOCKED;
use crate::rules::{Class, On, Rule, permanent, rule, throttled};

/// The server could not store the message.
const NACK: &str = "nack";
/// The code for a message that failed because another message of its batch made the server close the channel.
const CHANNEL_CLOSED: &str = "channel closed";
const CONNECTION_LIMIT: &str = "connection limit";
const NO_VHOST: &str = "no virtual host";

const fn failed(code: &'static str, why: &'static str) -> Rule {
    rule(On::Code(code), Class::Transient(Cause::Server), why)
}

pub(super) const RULES: &[Rule] = &[
    rule(
        On::Code(CHANNEL_CLOSED),
        Class::Transient(Cause::FailedWithBatch),
        "the server rejected another message in the batch and closed the channel before it confirmed this one",
    ),
    throttled(
        NACK,
        "the server could not store the message, because a queue is full or unavailable",
    ),
    throttled(
        BLOCKED,
        "the server blocks publishers, because it is low on memory or disk space",
    ),
    throttled(
        CONNECTION_LIMIT,
        "the user, virtual host or server has reached its limit of connections or channels",
    ),
    failed(
        "320",
        "the server closed the connection, probably because it is stopping",
    ),
    failed(
        "541",
        "the server had an internal error, or the virtual host is down",
    ),
    failed("506", "the server has insufficient resources"),
    failed("405", "the queue is locked"),
    permanent(
        "312",
        Cause::Missing,
        "the message matches no queue; if the exchange delays messages, set `mandatory=false`",
    ),
    permanent("404", Cause::Missing, "the exchange does not exist"),
    permanent(NO_VHOST, Cause::Missing, "the virtual host does not exist"),
    permanent(
        "403",
        Cause::Auth,
        "the server rejected the credential, or the user does not have permission to use the virtual host or to \
         write to the exchange",
    ),
    permanent(
        "311",
        Cause::TooLarge,
        "the message exceeds the server's `max_message_size`",
    ),
    permanent(
        "406",
        Cause::Rejected,
        "the server rejected the message's properties",
    ),
    rule(On::Done, Class::Delivered, "the server confirmed the message"),
];

/// Returns an error's code. RabbitMQ uses 406 and 530 for several errors, which only their text tells apart.
pub(super) fn code(error: &AMQPError) -> String {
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
pub(super) fn read(messages: &[Message], confirmed: &[Result<Confirmation, Error>]) -> Vec<EventReply> {
    // Match returned messages by their id. The driver attaches a returned message to whichever confirmation it reads
    // next, which may belong to another message.
    let returned = confirmed.iter().filter_map(|one| match one {
        Ok(Confirmation::Ack(Some(returned)) | Confirmation::Nack(Some(returned))) => {
            Some((returned.properties.message_id().as_ref()?, returned))
        }
        Ok(_) | Err(_) => None,
    });
    let returned: BTreeMap<_, _> = returned.collect();
    // Find the error that closed the channel, if any. Messages that were sent after the channel closed also fail, but
    // their errors do not say why it closed.
    let closed = confirmed.iter().find_map(|one| {
        let ErrorKind::ProtocolError(reason) = one.as_ref().err()?.kind() else {
            return None;
        };
        Some(reason)
    });
    let results = messages.iter().zip(confirmed);
    let results = results.map(|(message, one)| match (returned.get(&message.id), one, closed) {
        (Some(returned), ..) => rejected(
            returned.reply_code.to_string(),
            format!(
                "the server returned the message undelivered: {}",
                returned.reply_text
            ),
        ),
        (None, Ok(Confirmation::Nack(_)), _) => rejected(
            NACK.to_owned(),
            "the server did not accept the message".to_owned(),
        ),
        (None, Ok(Confirmation::Ack(_) | Confirmation::NotRequested), _) => EventReply::default(),
        (None, Err(_), Some(reason)) => {
            let code = match messages.len() == 1 || applies_to(message, reason) {
                true => code(reason),
                false => CHANNEL_CLOSED.to_owned(),
            };
            rejected(code, reason.to_string())
        }
        (None, Err(error), None) => EventReply {
            fault: Some(Fault::Broken),
            detail: error.to_string(),
        },
    });
    results.collect()
}

/// Returns whether a failure may be specific to this server, so that another server of the cluster might accept the
/// message. This includes a nack, which a server sends if it cannot reach the queue.
pub(super) fn blames_server(event: &EventReply) -> bool {
    let codes = [NACK, "320", "506", "541"];
    event.fault == Some(Fault::Broken)
        || matches!(&event.fault, Some(Fault::EventCode(code)) if codes.contains(&code.as_str()))
}

fn rejected(code: String, detail: String) -> EventReply {
    EventReply {
        fault: Some(Fault::EventCode(code)),
        detail,
    }
}

/// Whether the error that closed the channel applies to this message, and not only to another one.
fn applies_to(message: &Message, error: &AMQPError) -> bool {
    let text = error.get_message().as_str();
    let after = |mark| text.split_once(mark).map(|(_, rest)| rest);
    match code(error).as_str() {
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

    fn messages(bytes: &[usize]) -> Vec<Message> {
        let message = |(index, bytes): (usize, &usize)| Message {
            id: format!("evt_{index}").into(),
            routing_key: format!("order.{index}").into(),
            properties: BasicProperties::default(),
            body: vec![b'x'; *bytes],
        };
        bytes.iter().enumerate().map(message).collect()
    }

    fn returned(id: &str) -> BasicReturnMessage {
        let mut delivery = Delivery::mock(0, "events".into(), "order".into(), false, Vec::new());
        delivery.properties = BasicProperties::default().with_message_id(id.into());
        BasicReturnMessage {
            delivery,
            reply_code: 312,
            reply_text: "NO_ROUTE".into(),
        }
    }

    fn closed(code: u16, text: &str) -> Result<Confirmation, Error> {
        let error = AMQPError::from_id(code, text.into()).unwrap();
        Err(ErrorKind::ProtocolError(error).into())
    }

    fn codes(replies: Vec<EventReply>) -> String {
        let codes = replies.into_iter().map(|reply| match reply.fault {
            Some(Fault::EventCode(code)) => code,
            Some(fault) => format!("{fault:?}"),
            None => "stored".to_owned(),
        });
        codes.collect::<Vec<_>>().join(", ")
    }

    #[test]
    fn a_returned_message_is_identified_by_its_id() {
        let confirmed = [
            Ok(Confirmation::Ack(Some(returned("evt_1")))),
            Ok(Confirmation::Ack(None)),
            Ok(Confirmation::Nack(None)),
        ];

        let replies = read(&messages(&[1, 1, 1]), &confirmed);

        assert_eq!(codes(replies), "stored, 312, nack");
    }

    #[test]
    fn an_error_that_closes_the_channel_is_reported_only_for_its_own_messages() {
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
            let confirmed = [Ok(Confirmation::Ack(None)), closed(code, text), late];

            let replies = read(&messages(&[1, 20, 1]), &confirmed);

            assert_eq!(codes(replies), expected, "{text}");
        }
    }

    #[test]
    fn errors_with_the_same_code_are_told_apart_by_their_text() {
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
            assert_eq!(code(&AMQPError::from_id(530, text.into()).unwrap()), expected);
        }
    }
}
