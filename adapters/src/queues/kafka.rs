//! `kafka`: appends events as records to a Kafka topic. This file has the settings, and turns events into records.

use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use bytes::Bytes;
use pushrail_model::time::Span;

use crate::adapter::{Adapter, DestinationClient, OutgoingEvent, SendFault, SendResult};
use crate::auth::{oauth, tokens};
use crate::envelope;
use crate::http::endpoint::check_dns_name;
use crate::http::preview::RequestPreview;
use crate::net::client_certificate::{self, alerts};
use crate::net::stream::TlsMode;
use crate::net::{OutboundNetwork, trust};
use crate::queues::CONTENT;
use crate::queues::kafka::compression::Compression;
use crate::queues::kafka::connection::BrokerAddress;
use crate::queues::kafka::login::{OAUTHBEARER, SaslLogin};
use crate::queues::kafka::metadata::MetadataCache;
use crate::queues::kafka::pool::BrokerPool;
use crate::queues::kafka::producer::{Producer, ProducerMessage};
use crate::queues::kafka::records::KafkaRecord;
use crate::rules::OTHER_CODE;
use crate::settings::InvalidField;
use crate::settings::selector::{self, FORMAT};
use crate::settings::value_type::{TextFormat, ValueType};
use crate::settings::values::ValidatedConfig;
use crate::settings::{batch, template};
use crate::spec::{AdapterSpec, BatchLimits, DestinationFamily, FieldRequirement, FieldSpec};
use crate::timeout;
use crate::trace_forwarding::{self, TraceForwarding};

mod compression;
mod connection;
mod login;
mod metadata;
mod pool;
mod producer;
mod records;
mod rules;
mod scram;
#[cfg(test)]
mod tests;
mod versions;
mod wire;

const PORT: u16 = 9092;
/// By default a broker accepts about 1 MiB for each partition in a request.
const BATCH: BatchLimits = BatchLimits {
    events_max: 500,
    bytes_max: 768 * 1024,
    wait: Duration::from_millis(50),
    by_type: false,
    keeps_order: true,
};
/// The maximum number of entries in the `brokers` setting.
const BROKERS_MAX: usize = 20;

/// The destination type.
pub struct Kafka;

const BROKERS: TextFormat = TextFormat {
    description: "1 to 20 comma-separated brokers, such as `kafka-1.example.com:9092,kafka-2.example.com:9092`",
    check: |text| parse_brokers(text).map(drop),
};

const KEY: TextFormat = TextFormat {
    description: FORMAT.description,
    check: |text| match text {
        "" => Ok(()),
        text => (FORMAT.check)(text),
    },
};

static SPEC: AdapterSpec = AdapterSpec {
    kind: "kafka",
    family: DestinationFamily::Queues,
    summary: "Writes events as records to a Kafka topic.",
    settings: &[
        FieldSpec {
            name: "brokers",
            form: ValueType::Text(BROKERS),
            presence: FieldRequirement::Required,
            docs: "The bootstrap brokers, from which Pushrail discovers the rest of the Kafka cluster. Every broker \
                 of that cluster must be reachable at its advertised address.",
            example: "kafka-1.example.com:9093,kafka-2.example.com:9093",
        },
        FieldSpec {
            name: "topic",
            form: template::NAME,
            presence: FieldRequirement::Required,
            docs: "The topic to write to. It must already exist.",
            example: "shop.{type}",
        },
        FieldSpec {
            name: "key",
            form: ValueType::Text(KEY),
            presence: FieldRequirement::Default(""),
            docs: "The event attribute or payload field to use as the record's key, which selects the partition. If \
                 this is not set, or an event lacks the field, Pushrail uses the event's ordering key, or the \
                 event's id if it has no ordering key.",
            example: "payload.customer.id",
        },
        FieldSpec {
            name: "tls",
            form: ValueType::Flag,
            presence: FieldRequirement::Default("true"),
            docs: "Whether connections are encrypted (`SSL` and `SASL_SSL` in Kafka's terms).",
            example: "false",
        },
        FieldSpec {
            name: "sasl",
            form: ValueType::Choice(&["plain", "scram-sha-256", "scram-sha-512", OAUTHBEARER]),
            presence: FieldRequirement::Default("plain"),
            docs: "The SASL mechanism for the login. `oauthbearer` signs in with an OAuth access token from \
                 `token_url`. The other mechanisms apply only if the credential sets `user`.",
            example: OAUTHBEARER,
        },
        FieldSpec {
            docs: "The token endpoint for the OAuth 2.0 client credentials grant. Required if `sasl` is `oauthbearer`.",
            ..oauth::TOKEN_URL
        },
        oauth::SCOPE,
        oauth::AUDIENCE,
        oauth::TOKEN_PARAMETERS,
        login::EXTENSIONS,
        compression::FIELD,
        CONTENT,
        trace_forwarding::FIELD,
        trust::CA_CERTIFICATE,
        batch::field_spec(r#"{"events":"500","bytes":"768KiB","wait":"50ms"}"#),
        timeout::FIELD,
    ],
    neutral_settings: &[
        "topic",
        "key",
        "scope",
        "audience",
        "token_parameters",
        "sasl_extensions",
        "compression",
        "content",
        "forward_trace_context",
        "batch",
    ],
    credential: &[
        FieldSpec {
            name: "user",
            form: ValueType::Text(ValueType::FREE_TEXT),
            presence: FieldRequirement::Default(""),
            docs: "The user name, or the API key of a managed service. It needs the `Write` and `Describe` \
                 permissions on the topic.",
            example: "pushrail",
        },
        FieldSpec {
            name: "password",
            form: ValueType::Secret(ValueType::FREE_TEXT),
            presence: FieldRequirement::Default(""),
            docs: "The user's password, or the API key's secret.",
            example: "correct horse",
        },
        oauth::CLIENT_ID,
        oauth::CLIENT_SECRET,
        client_certificate::CERTIFICATE,
        client_certificate::KEY,
    ],
    batch: BATCH,
    rate: 0,
    deduplication: "the header `event-id` is the event's id, which is the same in all attempts and replays",
    own_rules: &[alerts::RULES, tokens::RULES, rules::RULES, OTHER_CODE],
};

/// Parses the setting `brokers`.
fn parse_brokers(text: &str) -> Result<Vec<BrokerAddress>, String> {
    // Reject text that might contain a user name or password first, because the errors below quote the input.
    if text.contains(['@', '=']) {
        return Err(
            "must be hosts and ports only; put the user name and password in the credential".to_owned(),
        );
    }
    let brokers = text.split(',').map(str::trim).filter(|broker| !broker.is_empty());
    let brokers = brokers.map(|broker| {
        let (host, port) = match broker.rsplit_once(':') {
            Some((host, port)) if !host.ends_with(':') => {
                let port = port.parse().ok().filter(|port| *port != 0);
                (
                    host,
                    port.ok_or_else(|| format!("`{broker}` must have a port from 1 to 65535"))?,
                )
            }
            Some(_) | None => (broker, PORT),
        };
        let is_address = host.trim_matches(['[', ']']).parse::<std::net::IpAddr>().is_ok();
        if !is_address {
            check_dns_name(host).map_err(|reason| format!("`{host}`: {reason}"))?;
        }
        Ok(BrokerAddress {
            host: host.to_owned(),
            port,
        })
    });
    let brokers = brokers.collect::<Result<Vec<_>, String>>()?;
    if (1..=BROKERS_MAX).contains(&brokers.len()) {
        Ok(brokers)
    } else {
        Err(format!(
            "must be 1 to {BROKERS_MAX} brokers, such as host:9092,host:9092"
        ))
    }
}

impl Adapter for Kafka {
    fn spec(&self) -> &'static AdapterSpec {
        &SPEC
    }

    fn format_3_fields(&self) -> &'static [&'static str] {
        &[
            "settings.token_url",
            "settings.scope",
            "settings.audience",
            "settings.token_parameters",
            "settings.sasl_extensions",
            "settings.compression",
            "credential.client_id",
            "credential.client_secret",
        ]
    }

    fn open(
        &self,
        config: &ValidatedConfig,
        net: &OutboundNetwork,
    ) -> Result<Arc<dyn DestinationClient>, Vec<InvalidField>> {
        let is_encrypted = config.settings.flag("tls");
        client_certificate::require_tls(&config.credential, is_encrypted, "set `tls` to true")
            .map_err(|invalid| vec![invalid])?;
        let settings = &config.settings;
        let brokers = parse_brokers(settings.text("brokers"));
        let topic = settings.text("topic");
        let key = settings.text("key");
        let pool = BrokerPool {
            tls: if settings.flag("tls") {
                TlsMode::Verified
            } else {
                TlsMode::Off
            },
            login: SaslLogin::from_config(config, net)?,
            compression: Compression::from_name(settings.text(compression::FIELD.name)),
            streams: net.stream_connector(),
            idle: Arc::default(),
        };
        let metadata = MetadataCache::new(
            brokers.map_err(|reason| vec![InvalidField::new("settings.brokers", reason)])?,
        );
        Ok(Arc::new(KafkaClient {
            producer: Producer { pool, metadata },
            topic: topic.to_owned(),
            key: key.to_owned(),
            is_enveloped: settings.text("content") == "envelope",
            forwarding: TraceForwarding::from_settings(settings),
            batch: BatchLimits {
                // Order is kept only with the default key and one topic for all event types. Otherwise, events with the
                // same ordering key can go to different partitions, which fail independently.
                keeps_order: key.is_empty() && !topic.contains("{type}"),
                ..batch::limits_from_settings(settings, BATCH)
            },
        }))
    }
}

/// A configured destination.
struct KafkaClient {
    producer: Producer,
    topic: String,
    key: String,
    is_enveloped: bool,
    forwarding: TraceForwarding,
    batch: BatchLimits,
}

impl KafkaClient {
    fn build_record(&self, dispatch: &OutgoingEvent<'_>) -> Result<KafkaRecord, SendFault> {
        let (value, content_type) = if self.is_enveloped {
            (Bytes::from(envelope::to_json(dispatch)?), "application/json")
        } else {
            (dispatch.body.clone(), dispatch.content_type)
        };
        let key = selector::select_value(dispatch, &self.key).unwrap_or_else(|| {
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
        let trace = self.forwarding.message_trace_attributes(dispatch.details);
        let trace = trace.into_iter().map(|(name, value)| (name.to_owned(), value));
        let headers = own.into_iter().chain(others);
        Ok(KafkaRecord {
            time: envelope::to_datetime(dispatch.occurred_at())?.as_millisecond(),
            key,
            value,
            headers: headers
                .map(|(name, value)| (name.to_owned(), value.to_owned()))
                .chain(trace)
                .collect(),
        })
    }

    fn build_messages(&self, batch: &[OutgoingEvent<'_>]) -> Result<Vec<ProducerMessage>, SendFault> {
        let messages = batch.iter().enumerate().map(|(index, dispatch)| {
            Ok(ProducerMessage {
                index,
                topic: template::expand(&self.topic, dispatch),
                record: self.build_record(dispatch)?,
            })
        });
        messages.collect()
    }
}

#[async_trait]
impl DestinationClient for KafkaClient {
    fn batch_limits(&self) -> BatchLimits {
        self.batch
    }

    async fn send(&self, batch: &[OutgoingEvent<'_>]) -> SendResult {
        let started_at = Instant::now();
        let reply = match self.build_messages(batch) {
            Ok(messages) => self.producer.send(&messages).await,
            Err(fault) => SendResult::from_fault(fault, "the event cannot be encoded as a Kafka record"),
        };
        SendResult {
            duration: Span::from_duration(started_at.elapsed()),
            ..reply
        }
    }

    fn preview_request(&self, batch: &[OutgoingEvent<'_>]) -> Option<RequestPreview> {
        let message = self.build_messages(batch).ok()?.into_iter().next()?;
        let brokers = self
            .producer
            .metadata
            .bootstrap
            .iter()
            .map(BrokerAddress::to_string);
        let mut headers = vec![
            ("topic".to_owned(), message.topic),
            ("key".to_owned(), message.record.key),
        ];
        headers.extend(message.record.headers);
        Some(RequestPreview {
            method: "Produce".to_owned(),
            url: brokers.collect::<Vec<_>>().join(","),
            headers,
            body: message.record.value,
        })
    }

    async fn probe(&self) -> SendResult {
        self.producer.send(&[]).await
    }
}
