//! `nats`: events as messages of a NATS JetStream stream, each acknowledged.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use pushrail_model::outcome::Observed;
use pushrail_model::time::Span;
use tokio::time::timeout_at;
use url::Url;

use crate::adapter::{Adapter, Dispatch, EventReply, Fault, Link, Reply};
use crate::envelope;
use crate::http::shown::ShownRequest;
use crate::net::idle::Idle;
use crate::net::stream::Streams;
use crate::net::trust;
use crate::net::{Failed, Net};
use crate::queues::nats::responses::Answer;
use crate::queues::nats::wire::{Connection, Message, Proof};
use crate::queues::{CONTENT, in_turn};
use crate::settings::Invalid;
use crate::settings::form::{Form, Text};
use crate::settings::values::Given;
use crate::settings::{batch, template};
use crate::spec::{Batch, Family, Field, Presence, Spec};
use crate::webhooks::encoded;

mod responses;
mod rules;
#[cfg(test)]
mod tests;
mod wire;

const PORT: u16 = 4222;
const BATCH: Batch = Batch {
    events_max: 500,
    bytes_max: 2 * 1024 * 1024,
    wait: Duration::ZERO,
    by_type: false,
    keeps_order: false,
};
/// Headers that Pushrail sets itself.
const OWN: &[&str] = &["nats-msg-id", "event-type", "content-type", "tenant"];

/// The type.
pub struct Nats;

static SPEC: Spec = Spec {
    kind: "nats",
    family: Family::Queues,
    summary: "Events as messages of a NATS JetStream stream.",
    settings: &[
        Field {
            name: "url",
            form: Form::Servers {
                schemes: &["tls", "nats"],
                port: PORT,
            },
            presence: Presence::Required,
            docs: "The server, or several of one cluster, which are tried in their order. `tls` is always encrypted, `nats` where the \
                   server wants it.",
            example: "tls://nats-1.example.com,nats-2.example.com:4222",
        },
        Field {
            name: "subject",
            form: template::NAME,
            presence: Presence::Default("{type}"),
            docs: "Of the messages. A stream has to take it: the statement above makes one.",
            example: "shop.{type}",
        },
        CONTENT,
        trust::CA_CERTIFICATE,
        batch::field(r#"{"events":"500","bytes":"2MiB","wait":"0s"}"#),
    ],
    neutral: &["subject", "content", "batch"],
    credential: &[
        Field {
            name: "creds",
            form: Form::Secret(Text {
                words: "the text of a `.creds` file",
                check: |text| match text {
                    "" => Ok(()),
                    text => Proof::creds(text).map(drop),
                },
            }),
            presence: Presence::Default(""),
            docs: "What `nsc generate creds` writes. Otherwise one of the following proves the user.",
            example: "-----BEGIN NATS USER JWT-----",
        },
        Field {
            name: "seed",
            form: Form::Secret(Text {
                words: "an NKey's seed, which begins with `SU`",
                check: |text| match text {
                    "" => Ok(()),
                    text => Proof::seed(text).map(drop),
                },
            }),
            presence: Presence::Default(""),
            docs: "Of a user who is known by a key.",
            example: "SUACSSL3UAHUDXKFSNVUZRF5UHPMWZ6BFDTJ7M6USDXIEDNPPQYYYCU3VY",
        },
        Field {
            name: "token",
            form: Form::Secret(Form::PHRASE),
            presence: Presence::Default(""),
            docs: "Of a server that knows its users by one.",
            example: "3f0a",
        },
        Field {
            name: "user",
            form: Form::Text(Form::PHRASE),
            presence: Presence::Default(""),
            docs: "Needs the permission to subscribe to `_INBOX.>`, and to publish to the subject and to \
                   `$JS.API.STREAM.NAMES`, which tells a missing stream from one that is away.",
            example: "pushrail",
        },
        Field {
            name: "password",
            form: Form::Secret(Form::PHRASE),
            presence: Presence::Default(""),
            docs: "The user's password.",
            example: "correct horse",
        },
    ],
    batch: BATCH,
    rate: 0,
    repeat: "the header `Nats-Msg-Id` is the event's id: a stream drops repeats within its `duplicate_window`",
    own_rules: &[rules::RULES],
};

impl Adapter for Nats {
    fn spec(&self) -> &'static Spec {
        &SPEC
    }

    fn open(&self, given: &Given, net: &Net) -> Result<Arc<dyn Link>, Vec<Invalid>> {
        let settings = &given.settings;
        let credential = &given.credential;
        let proof = match ["creds", "seed", "token", "user"].map(|name| credential.text(name)) {
            [creds, ..] if !creds.is_empty() => Proof::creds(creds),
            [_, seed, ..] if !seed.is_empty() => Proof::seed(seed),
            [_, _, token, _] if !token.is_empty() => Ok(Proof::Token(token.to_owned())),
            [.., user] if !user.is_empty() => Ok(Proof::User {
                name: user.to_owned(),
                password: credential.text("password").to_owned(),
            }),
            _ => Ok(Proof::None),
        };
        Ok(Arc::new(Stream {
            servers: settings.servers("url").to_vec(),
            proof: proof.map_err(|why| vec![Invalid::new("credential.creds", why)])?,
            streams: net.streams(),
            subject: settings.text("subject").to_owned(),
            is_enveloped: settings.text("content") == "envelope",
            batch: batch::of(settings, BATCH),
            idle: Arc::default(),
        }))
    }
}

/// A stream, configured.
struct Stream {
    servers: Vec<Url>,
    proof: Proof,
    streams: Streams,
    subject: String,
    is_enveloped: bool,
    batch: Batch,
    idle: Arc<Idle<Connection>>,
}

impl Stream {
    fn message(&self, dispatch: &Dispatch<'_>) -> Result<Message, Fault> {
        let (body, content_type) = match self.is_enveloped {
            true => (envelope::json(dispatch)?, "application/json"),
            false => (dispatch.body.to_vec(), dispatch.content_type),
        };
        let mut headers = format!(
            "NATS/1.0\r\nNats-Msg-Id: {}\r\nevent-type: {}\r\ncontent-type: {}\r\ntenant: {}\r\n",
            dispatch.event_id,
            dispatch.event_type,
            encoded(content_type),
            dispatch.tenant
        );
        for (name, value) in &dispatch.details.attributes {
            let known = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
            let is_own = OWN.iter().any(|own| name.eq_ignore_ascii_case(own));
            // Names that begin so order the server to do things.
            let is_order = name.to_ascii_lowercase().starts_with("nats-");
            if !name.is_empty() && name.bytes().all(known) && !is_own && !is_order {
                headers.push_str(&format!("{name}: {}\r\n", encoded(value)));
            }
        }
        headers.push_str("\r\n");
        let subject = template::fill(&self.subject, dispatch);
        // They stand for many subjects.
        if subject.is_empty() || subject.contains(['*', '>']) {
            return Err(Fault::Unsendable);
        }
        Ok(Message {
            subject,
            headers,
            body,
        })
    }

    /// To the first server that lets us in; of several failures, the last one is told.
    async fn connect(&self, until: tokio::time::Instant) -> Result<Connection, Failed> {
        let mut connected = Err(Failed {
            fault: Fault::Connect,
            detail: "no server is named".to_owned(),
        });
        for (server, until) in in_turn(&self.servers, until) {
            connected = self.connect_to(server, until).await;
            if connected.is_ok() {
                break;
            }
        }
        connected
    }

    async fn connect_to(&self, server: &Url, until: tokio::time::Instant) -> Result<Connection, Failed> {
        let host = server.host_str().unwrap_or_default();
        let port = server.port().unwrap_or(PORT);
        let is_encrypted = server.scheme() == "tls";
        let connecting = Connection::open(&self.streams, host, port, is_encrypted, &self.proof, until);
        timeout_at(until, connecting).await.unwrap_or_else(|_| {
            Err(Failed {
                fault: Fault::ConnectTimeout,
                detail: format!("{host}:{port} did not let us in in time"),
            })
        })
    }

    async fn exchange(&self, messages: &[Message]) -> Reply {
        let until = tokio::time::Instant::now() + self.streams.total_timeout;
        let late = || {
            // Where others than a stream subscribe to the subject, nobody ever answers.
            let words = "no stream has confirmed the messages within";
            let detail = format!("{words} {:?}", self.streams.total_timeout);
            Reply::failed(Fault::Timeout, &detail)
        };
        if let Some(mut kept) = self.idle.take(|_| true) {
            match timeout_at(until, kept.publish(messages)).await {
                Ok(Ok(answers)) => return self.reply(kept, answers),
                // The server has closed it meanwhile: the same goes out once more, over a new one.
                Ok(Err(_)) => {}
                Err(_) => return late(),
            }
        }
        let mut connection = match self.connect(until).await {
            Ok(connection) => connection,
            Err(Failed { fault, detail }) => return Reply::failed(fault, &detail),
        };
        match timeout_at(until, connection.publish(messages)).await {
            Ok(Ok(answers)) => self.reply(connection, answers),
            Ok(Err(error)) => Reply::failed(Fault::Broken, &format!("{}: {error}", connection.remote)),
            Err(_) => late(),
        }
    }

    fn reply(&self, connection: Connection, answers: BTreeMap<usize, Answer>) -> Reply {
        let observed = Observed {
            remote: connection.remote.clone(),
            ..Observed::default()
        };
        if connection.is_open() {
            self.idle.put(connection);
        }
        let events: Vec<EventReply> = answers
            .into_values()
            .map(|answer| match answer {
                Answer::Stored => EventReply::default(),
                Answer::Refused { code, words } => EventReply {
                    detail: format!("the server answered {code}: {words}"),
                    fault: Some(Fault::EventCode(code)),
                },
            })
            .collect();
        let all_well = events.iter().all(|event| event.fault.is_none());
        Reply {
            observed,
            events: if all_well { Vec::new() } else { events },
            ..Reply::default()
        }
    }
}

#[async_trait]
impl Link for Stream {
    fn batch(&self) -> Batch {
        self.batch
    }

    async fn send(&self, batch: &[Dispatch<'_>]) -> Reply {
        let began = Instant::now();
        let messages = batch.iter().map(|dispatch| self.message(dispatch));
        let reply = match messages.collect::<Result<Vec<_>, _>>() {
            Ok(messages) => self.exchange(&messages).await,
            Err(fault) => Reply::failed(fault, "the event does not fit into a message"),
        };
        Reply {
            took: Span::from_duration(began.elapsed()),
            ..reply
        }
    }

    fn show(&self, batch: &[Dispatch<'_>]) -> Option<ShownRequest> {
        let message = self.message(batch.first()?).ok()?;
        let lines = message
            .headers
            .lines()
            .skip(1)
            .filter_map(|line| line.split_once(": "));
        let headers = lines.map(|(name, value)| (name.to_owned(), value.to_owned()));
        Some(ShownRequest {
            method: "HPUB".to_owned(),
            url: self.servers.first().map(Url::to_string).unwrap_or_default(),
            headers: std::iter::once(("subject".to_owned(), message.subject.clone()))
                .chain(headers)
                .collect(),
            body: message.body.into(),
        })
    }

    async fn probe(&self) -> Reply {
        let until = tokio::time::Instant::now() + self.streams.total_timeout;
        match self.connect(until).await {
            Ok(_) => Reply::default(),
            Err(Failed { fault, detail }) => Reply::failed(fault, &detail),
        }
    }
}
