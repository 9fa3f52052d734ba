//! What RabbitMQ says of messages, and what its codes mean for an attempt. Pure.

use std::collections::BTreeMap;

use lapin::protocol::AMQPError;
use lapin::{Confirmation, Error, ErrorKind};
use pushrail_model::outcome::Cause;

use super::Message;
use crate::adapter::{EventReply, Fault};
use crate::rules::{Class, Effects, On, Rule, rule};

/// A message that the server could not store.
const NACK: &str = "nack";
/// One that went out beside a message which ended the channel.
const WITH_OTHERS: &str = "channel closed";
/// The server reads nothing from those who publish.
pub(super) const BLOCKED: &str = "blocked";
/// As many connections as the user or the virtual host may have.
const CROWDED: &str = "connection limit";

const fn failed(code: &'static str, why: &'static str) -> Rule {
    rule(On::Code(code), Class::Transient(Cause::Server), why)
}

const fn full(code: &'static str, why: &'static str) -> Rule {
    Rule {
        on: On::Code(code),
        class: Class::Transient(Cause::Throttle),
        why,
        effects: Effects::Floors,
    }
}

pub(super) const RULES: &[Rule] = &[
    rule(
        On::Code(WITH_OTHERS),
        Class::Transient(Cause::FailedWithBatch),
        "another message ended the channel",
    ),
    full(
        NACK,
        "the server could not store the message: the queue is full, or the server fails",
    ),
    full(
        BLOCKED,
        "the server is short of memory or disk space, and takes nothing",
    ),
    full(
        CROWDED,
        "the user or the virtual host has as many connections as it may have",
    ),
    failed("320", "the server is stopping"),
    failed("541", "the server failed inside, or the virtual host is down"),
    failed("506", "the server has no resources left"),
    failed("405", "the queue is locked"),
    rule(
        On::Code("312"),
        Class::Permanent(Cause::Missing),
        "no queue is bound to the exchange by this routing key",
    ),
    rule(
        On::Code("404"),
        Class::Permanent(Cause::Missing),
        "there is no such exchange",
    ),
    rule(
        On::Code("530"),
        Class::Permanent(Cause::Missing),
        "there is no such virtual host",
    ),
    rule(
        On::Code("403"),
        Class::Permanent(Cause::Auth),
        "the server does not accept user or password, or this user may not use the virtual host or write to the exchange",
    ),
    rule(
        On::Code("311"),
        Class::Permanent(Cause::TooLarge),
        "the message is larger than the server takes",
    ),
    rule(On::Done, Class::Delivered, "the server has confirmed the message"),
];

/// The code of an error. Where the server has one code for several things, its words tell them apart.
pub(super) fn code(said: &AMQPError) -> String {
    let words = said.get_message().as_str();
    let code = match said.get_id() {
        406 if words.contains("is larger than") => "311",
        530 if words.contains("limit (") => CROWDED,
        530 if words.contains("is down") => "541",
        530 if words.contains("refused for user") => "403",
        code => return code.to_string(),
    };
    code.to_owned()
}

/// What became of each message, in their order.
pub(super) fn read(messages: &[Message], confirmed: &[Result<Confirmation, Error>]) -> Vec<EventReply> {
    // The driver hands a message that came back to whichever confirmation it reads next: only the message itself says
    // which one it is.
    let back = confirmed.iter().filter_map(|one| match one {
        Ok(Confirmation::Ack(Some(back)) | Confirmation::Nack(Some(back))) => {
            Some((back.properties.message_id().as_ref()?, back))
        }
        Ok(_) | Err(_) => None,
    });
    let back: BTreeMap<_, _> = back.collect();
    // What goes out after a message that ended the channel only hears that it is closed.
    let ended = confirmed.iter().find_map(|one| {
        let ErrorKind::ProtocolError(said) = one.as_ref().err()?.kind() else {
            return None;
        };
        Some(said)
    });
    let answers = messages.iter().zip(confirmed);
    let answers = answers.map(|(message, one)| match (back.get(&message.id), one, ended) {
        (Some(back), ..) => refused(
            back.reply_code.to_string(),
            format!("the server gave the message back: {}", back.reply_text),
        ),
        (None, Ok(Confirmation::Nack(_)), _) => {
            refused(NACK.to_owned(), "the server did not take the message".to_owned())
        }
        (None, Ok(Confirmation::Ack(_) | Confirmation::NotRequested), _) => EventReply::default(),
        (None, Err(_), Some(said)) => {
            let code = match messages.len() == 1 || is_meant(message, said) {
                true => code(said),
                false => WITH_OTHERS.to_owned(),
            };
            refused(code, said.to_string())
        }
        (None, Err(error), None) => EventReply {
            fault: Some(Fault::Broken),
            detail: error.to_string(),
        },
    });
    answers.collect()
}

fn refused(code: String, detail: String) -> EventReply {
    EventReply {
        fault: Some(Fault::EventCode(code)),
        detail,
    }
}

/// Whether an error that ended the channel speaks of this message, and not only of another one.
fn is_meant(message: &Message, said: &AMQPError) -> bool {
    let words = said.get_message().as_str();
    let after = |mark| words.split_once(mark).map(|(_, rest)| rest);
    match code(said).as_str() {
        // message size 2000 is larger than configured max size 1000
        "311" => after("max size ")
            .and_then(|most| most.trim().parse::<usize>().ok())
            .is_some_and(|most| message.body.len() > most),
        // write access to topic 'order.paid' in exchange 'events' in vhost '/' refused for user 'pushrail'
        "403" => after("access to topic '")
            .is_none_or(|topic| topic.starts_with(&format!("{}' in ", message.routing_key))),
        // These speak of the exchange, of the virtual host, or of the server.
        "404" | "320" | "541" | "506" | CROWDED => true,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use lapin::BasicProperties;
    use lapin::message::{BasicReturnMessage, Delivery};

    use super::*;

    fn messages(bytes: &[usize]) -> Vec<Message> {
        let message = |(place, bytes): (usize, &usize)| Message {
            id: format!("evt_{place}").into(),
            routing_key: format!("order.{place}").into(),
            properties: BasicProperties::default(),
            body: vec![b'x'; *bytes],
        };
        bytes.iter().enumerate().map(message).collect()
    }

    fn back(id: &str) -> BasicReturnMessage {
        let mut delivery = Delivery::mock(0, "events".into(), "order".into(), false, Vec::new());
        delivery.properties = BasicProperties::default().with_message_id(id.into());
        BasicReturnMessage {
            delivery,
            reply_code: 312,
            reply_text: "NO_ROUTE".into(),
        }
    }

    fn ended(code: u16, words: &str) -> Result<Confirmation, Error> {
        let said = AMQPError::from_id(code, words.into()).unwrap();
        Err(ErrorKind::ProtocolError(said).into())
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
    fn a_message_that_came_back_is_known_by_its_id_whoever_brings_it() {
        let confirmed = [
            Ok(Confirmation::Ack(Some(back("evt_1")))),
            Ok(Confirmation::Ack(None)),
            Ok(Confirmation::Nack(None)),
        ];

        let replies = read(&messages(&[1, 1, 1]), &confirmed);

        assert_eq!(codes(replies), "stored, 312, nack");
    }

    #[test]
    fn an_error_that_ends_the_channel_is_told_of_those_whom_it_means() {
        for (code, words, told) in [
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
            let confirmed = [Ok(Confirmation::Ack(None)), ended(code, words), late];

            let replies = read(&messages(&[1, 20, 1]), &confirmed);

            assert_eq!(codes(replies), told, "{words}");
        }
    }

    #[test]
    fn what_one_code_stands_for_is_told_apart_by_its_words() {
        for (words, told) in [
            ("NOT_ALLOWED - vhost shop not found", "530"),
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
                CROWDED,
            ),
        ] {
            assert_eq!(code(&AMQPError::from_id(530, words.into()).unwrap()), told);
        }
    }
}
