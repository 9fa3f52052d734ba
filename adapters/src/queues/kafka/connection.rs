//! One connection to a broker, with its requests: SASL login, metadata and produce.

use std::collections::{BTreeMap, BTreeSet};
use std::{fmt, io};

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{Instant, timeout_at};

use crate::adapter::Fault;
use crate::net::Failed;
use crate::net::stream::{Io, Streams, Tls};
use crate::queues::kafka::records::{self, Record};
use crate::queues::kafka::rules;
use crate::queues::kafka::scram::Scram;
use crate::queues::kafka::wire::{Reader, Writer};

/// The maximum size of a metadata response, which is enough for 100,000 partitions with three replicas.
const METADATA_BYTES_MAX: usize = 4 * 1024 * 1024;
/// The maximum size of a response other than metadata. For a produce response, the limit is raised by the size of the
/// per-partition results.
const RESPONSE_BYTES_MAX: usize = 16 * 1024;
/// The size of a partition's result in a produce response, apart from the topic's name.
const RESULT_BYTES: usize = 28;
/// The maximum number of brokers in a metadata response, which is cached in memory. The largest clusters have a few
/// hundred brokers.
const CLUSTER_BROKERS_MAX: usize = 2000;
/// The maximum length of a broker's host name, as in DNS.
const HOST_BYTES_MAX: usize = 255;
/// How long a broker waits for its replicas, in milliseconds.
const REPLICAS_TIME: i32 = 10_000;

/// The first two bytes of a TLS alert, which a TLS listener sends in response to plain text.
const TLS_ALERT: i32 = 0x1503;

const PRODUCE: (i16, i16) = (0, 3);
const METADATA: (i16, i16) = (3, 4);
const SASL_HANDSHAKE: (i16, i16) = (17, 1);
const SASL_AUTHENTICATE: (i16, i16) = (36, 0);

/// A broker's address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Broker {
    pub(super) host: String,
    pub(super) port: u16,
}

impl fmt::Display for Broker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}

/// A SASL mechanism and its credential.
pub(super) struct Login {
    pub(super) mechanism: String,
    pub(super) user: String,
    pub(super) password: String,
}

/// A topic's metadata.
#[derive(Clone, Debug, Default)]
pub(super) struct Topic {
    /// The error code, or zero.
    pub(super) error: i16,
    /// The partitions in ascending order, each with its leader.
    pub(super) leaders: Vec<(i32, i32)>,
}

/// An open connection.
pub(super) struct Connection {
    pub(super) broker: Broker,
    io: Box<dyn Io>,
    count: i32,
}

impl Connection {
    /// Connects and signs in.
    pub(super) async fn open(
        streams: &Streams,
        tls: Tls,
        login: Option<&Login>,
        broker: &Broker,
        until: Instant,
    ) -> Result<Self, Failed> {
        let Broker { host, port } = broker;
        let (io, _) = streams.open_as(tls, host, *port, until).await?;
        let mut connection = Self {
            broker: broker.clone(),
            io,
            count: 0,
        };
        if let Some(login) = login {
            let signing = connection.sign_in(login);
            timeout_at(until, signing).await.unwrap_or_else(|_| {
                Err(Failed {
                    fault: Fault::ConnectTimeout,
                    detail: format!("{host}:{port} did not complete the login in time"),
                })
            })?;
        }
        Ok(connection)
    }

    async fn sign_in(&mut self, login: &Login) -> Result<(), Failed> {
        let mut request = Writer::default();
        request.string(&login.mechanism);
        let response = self.call(SASL_HANDSHAKE, &request, RESPONSE_BYTES_MAX).await?;
        let mut response = Reader(&response);
        let error = response.i16().map_err(|error| self.broken(&error))?;
        if error != 0 {
            let offered = response.list(Reader::string).unwrap_or_default().join(", ");
            return Err(Failed {
                fault: Fault::Code(rules::name(error)),
                detail: format!(
                    "the broker does not support the SASL mechanism {}; it supports {offered}",
                    login.mechanism
                ),
            });
        }
        if login.mechanism == "PLAIN" {
            let proof = format!("\0{}\0{}", login.user, login.password);
            return self.prove(proof.as_bytes()).await.map(drop);
        }
        let refused = |why: String| Failed {
            fault: Fault::Code(rules::name(rules::NOT_AUTHENTICATED)),
            detail: why,
        };
        let mut scram = Scram::new(&login.mechanism, &login.user, &login.password);
        let first = self.prove(scram.first().as_bytes()).await?;
        let last = scram.last(&first).map_err(refused)?;
        let signed = self.prove(last.as_bytes()).await?;
        scram.check(&signed).map_err(refused)
    }

    async fn prove(&mut self, proof: &[u8]) -> Result<Vec<u8>, Failed> {
        let mut request = Writer::default();
        request.bytes(proof);
        let response = self.call(SASL_AUTHENTICATE, &request, RESPONSE_BYTES_MAX).await?;
        let mut response = Reader(&response);
        let read = |response: &mut Reader<'_>| {
            let (error, message) = (response.i16()?, response.string()?);
            Ok::<_, io::Error>((error, message, response.bytes()?.to_vec()))
        };
        match read(&mut response).map_err(|error| self.broken(&error))? {
            (0, _, bytes) => Ok(bytes),
            (error, message, _) => Err(Failed {
                fault: Fault::Code(rules::name(error)),
                detail: format!("{}: {message}", self.broker.host),
            }),
        }
    }

    /// Returns the brokers, and the metadata of these topics.
    pub(super) async fn metadata(
        &mut self,
        topics: &[&str],
    ) -> Result<(BTreeMap<i32, Broker>, BTreeMap<String, Topic>), Failed> {
        let mut request = Writer::default();
        request.count(topics.len());
        for topic in topics {
            request.string(topic);
        }
        // Do not create missing topics.
        request.i8(0);
        let response = self.call(METADATA, &request, METADATA_BYTES_MAX).await?;
        read_metadata(&mut Reader(&response), topics).map_err(|error| self.broken(&error))
    }

    /// Appends records to partitions, and returns the error code of each partition.
    pub(super) async fn produce<'a>(
        &mut self,
        batches: &BTreeMap<(&'a str, i32), Vec<&Record>>,
    ) -> Result<BTreeMap<(&'a str, i32), i16>, Failed> {
        let mut topics: BTreeMap<&str, Vec<(i32, Vec<u8>)>> = BTreeMap::new();
        for ((topic, partition), records) in batches {
            let batch = records::batch(records);
            topics.entry(topic).or_default().push((*partition, batch));
        }
        let mut request = Writer::default();
        // No transactional id, and `acks=all`.
        request.i16(-1).i16(-1).i32(REPLICAS_TIME).count(topics.len());
        for (topic, partitions) in &topics {
            request.string(topic).count(partitions.len());
            for (partition, batch) in partitions {
                request.i32(*partition).bytes(batch);
            }
        }
        let results: usize = batches.keys().map(|(topic, _)| topic.len() + RESULT_BYTES).sum();
        let response = self.call(PRODUCE, &request, RESPONSE_BYTES_MAX + results).await?;
        let mut errors = BTreeMap::new();
        let read = Reader(&response).list(|response| {
            let topic = topics.get_key_value(response.string()?.as_str());
            let partitions = response.list(|response| {
                let (partition, error) = (response.i32()?, response.i16()?);
                let _offset_and_time = (response.i64()?, response.i64()?);
                if let Some((topic, _)) = topic {
                    errors.entry((*topic, partition)).or_insert(error);
                }
                Ok(())
            });
            partitions.map(drop)
        });
        read.map_err(|error| self.broken(&error))?;
        Ok(errors)
    }

    async fn call(
        &mut self,
        (key, version): (i16, i16),
        body: &Writer,
        bytes_max: usize,
    ) -> Result<Vec<u8>, Failed> {
        self.count = self.count.wrapping_add(1);
        let mut head = Writer::default();
        head.i16(key).i16(version).i32(self.count).string("pushrail");
        let mut request = Writer::default();
        request
            .count(head.0.len() + body.0.len())
            .raw(&head.0)
            .raw(&body.0);
        let exchange = async {
            self.io.write_all(&request.0).await?;
            self.io.flush().await?;
            let length = match self.io.read_i32().await {
                Ok(length) if length >> 16 == TLS_ALERT => {
                    return Err(io::Error::other("the broker requires TLS; set `tls` to `true`"));
                }
                Ok(length) => usize::try_from(length).unwrap_or(usize::MAX),
                Err(error)
                    if self.count == 1
                        && matches!(
                            error.kind(),
                            io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset
                        ) =>
                {
                    return Err(io::Error::other(
                        "the broker closed the connection without responding to the first request; it may \
                         require TLS or a user login",
                    ));
                }
                Err(error) => return Err(error),
            };
            if !(4..=bytes_max).contains(&length) {
                return Err(io::Error::other(format!(
                    "the server may not be a Kafka broker: its response has {length} bytes, and the limit is {bytes_max}"
                )));
            }
            let number = self.io.read_i32().await?;
            if number != self.count {
                return Err(io::Error::other(
                    "the broker's response does not match the request: wrong correlation id",
                ));
            }
            // Grow the buffer as data arrives, so that a broker cannot cause a large allocation just by announcing a
            // large length.
            let mut response = Vec::new();
            let left = length as u64 - 4;
            (&mut self.io).take(left).read_to_end(&mut response).await?;
            if response.len() as u64 != left {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            Ok(response)
        };
        let outcome = exchange.await;
        outcome.map_err(|error| self.broken(&error))
    }

    fn broken(&self, error: &io::Error) -> Failed {
        Failed {
            fault: Fault::Broken,
            detail: format!("{}: {error}", self.broker),
        }
    }
}

type Metadata = (BTreeMap<i32, Broker>, BTreeMap<String, Topic>);

/// Parses a metadata response, and keeps only the requested topics.
fn read_metadata(response: &mut Reader<'_>, requested: &[&str]) -> io::Result<Metadata> {
    let (mut brokers, mut topics) = Metadata::default();
    let requested: BTreeSet<&str> = requested.iter().copied().collect();
    let _throttled = response.i32()?;
    response.list(|response| {
        let (id, host, port) = (response.i32()?, response.string()?, response.i32()?);
        let _rack = response.string()?;
        let port = u16::try_from(port).map_err(io::Error::other)?;
        if brokers.len() >= CLUSTER_BROKERS_MAX {
            return Err(io::Error::other(format!(
                "the Kafka cluster has more than {CLUSTER_BROKERS_MAX} brokers, which is not supported"
            )));
        }
        if host.len() > HOST_BYTES_MAX {
            return Err(io::Error::other(format!(
                "the host name that broker {id} advertises is longer than {HOST_BYTES_MAX} bytes"
            )));
        }
        brokers.insert(id, Broker { host, port });
        Ok(())
    })?;
    let _cluster_and_controller = (response.string()?, response.i32()?);
    response.list(|response| {
        let (error, name) = (response.i16()?, response.string()?);
        let _is_internal = response.flag()?;
        let mut leaders = response.list(|response| {
            let (_error, partition, leader) = (response.i16()?, response.i32()?, response.i32()?);
            let _replicas = (response.list(Reader::i32)?, response.list(Reader::i32)?);
            Ok((partition, leader))
        })?;
        if requested.contains(name.as_str()) {
            leaders.sort_unstable();
            topics.insert(name, Topic { error, leaders });
        }
        Ok(())
    })?;
    Ok((brokers, topics))
}

#[cfg(test)]
mod fuzz;
