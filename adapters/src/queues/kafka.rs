//! `kafka`: events as records of a Kafka topic, each acknowledged by all replicas in sync.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::join_all;
use pushrail_model::time::Span;
use tokio::sync::{Mutex, Semaphore};
use tokio::time::timeout_at;

use crate::adapter::{Adapter, Dispatch, EventReply, Fault, Link, Reply, detail_of};
use crate::envelope;
use crate::http::endpoint::check_name;
use crate::http::shown::ShownRequest;
use crate::net::idle::Idle;
use crate::net::stream::{Streams, Tls};
use crate::net::trust;
use crate::net::{Failed, Net};
use crate::queues::CONTENT;
use crate::queues::kafka::connection::{Broker, Connection, Login, Topic};
use crate::queues::kafka::records::{Record, partition};
use crate::settings::Invalid;
use crate::settings::form::{Form, Text};
use crate::settings::place::{self, PLACE};
use crate::settings::values::Given;
use crate::settings::{batch, template};
use crate::spec::{Batch, Family, Field, Presence, Spec};

mod connection;
mod records;
mod rules;
mod scram;
#[cfg(test)]
mod tests;
mod wire;

const PORT: u16 = 9092;
/// A broker takes some 1 MiB for each partition.
const BATCH: Batch = Batch {
    events_max: 500,
    bytes_max: 768 * 1024,
    wait: Duration::from_millis(50),
    by_type: false,
    keeps_order: true,
};
/// How long what is known of topics and their leaders is believed.
const METADATA_TIME: Duration = Duration::from_secs(60);
/// Brokers that are named.
const BROKERS_MAX: usize = 20;
/// Leaders that one batch is sent to at a time. Each needs a connection, and a cluster can name one for each event.
const LEADERS_AT_ONCE_MAX: usize = 8;

/// The type.
pub struct Kafka;

const BROKERS: Text = Text {
    words: "1 to 20 brokers with commas between, such as `kafka-1.example.com:9092,kafka-2.example.com:9092`",
    check: |text| brokers(text).map(drop),
};

const KEY: Text = Text {
    words: PLACE.words,
    check: |text| match text {
        "" => Ok(()),
        text => (PLACE.check)(text),
    },
};

static SPEC: Spec = Spec {
    kind: "kafka",
    family: Family::Queues,
    summary: "Events as records of a Kafka topic.",
    settings: &[
        Field {
            name: "brokers",
            form: Form::Text(BROKERS),
            presence: Presence::Required,
            docs: "Any of them: they name the others. Each has to be reachable under the name that it gives itself.",
            example: "kafka-1.example.com:9093,kafka-2.example.com:9093",
        },
        Field {
            name: "topic",
            form: template::NAME,
            presence: Presence::Required,
            docs: "Where the records go. It must be there.",
            example: "shop.{type}",
        },
        Field {
            name: "key",
            form: Form::Text(KEY),
            presence: Presence::Default(""),
            docs: "Where the record's key stands: records of one key are in one partition. An event without it, or all where this is \
                   left out, have the ordering key, or else the event's id.",
            example: "payload.customer.id",
        },
        Field {
            name: "tls",
            form: Form::Flag,
            presence: Presence::Default("true"),
            docs: "Whether connections are encrypted (`SSL` and `SASL_SSL` in Kafka's words).",
            example: "false",
        },
        Field {
            name: "sasl",
            form: Form::Choice(&["plain", "scram-sha-256", "scram-sha-512"]),
            presence: Presence::Default("plain"),
            docs: "How the credential's user proves itself, where there is one.",
            example: "scram-sha-512",
        },
        CONTENT,
        trust::CA_CERTIFICATE,
        batch::field(r#"{"events":"500","bytes":"768KiB","wait":"50ms"}"#),
    ],
    neutral: &["topic", "key", "content", "batch"],
    credential: &[
        Field {
            name: "user",
            form: Form::Text(Form::PHRASE),
            presence: Presence::Default(""),
            docs: "Or the API key of a managed service. Needs the right to write to the topic, and to describe it.",
            example: "pushrail",
        },
        Field {
            name: "password",
            form: Form::Secret(Form::PHRASE),
            presence: Presence::Default(""),
            docs: "The user's password, or the key's secret.",
            example: "correct horse",
        },
    ],
    batch: BATCH,
    rate: 0,
    repeat: "the header `event-id` is the event's id, the same over all attempts and replays",
    own_rules: &[rules::RULES],
};

/// Hosts and ports.
fn brokers(text: &str) -> Result<Vec<Broker>, String> {
    // The errors below repeat the text.
    if text.contains(['@', '=']) {
        return Err("must be hosts and ports only; give user and password in the credential".to_owned());
    }
    let brokers = text.split(',').map(str::trim).filter(|broker| !broker.is_empty());
    let brokers = brokers.map(|broker| {
        let (host, port) = match broker.rsplit_once(':') {
            Some((host, port)) if !host.ends_with(':') => {
                let port = port.parse().ok().filter(|port| *port != 0);
                (
                    host,
                    port.ok_or_else(|| format!("`{broker}` has no port that there is"))?,
                )
            }
            Some(_) | None => (broker, PORT),
        };
        let is_address = host.trim_matches(['[', ']']).parse::<std::net::IpAddr>().is_ok();
        if !is_address {
            check_name(host).map_err(|why| format!("`{host}`: {why}"))?;
        }
        Ok(Broker {
            host: host.to_owned(),
            port,
        })
    });
    let brokers = brokers.collect::<Result<Vec<_>, String>>()?;
    match (1..=BROKERS_MAX).contains(&brokers.len()) {
        true => Ok(brokers),
        false => Err(format!(
            "must be 1 to {BROKERS_MAX} brokers, such as host:9092,host:9092"
        )),
    }
}

impl Adapter for Kafka {
    fn spec(&self) -> &'static Spec {
        &SPEC
    }

    fn open(&self, given: &Given, net: &Net) -> Result<Arc<dyn Link>, Vec<Invalid>> {
        let settings = &given.settings;
        let brokers = brokers(settings.text("brokers"));
        let login = Some(given.credential.text("user")).filter(|user| !user.is_empty());
        Ok(Arc::new(Cluster {
            brokers: brokers.map_err(|why| vec![Invalid::new("settings.brokers", why)])?,
            topic: settings.text("topic").to_owned(),
            key: settings.text("key").to_owned(),
            dialer: Dialer {
                tls: if settings.flag("tls") {
                    Tls::Verified
                } else {
                    Tls::Off
                },
                login: login.map(|user| Login {
                    mechanism: settings.text("sasl").to_ascii_uppercase(),
                    user: user.to_owned(),
                    password: given.credential.text("password").to_owned(),
                }),
                streams: net.streams(),
            },
            is_enveloped: settings.text("content") == "envelope",
            batch: batch::of(settings, BATCH),
            known: Mutex::default(),
            idle: Arc::default(),
        }))
    }
}

/// How brokers are reached.
pub(crate) struct Dialer {
    tls: Tls,
    login: Option<Login>,
    streams: Streams,
}

/// What a cluster says of itself.
struct Known {
    brokers: BTreeMap<i32, Broker>,
    topics: BTreeMap<String, Topic>,
    since: Instant,
}

/// A cluster, configured.
struct Cluster {
    brokers: Vec<Broker>,
    topic: String,
    key: String,
    dialer: Dialer,
    is_enveloped: bool,
    batch: Batch,
    known: Mutex<Option<Arc<Known>>>,
    idle: Arc<Idle<Connection>>,
}

/// An event on its way: its place in the batch, and where it goes.
struct Message {
    place: usize,
    topic: String,
    record: Record,
}

/// What a broker is sent: records by topic and partition.
type Shares<'a> = BTreeMap<(&'a str, i32), Vec<&'a Message>>;

impl Cluster {
    fn record(&self, dispatch: &Dispatch<'_>) -> Result<Record, Fault> {
        let (value, content_type) = match self.is_enveloped {
            true => (Bytes::from(envelope::json(dispatch)?), "application/json"),
            false => (dispatch.body.clone(), dispatch.content_type),
        };
        let key = place::found(dispatch, &self.key).unwrap_or_else(|| {
            let own = [&dispatch.details.ordering_key, &dispatch.event_id];
            own.into_iter()
                .find(|key| !key.is_empty())
                .cloned()
                .unwrap_or_default()
        });
        let own = [
            ("event-id", dispatch.event_id.as_str()),
            ("event-type", dispatch.event_type),
            ("content-type", content_type),
            ("tenant", dispatch.tenant),
        ];
        let attributes = dispatch.details.attributes.iter();
        let attributes = attributes.map(|(name, value)| (name.as_str(), value.as_str()));
        let others = attributes.filter(|(name, _)| own.iter().all(|(own, _)| own != name));
        let headers = own.into_iter().chain(others);
        Ok(Record {
            time: envelope::moment(dispatch.time())?.as_millisecond(),
            key,
            value,
            headers: headers
                .map(|(name, value)| (name.to_owned(), value.to_owned()))
                .collect(),
        })
    }

    fn messages(&self, batch: &[Dispatch<'_>]) -> Result<Vec<Message>, Fault> {
        let messages = batch.iter().enumerate().map(|(place, dispatch)| {
            Ok(Message {
                place,
                topic: template::fill(&self.topic, dispatch),
                record: self.record(dispatch)?,
            })
        });
        messages.collect()
    }

    /// A connection to this broker that nobody uses now.
    fn kept(&self, broker: &Broker) -> Option<Connection> {
        self.idle.take(|connection| connection.broker == *broker)
    }

    fn timed_out(&self) -> Failed {
        Failed {
            fault: Fault::Timeout,
            detail: format!("no answer within {:?}", self.dialer.streams.total_timeout),
        }
    }

    /// Returns the metadata of these topics, or fails at the deadline.
    async fn known(&self, topics: &[&str], until: tokio::time::Instant) -> Result<Arc<Known>, Failed> {
        let known = timeout_at(until, self.look_up(topics, until)).await;
        known.unwrap_or_else(|_| Err(self.timed_out()))
    }

    /// Returns the cached metadata, or that of the first broker that responds.
    async fn look_up(&self, topics: &[&str], until: tokio::time::Instant) -> Result<Arc<Known>, Failed> {
        let mut present = self.known.lock().await;
        if let Some(known) = &*present {
            let is_new = known.since.elapsed() < METADATA_TIME;
            let has = |topic: &&str| known.topics.get(*topic).is_some_and(|topic| topic.error == 0);
            if is_new && topics.iter().all(has) {
                return Ok(Arc::clone(known));
            }
        }
        let mut failed = None;
        for broker in &self.brokers {
            // One that was kept may have been closed by its broker: a second one is new.
            for is_second in [false, true] {
                let asked = async {
                    let mut connection = match self.kept(broker).filter(|_| !is_second) {
                        Some(kept) => kept,
                        None => Connection::open(&self.dialer, broker, until).await?,
                    };
                    let known = connection.metadata(topics).await?;
                    self.idle.put(connection);
                    Ok::<_, Failed>(known)
                };
                match asked.await {
                    Ok((brokers, topics)) => {
                        let known = Arc::new(Known {
                            brokers,
                            topics,
                            since: Instant::now(),
                        });
                        *present = Some(Arc::clone(&known));
                        return Ok(known);
                    }
                    // What a broker says of the user, the others say too.
                    Err(refused) if matches!(refused.fault, Fault::Code(_)) => return Err(refused),
                    Err(error) => {
                        let again = error.fault == Fault::Broken;
                        failed = Some(error);
                        if !again {
                            break;
                        }
                    }
                }
            }
        }
        Err(failed.unwrap_or_else(|| Failed {
            fault: Fault::Connect,
            detail: "no broker is named".to_owned(),
        }))
    }

    async fn exchange(&self, messages: &[Message]) -> Reply {
        let until = tokio::time::Instant::now() + self.dialer.streams.total_timeout;
        let mut topics: Vec<&str> = messages.iter().map(|message| message.topic.as_str()).collect();
        topics.sort_unstable();
        topics.dedup();
        let known = match self.known(&topics, until).await {
            Ok(known) => known,
            Err(Failed { fault, detail }) => return Reply::failed(fault, &detail),
        };
        let mut replies: BTreeMap<usize, EventReply> = BTreeMap::new();
        let mut shares: BTreeMap<i32, Shares<'_>> = BTreeMap::new();
        for message in messages {
            match target(&known, message) {
                Ok((leader, partition)) => {
                    let share = shares.entry(leader).or_default();
                    share
                        .entry((&message.topic, partition))
                        .or_default()
                        .push(message);
                }
                Err(code) => {
                    replies.insert(message.place, refused(code, &message.topic));
                }
            }
        }
        let (known, turns) = (&known, &Semaphore::new(LEADERS_AT_ONCE_MAX));
        let sent = shares.iter().map(|(leader, shares)| async move {
            let broker = known.brokers.get(leader);
            let produced = match broker {
                Some(broker) => {
                    let in_turn = async {
                        let _turn = turns.acquire().await;
                        self.produce(broker, shares, until).await
                    };
                    timeout_at(until, in_turn).await
                }
                None => Ok(Err(Failed {
                    fault: Fault::Code(rules::name(rules::NO_LEADER)),
                    detail: "the partition's leader is away".to_owned(),
                })),
            };
            (shares, produced.unwrap_or_else(|_| Err(self.timed_out())))
        });
        for (shares, produced) in join_all(sent).await {
            for (share, messages) in shares {
                let reply = match &produced {
                    Ok(errors) => match errors.get(share).copied().unwrap_or(rules::UNKNOWN) {
                        0 => EventReply::default(),
                        // The cluster has just said that there is one: this broker has not heard of it yet, or no more.
                        rules::NO_TOPIC => refused(rules::NOT_LEADER, share.0),
                        // Of several records one may be what the broker does not take.
                        code if messages.len() > 1 && rules::is_of_one(code) => EventReply {
                            fault: Some(Fault::EventCode(rules::WITH_OTHERS.to_owned())),
                            detail: format!("the broker refused {} records together", messages.len()),
                        },
                        code => refused(code, share.0),
                    },
                    Err(failed) => EventReply {
                        fault: Some(failed.fault.clone()),
                        detail: detail_of(&failed.detail),
                    },
                };
                replies.extend(messages.iter().map(|message| (message.place, reply.clone())));
            }
        }
        if replies.values().any(|reply| reply.fault.is_some()) {
            // Leaders move, and topics come and go.
            *self.known.lock().await = None;
        }
        let events: Vec<EventReply> = replies.into_values().collect();
        let all_well = events.iter().all(|event| event.fault.is_none());
        Reply {
            events: if all_well { Vec::new() } else { events },
            ..Reply::default()
        }
    }

    /// What a broker says of each partition: zero, or the code of an error.
    async fn produce<'a>(
        &self,
        broker: &Broker,
        shares: &Shares<'a>,
        until: tokio::time::Instant,
    ) -> Result<BTreeMap<(&'a str, i32), i16>, Failed> {
        let shares = shares.iter().map(|(share, messages)| {
            let records: Vec<&Record> = messages.iter().map(|message| &message.record).collect();
            (*share, records)
        });
        let shares: BTreeMap<(&str, i32), Vec<&Record>> = shares.collect();
        if let Some(mut kept) = self.kept(broker) {
            match kept.produce(&shares).await {
                Ok(errors) => {
                    self.idle.put(kept);
                    return Ok(errors);
                }
                // The broker has closed it meanwhile: the same goes out once more, over a new one.
                Err(failed) if failed.fault == Fault::Broken => {}
                Err(failed) => return Err(failed),
            }
        }
        let mut connection = Connection::open(&self.dialer, broker, until).await?;
        let errors = connection.produce(&shares).await?;
        self.idle.put(connection);
        Ok(errors)
    }
}

/// The leader and the partition of a record, or the code of what is wrong with its topic.
fn target(known: &Known, message: &Message) -> Result<(i32, i32), i16> {
    let topic = known.topics.get(&message.topic).ok_or(rules::NO_TOPIC)?;
    if topic.error != 0 {
        return Err(topic.error);
    }
    let partition = partition(&message.record.key, topic.leaders.len()).ok_or(rules::NO_LEADER)?;
    let (partition, leader) = topic.leaders.get(partition).ok_or(rules::NO_LEADER)?;
    Ok((*leader, *partition))
}

fn refused(code: i16, topic: &str) -> EventReply {
    let name = rules::name(code);
    EventReply {
        detail: format!("the broker answered {name} for the topic {topic}"),
        fault: Some(Fault::EventCode(name)),
    }
}

#[async_trait]
impl Link for Cluster {
    fn batch(&self) -> Batch {
        self.batch
    }

    async fn send(&self, batch: &[Dispatch<'_>]) -> Reply {
        let began = Instant::now();
        let reply = match self.messages(batch) {
            Ok(messages) => self.exchange(&messages).await,
            Err(fault) => Reply::failed(fault, "the event does not fit into a record"),
        };
        Reply {
            took: Span::from_duration(began.elapsed()),
            ..reply
        }
    }

    fn show(&self, batch: &[Dispatch<'_>]) -> Option<ShownRequest> {
        let message = self.messages(batch).ok()?.into_iter().next()?;
        let brokers = self
            .brokers
            .iter()
            .map(|broker| format!("{}:{}", broker.host, broker.port));
        let mut headers = vec![
            ("topic".to_owned(), message.topic),
            ("key".to_owned(), message.record.key),
        ];
        headers.extend(message.record.headers);
        Some(ShownRequest {
            method: "Produce".to_owned(),
            url: brokers.collect::<Vec<_>>().join(","),
            headers,
            body: message.record.value,
        })
    }

    async fn probe(&self) -> Reply {
        let until = tokio::time::Instant::now() + self.dialer.streams.total_timeout;
        match self.known(&[], until).await {
            Ok(_) => Reply::default(),
            Err(Failed { fault, detail }) => Reply::failed(fault, &detail),
        }
    }
}
