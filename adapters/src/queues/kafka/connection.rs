//! One connection to a broker, with its requests: API versions, SASL, metadata and produce.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use std::{fmt, io};

use http::HeaderValue;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::Instant;

use crate::adapter::SendFault;
use crate::net::SendError;
use crate::net::idle::ConnectionExpiry;
use crate::net::stream::AsyncStream;
use crate::queues::kafka::compression::Compression;
use crate::queues::kafka::rules;
use crate::queues::kafka::versions::{
    API_VERSIONS, KafkaApi, METADATA, PRODUCE, SASL_AUTHENTICATE, SASL_HANDSHAKE, SupportedVersions,
};
use crate::queues::kafka::wire::{RequestWriter, ResponseReader};

/// The maximum size of a metadata response, which is enough for 100,000 partitions with three replicas.
const METADATA_BYTES_MAX: usize = 5 * 1024 * 1024;
/// The maximum size of a response other than metadata. For a produce response, the limit is raised by the size of the
/// per-partition results.
const RESPONSE_BYTES_MAX: usize = 16 * 1024;
/// The size of a partition's result in a produce response, apart from the topic's name.
const RESULT_BYTES: usize = 36;
/// The maximum number of brokers in a metadata response, which is cached in memory. The largest clusters have a few
/// hundred brokers.
const CLUSTER_BROKERS_MAX: usize = 2000;
/// The maximum length of a broker's host name, as in DNS.
const HOST_BYTES_MAX: usize = 255;
/// How long a broker waits for its replicas, in milliseconds.
const REPLICA_TIMEOUT_MS: i32 = 10_000;
/// A connection is used for this fraction of its SASL session's lifetime, so that its last request arrives in time.
const SESSION_USABLE_FRACTION: f64 = 0.85;

/// The first two bytes of a TLS alert, which a TLS listener sends in response to plain text.
const TLS_ALERT: i32 = 0x1503;

/// A broker's address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct BrokerAddress {
    pub(super) host: String,
    pub(super) port: u16,
}

impl fmt::Display for BrokerAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}

/// A topic's metadata.
#[derive(Clone, Debug, Default)]
pub(super) struct TopicMetadata {
    /// The error code, or zero.
    pub(super) error: i16,
    /// The partitions in ascending order, each with its leader.
    pub(super) leaders: Vec<(i32, i32)>,
}

/// An open connection.
pub(super) struct BrokerConnection {
    pub(super) expiry: ConnectionExpiry,
    pub(super) broker: BrokerAddress,
    io: Box<dyn AsyncStream>,
    count: i32,
    versions: SupportedVersions,
    /// When to stop using the connection, if the broker limits the lifetime of its SASL session.
    usable_until: Option<Instant>,
    /// The access token that the connection signed in with, if any.
    pub(super) bearer: Option<HeaderValue>,
}

impl BrokerConnection {
    /// Wraps a new stream. The first call must be [`Self::negotiate_versions`].
    pub(super) fn new(broker: BrokerAddress, io: Box<dyn AsyncStream>) -> Self {
        Self {
            expiry: ConnectionExpiry::from_now(),
            broker,
            io,
            count: 0,
            versions: SupportedVersions::default(),
            usable_until: None,
            bearer: None,
        }
    }

    /// Returns whether the SASL session is about to expire, after which the broker would close the connection.
    pub(super) fn is_sasl_session_expiring(&self) -> bool {
        self.usable_until.is_some_and(|until| Instant::now() >= until)
    }

    /// Requests the broker's API versions, and checks that it accepts records with this compression.
    pub(super) async fn negotiate_versions(&mut self, compression: Compression) -> Result<(), SendError> {
        let (_, response) = self
            .call(&API_VERSIONS, &RequestWriter::default(), RESPONSE_BYTES_MAX)
            .await?;
        let (error, versions) = SupportedVersions::parse_response(&mut ResponseReader(&response))
            .map_err(|error| self.connection_error(&error))?;
        if error != 0 {
            return Err(SendError {
                fault: SendFault::Code(rules::error_name(error)),
                detail: format!("{} did not report its API versions", self.broker),
            });
        }
        self.versions = versions;
        self.versions
            .check_compression_support(compression)
            .map_err(|reason| self.unsupported_version_error(&reason))
    }

    /// Selects the SASL mechanism.
    pub(super) async fn sasl_handshake(&mut self, mechanism: &str) -> Result<(), SendError> {
        let mut request = RequestWriter::default();
        request.put_string(mechanism);
        let (_, response) = self.call(&SASL_HANDSHAKE, &request, RESPONSE_BYTES_MAX).await?;
        let mut response = ResponseReader(&response);
        let error = response
            .read_i16()
            .map_err(|error| self.connection_error(&error))?;
        if error == 0 {
            return Ok(());
        }
        let offered = response
            .read_list(ResponseReader::read_string)
            .unwrap_or_default()
            .join(", ");
        Err(SendError {
            fault: SendFault::Code(rules::error_name(error)),
            detail: format!(
                "the broker does not support the SASL mechanism {mechanism}; it supports {offered}"
            ),
        })
    }

    /// Sends one SASL message, and returns the broker's.
    pub(super) async fn sasl_authenticate(&mut self, proof: &[u8]) -> Result<Vec<u8>, SendError> {
        let started_at = Instant::now();
        let mut request = RequestWriter::default();
        request.put_bytes(proof);
        let (version, response) = self
            .call(&SASL_AUTHENTICATE, &request, RESPONSE_BYTES_MAX)
            .await?;
        let read = |response: &mut ResponseReader<'_>| {
            let error = response.read_i16()?;
            let message = response.read_string()?;
            let bytes = response.read_bytes()?.to_vec();
            let lifetime_millis = if version >= 1 { response.read_i64()? } else { 0 };
            Ok::<_, io::Error>((error, message, bytes, lifetime_millis))
        };
        let (error, message, bytes, lifetime_millis) =
            read(&mut ResponseReader(&response)).map_err(|error| self.connection_error(&error))?;
        if error != 0 {
            return Err(SendError {
                fault: SendFault::Code(rules::error_name(error)),
                detail: format!("{}: {message}", self.broker.host),
            });
        }
        // Zero means that the session does not expire.
        if let Ok(millis @ 1..) = u64::try_from(lifetime_millis) {
            self.usable_until =
                started_at.checked_add(Duration::from_millis(millis).mul_f64(SESSION_USABLE_FRACTION));
        }
        Ok(bytes)
    }

    /// Returns the brokers, and the metadata of these topics.
    pub(super) async fn fetch_metadata(
        &mut self,
        topics: &[&str],
    ) -> Result<(BTreeMap<i32, BrokerAddress>, BTreeMap<String, TopicMetadata>), SendError> {
        let mut request = RequestWriter::default();
        request.put_count(topics.len());
        for topic in topics {
            request.put_string(topic);
        }
        // Do not create missing topics.
        request.put_i8(0);
        let (version, response) = self.call(&METADATA, &request, METADATA_BYTES_MAX).await?;
        read_metadata(&mut ResponseReader(&response), version, topics)
            .map_err(|error| self.connection_error(&error))
    }

    /// Appends a record batch to each partition, and returns the error code of each partition.
    pub(super) async fn produce<'a>(
        &mut self,
        batches: &BTreeMap<(&'a str, i32), Vec<u8>>,
    ) -> Result<BTreeMap<(&'a str, i32), i16>, SendError> {
        let mut topics: BTreeMap<&str, Vec<(i32, &Vec<u8>)>> = BTreeMap::new();
        for ((topic, partition), batch) in batches {
            topics.entry(topic).or_default().push((*partition, batch));
        }
        let mut request = RequestWriter::default();
        // No transactional id, and `acks=all`.
        request
            .put_i16(-1)
            .put_i16(-1)
            .put_i32(REPLICA_TIMEOUT_MS)
            .put_count(topics.len());
        for (topic, partitions) in &topics {
            request.put_string(topic).put_count(partitions.len());
            for (partition, batch) in partitions {
                request.put_i32(*partition).put_bytes(batch);
            }
        }
        let results: usize = batches.keys().map(|(topic, _)| topic.len() + RESULT_BYTES).sum();
        let (version, response) = self
            .call(&PRODUCE, &request, RESPONSE_BYTES_MAX + results)
            .await?;
        let mut errors = BTreeMap::new();
        let read = ResponseReader(&response).read_list(|response| {
            let topic = topics.get_key_value(response.read_string()?.as_str());
            let partitions = response.read_list(|response| {
                let partition = response.read_i32()?;
                let error = response.read_i16()?;
                let _offset_and_time = (response.read_i64()?, response.read_i64()?);
                if version >= 5 {
                    let _log_start_offset = response.read_i64()?;
                }
                if let Some((topic, _)) = topic {
                    errors.entry((*topic, partition)).or_insert(error);
                }
                Ok(())
            });
            partitions.map(drop)
        });
        read.map_err(|error| self.connection_error(&error))?;
        Ok(errors)
    }

    /// Sends a request in the highest version that both sides support, and returns that version and the response. The
    /// body of each request is the same in all of its versions.
    async fn call(
        &mut self,
        api: &KafkaApi,
        body: &RequestWriter,
        bytes_max: usize,
    ) -> Result<(i16, Vec<u8>), SendError> {
        let version = self
            .versions
            .highest_common_version(api)
            .map_err(|reason| self.unsupported_version_error(&reason))?;
        self.count = self.count.wrapping_add(1);
        let mut head = RequestWriter::default();
        head.put_i16(api.key)
            .put_i16(version)
            .put_i32(self.count)
            .put_string("pushrail");
        let mut request = RequestWriter::default();
        request
            .put_count(head.0.len() + body.0.len())
            .put_raw(&head.0)
            .put_raw(&body.0);
        let closed_because = match self.count {
            1 => Some("the first request; it may require TLS"),
            // A broker reports its API versions even to a client that has not signed in.
            2 if api.key != SASL_HANDSHAKE.key => Some("a request without a login; it may require one"),
            _ => None,
        };
        let exchange = async {
            self.io.write_all(&request.0).await?;
            self.io.flush().await?;
            let length = match self.io.read_i32().await {
                Ok(length) if length >> 16 == TLS_ALERT => {
                    return Err(io::Error::other("the broker requires TLS; set `tls` to `true`"));
                }
                Ok(length) => usize::try_from(length).unwrap_or(usize::MAX),
                Err(error) => {
                    let is_closed = matches!(
                        error.kind(),
                        io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset
                    );
                    return Err(match closed_because.filter(|_| is_closed) {
                        Some(reason) => {
                            io::Error::other(format!("the broker closed the connection after {reason}"))
                        }
                        None => error,
                    });
                }
            };
            if !(4..=bytes_max).contains(&length) {
                return Err(io::Error::other(format!(
                    "the server may not be a Kafka broker: its response has {length} bytes, and the limit \
                     is {bytes_max}"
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
            Ok((version, response))
        };
        let outcome = exchange.await;
        outcome.map_err(|error| self.connection_error(&error))
    }

    fn unsupported_version_error(&self, reason: &str) -> SendError {
        SendError {
            fault: SendFault::Code(rules::error_name(rules::UNSUPPORTED_VERSION)),
            detail: format!("{}: {reason}", self.broker),
        }
    }

    fn connection_error(&self, error: &io::Error) -> SendError {
        SendError {
            fault: SendFault::Broken,
            detail: format!("{}: {error}", self.broker),
        }
    }
}

type MetadataResponse = (BTreeMap<i32, BrokerAddress>, BTreeMap<String, TopicMetadata>);

/// Parses a metadata response, and keeps only the requested topics.
fn read_metadata(
    response: &mut ResponseReader<'_>,
    version: i16,
    requested: &[&str],
) -> io::Result<MetadataResponse> {
    let (mut brokers, mut topics) = MetadataResponse::default();
    let requested: BTreeSet<&str> = requested.iter().copied().collect();
    let _throttled = response.read_i32()?;
    response.read_list(|response| {
        let id = response.read_i32()?;
        let host = response.read_string()?;
        let port = response.read_i32()?;
        let _rack = response.read_string()?;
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
        brokers.insert(id, BrokerAddress { host, port });
        Ok(())
    })?;
    let _cluster_and_controller = (response.read_string()?, response.read_i32()?);
    response.read_list(|response| {
        let error = response.read_i16()?;
        let name = response.read_string()?;
        let _is_internal = response.read_bool()?;
        let mut leaders = response.read_list(|response| {
            let _error = response.read_i16()?;
            let partition = response.read_i32()?;
            let leader = response.read_i32()?;
            if version >= 7 {
                let _leader_epoch = response.read_i32()?;
            }
            let _replicas = (
                response.read_list(ResponseReader::read_i32)?,
                response.read_list(ResponseReader::read_i32)?,
            );
            if version >= 5 {
                let _offline_replicas = response.read_list(ResponseReader::read_i32)?;
            }
            Ok((partition, leader))
        })?;
        if requested.contains(name.as_str()) {
            leaders.sort_unstable();
            topics.insert(name, TopicMetadata { error, leaders });
        }
        Ok(())
    })?;
    Ok((brokers, topics))
}

#[cfg(test)]
mod fuzz;
