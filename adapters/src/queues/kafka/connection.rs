//! One connection to a broker: the four things that it is asked.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{Instant, timeout_at};

use crate::adapter::Fault;
use crate::net::Failed;
use crate::net::stream::Io;
use crate::queues::kafka::records::{self, Record};
use crate::queues::kafka::scram::Scram;
use crate::queues::kafka::wire::{Reader, Writer};
use crate::queues::kafka::{Dialer, rules};

/// The size of a metadata response: enough for 100,000 partitions with three replicas.
const METADATA_BYTES_MAX: usize = 4 * 1024 * 1024;
/// The size of any other response, apart from its results for partitions.
const RESPONSE_BYTES_MAX: usize = 16 * 1024;
/// The size of a partition's result in a produce response, apart from the topic's name.
const RESULT_BYTES: usize = 28;
/// Brokers in a metadata response, which stays in memory. The largest clusters have some hundreds.
const CLUSTER_BROKERS_MAX: usize = 2000;
/// The length of a broker's host name, as in DNS.
const HOST_BYTES_MAX: usize = 255;
/// How long a broker waits for its replicas, in milliseconds.
const REPLICAS_TIME: i32 = 10_000;

/// How an answer begins that is none of Kafka's.
const TLS_ALERT: i32 = 0x1503;

const PRODUCE: (i16, i16) = (0, 3);
const METADATA: (i16, i16) = (3, 4);
const SASL_HANDSHAKE: (i16, i16) = (17, 1);
const SASL_AUTHENTICATE: (i16, i16) = (36, 0);

/// Where a broker is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Broker {
    pub(super) host: String,
    pub(super) port: u16,
}

/// How a user proves itself.
pub(super) struct Login {
    pub(super) mechanism: String,
    pub(super) user: String,
    pub(super) password: String,
}

/// What a cluster says of a topic.
#[derive(Clone, Debug, Default)]
pub(super) struct Topic {
    /// Zero: none.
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
    pub(super) async fn open(dialer: &Dialer, broker: &Broker, until: Instant) -> Result<Self, Failed> {
        let Broker { host, port } = broker;
        let (io, _) = dialer.streams.open_as(dialer.tls, host, *port, until).await?;
        let mut connection = Self {
            broker: broker.clone(),
            io,
            count: 0,
        };
        if let Some(login) = &dialer.login {
            let signing = connection.sign_in(login);
            timeout_at(until, signing).await.unwrap_or_else(|_| {
                Err(Failed {
                    fault: Fault::ConnectTimeout,
                    detail: format!("{host}:{port} did not let us in in time"),
                })
            })?;
        }
        Ok(connection)
    }

    async fn sign_in(&mut self, login: &Login) -> Result<(), Failed> {
        let mut request = Writer::default();
        request.string(&login.mechanism);
        let answer = self.call(SASL_HANDSHAKE, &request, RESPONSE_BYTES_MAX).await?;
        let mut answer = Reader(&answer);
        let error = answer.i16().map_err(|error| self.broken(&error))?;
        if error != 0 {
            let offered = answer.list(Reader::string).unwrap_or_default().join(", ");
            return Err(Failed {
                fault: Fault::Code(rules::name(error)),
                detail: format!("the broker does not take {}; it takes {offered}", login.mechanism),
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
        let answer = self.call(SASL_AUTHENTICATE, &request, RESPONSE_BYTES_MAX).await?;
        let mut answer = Reader(&answer);
        let read = |answer: &mut Reader<'_>| {
            let (error, words) = (answer.i16()?, answer.string()?);
            Ok::<_, io::Error>((error, words, answer.bytes()?.to_vec()))
        };
        match read(&mut answer).map_err(|error| self.broken(&error))? {
            (0, _, bytes) => Ok(bytes),
            (error, words, _) => Err(Failed {
                fault: Fault::Code(rules::name(error)),
                detail: format!("{}: {words}", self.broker.host),
            }),
        }
    }

    /// The brokers, and these topics.
    pub(super) async fn metadata(
        &mut self,
        topics: &[&str],
    ) -> Result<(BTreeMap<i32, Broker>, BTreeMap<String, Topic>), Failed> {
        let mut request = Writer::default();
        request.count(topics.len());
        for topic in topics {
            request.string(topic);
        }
        // No topic is made by asking for it.
        request.i8(0);
        let answer = self.call(METADATA, &request, METADATA_BYTES_MAX).await?;
        read_metadata(&mut Reader(&answer), topics).map_err(|error| self.broken(&error))
    }

    /// Appends records to partitions; answers with the code of each.
    pub(super) async fn produce<'a>(
        &mut self,
        shares: &BTreeMap<(&'a str, i32), Vec<&Record>>,
    ) -> Result<BTreeMap<(&'a str, i32), i16>, Failed> {
        let mut topics: BTreeMap<&str, Vec<(i32, Vec<u8>)>> = BTreeMap::new();
        for ((topic, partition), records) in shares {
            let batch = records::batch(records);
            topics.entry(topic).or_default().push((*partition, batch));
        }
        let mut request = Writer::default();
        // No transaction; all replicas in sync.
        request.i16(-1).i16(-1).i32(REPLICAS_TIME).count(topics.len());
        for (topic, partitions) in &topics {
            request.string(topic).count(partitions.len());
            for (partition, batch) in partitions {
                request.i32(*partition).bytes(batch);
            }
        }
        let results: usize = shares.keys().map(|(topic, _)| topic.len() + RESULT_BYTES).sum();
        let answer = self.call(PRODUCE, &request, RESPONSE_BYTES_MAX + results).await?;
        let mut errors = BTreeMap::new();
        let read = Reader(&answer).list(|answer| {
            let topic = topics.get_key_value(answer.string()?.as_str());
            let partitions = answer.list(|answer| {
                let (partition, error) = (answer.i32()?, answer.i16()?);
                let _offset_and_time = (answer.i64()?, answer.i64()?);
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
                    return Err(io::Error::other("the broker speaks TLS: `tls` has to be `true`"));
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
                        "the broker hung up at the first request, as brokers do that want TLS, or a user",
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
                return Err(io::Error::other("the broker answers something else"));
            }
            // As it comes: a broker that only names a length costs nothing.
            let mut answer = Vec::new();
            let left = length as u64 - 4;
            (&mut self.io).take(left).read_to_end(&mut answer).await?;
            if answer.len() as u64 != left {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            Ok(answer)
        };
        let outcome = exchange.await;
        outcome.map_err(|error| self.broken(&error))
    }

    fn broken(&self, error: &io::Error) -> Failed {
        Failed {
            fault: Fault::Broken,
            detail: format!("{}:{}: {error}", self.broker.host, self.broker.port),
        }
    }
}

type Metadata = (BTreeMap<i32, Broker>, BTreeMap<String, Topic>);

/// Keeps only the requested topics.
fn read_metadata(answer: &mut Reader<'_>, requested: &[&str]) -> io::Result<Metadata> {
    let (mut brokers, mut topics) = Metadata::default();
    let requested: BTreeSet<&str> = requested.iter().copied().collect();
    let _throttled = answer.i32()?;
    answer.list(|answer| {
        let (id, host, port) = (answer.i32()?, answer.string()?, answer.i32()?);
        let _rack = answer.string()?;
        let port = u16::try_from(port).map_err(io::Error::other)?;
        if brokers.len() >= CLUSTER_BROKERS_MAX {
            return Err(io::Error::other(format!(
                "the cluster has more than {CLUSTER_BROKERS_MAX} brokers"
            )));
        }
        if host.len() > HOST_BYTES_MAX {
            return Err(io::Error::other(format!(
                "the host of broker {id} has more than {HOST_BYTES_MAX} bytes"
            )));
        }
        brokers.insert(id, Broker { host, port });
        Ok(())
    })?;
    let _cluster_and_controller = (answer.string()?, answer.i32()?);
    answer.list(|answer| {
        let (error, name) = (answer.i16()?, answer.string()?);
        let _is_internal = answer.flag()?;
        let mut leaders = answer.list(|answer| {
            let (_error, partition, leader) = (answer.i16()?, answer.i32()?, answer.i32()?);
            let _replicas = (answer.list(Reader::i32)?, answer.list(Reader::i32)?);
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
