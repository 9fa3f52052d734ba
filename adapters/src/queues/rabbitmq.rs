//! `rabbitmq`: publishes events to a RabbitMQ exchange, and waits for the confirmation of each message.

use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use futures::future::join_all;
use lapin::options::{BasicPublishOptions, ExchangeDeclareOptions};
use lapin::types::{AMQPValue, FieldTable, ShortString};
use lapin::uri::{AMQPUserInfo, SASLMechanism};
use lapin::{BasicProperties, Channel, Confirmation, Error, ErrorKind, ExchangeKind};
use pushrail_model::outcome::Observed;
use pushrail_model::time::Span;
use tokio::time::{timeout, timeout_at};
use url::Url;

use crate::adapter::{Adapter, DestinationClient, OutgoingEvent, SendFault, SendResult};
use crate::drivers::BLOCKED;
use crate::envelope;
use crate::http::preview::RequestPreview;
use crate::net::client_certificate::{self, alerts};
use crate::net::idle::IdleConnectionPool;
use crate::net::relay::calls::RelayClient;
use crate::net::stream::{StreamConnector, TlsMode};
use crate::net::trust;
use crate::net::{OutboundNetwork, SendError};
use crate::queues::rabbitmq::connection::{AmqpConnection, ResourceAlarmTracker};
use crate::queues::servers::FailoverServers;
use crate::queues::{CONTENT, RESERVED_PREFIX};
use crate::settings::InvalidField;
use crate::settings::value_type::ValueType;
use crate::settings::values::ValidatedConfig;
use crate::settings::{batch, template};
use crate::spec::{AdapterSpec, BatchLimits, DestinationFamily, FieldRequirement, FieldSpec};
use crate::timeout;
use crate::trace_forwarding::{self, TraceForwarding};

mod connection;
mod responses;

const PORT: u16 = 5672;
const TLS_PORT: u16 = 5671;
const BATCH: BatchLimits = BatchLimits {
    events_max: 200,
    bytes_max: 2 * 1024 * 1024,
    wait: Duration::ZERO,
    by_type: false,
    // The server continues to store later messages after it returns or rejects one, so a batch does not keep its order.
    keeps_order: false,
};
/// The header names that an event's attribute cannot use unchanged. RabbitMQ reads `CC` and `BCC` as lists of routing
/// keys, and Pushrail sets `tenant` itself.
const RESERVED_HEADERS: [&str; 3] = ["CC", "BCC", "tenant"];

/// The destination type.
pub struct RabbitMq;

static SPEC: AdapterSpec = AdapterSpec {
    kind: "rabbitmq",
    family: DestinationFamily::Queues,
    summary: "Publishes events as messages to a RabbitMQ exchange.",
    settings: &[
        FieldSpec {
            name: "url",
            form: ValueType::Servers {
                schemes: &["amqps", "amqp"],
                port: TLS_PORT,
            },
            presence: FieldRequirement::Required,
            docs: "The server's URL, with the virtual host as its path; write `%2f` for the default virtual host, \
                 `/`. `amqps` encrypts the connection, and `amqp` does not. If you list several servers of one \
                 cluster, put the virtual host after the last one.",
            example: "amqps://rabbit-1.example.com,rabbit-2.example.com/shop",
        },
        FieldSpec {
            name: "exchange",
            form: ValueType::Text(ValueType::FREE_TEXT),
            presence: FieldRequirement::Default(""),
            docs: "The exchange to publish to. It must already exist. If this is empty, messages go to the queue \
                 whose name is in `routing_key`.",
            example: "events",
        },
        FieldSpec {
            name: "routing_key",
            form: template::FORM,
            presence: FieldRequirement::Default("{type}"),
            docs: "The routing key of the messages.",
            example: "shop.{type}",
        },
        FieldSpec {
            name: "mandatory",
            form: ValueType::Flag,
            presence: FieldRequirement::Default("true"),
            docs: "Whether a message must be routed to a queue to count as delivered. Set this to `false` for an \
                 exchange that delays messages, because such an exchange does not route them to a queue right away.",
            example: "false",
        },
        CONTENT,
        trace_forwarding::FIELD,
        trust::CA_CERTIFICATE,
        batch::field_spec(r#"{"events":"200","bytes":"2MiB","wait":"0s"}"#),
        timeout::FIELD,
    ],
    neutral_settings: &[
        "exchange",
        "routing_key",
        "mandatory",
        "content",
        "forward_trace_context",
        "batch",
    ],
    credential: &[
        FieldSpec {
            name: "user",
            form: ValueType::Text(ValueType::FREE_TEXT),
            presence: FieldRequirement::Default("guest"),
            docs: "The user's name. The user needs write permission for the exchange.",
            example: "pushrail",
        },
        FieldSpec {
            name: "password",
            form: ValueType::Secret(ValueType::FREE_TEXT),
            presence: FieldRequirement::Default("guest"),
            docs: "The user's password. If you omit it and set `client_certificate`, the certificate is the login \
                 (the mechanism `EXTERNAL`).",
            example: "correct horse",
        },
        client_certificate::CERTIFICATE,
        client_certificate::KEY,
    ],
    batch: BATCH,
    rate: 0,
    deduplication: "the message property `message_id` is the event's id, which is the same in all attempts and replays",
    own_rules: &[
        alerts::RULES,
        responses::RULES,
        crate::rules::OTHER_CODE,
        crate::rules::DRIVER,
    ],
};

impl Adapter for RabbitMq {
    fn spec(&self) -> &'static AdapterSpec {
        &SPEC
    }

    fn format_3_fields(&self) -> &'static [&'static str] {
        &["settings.mandatory"]
    }

    fn open(
        &self,
        config: &ValidatedConfig,
        net: &OutboundNetwork,
    ) -> Result<Arc<dyn DestinationClient>, Vec<InvalidField>> {
        let is_encrypted = config
            .settings
            .servers("url")
            .iter()
            .all(|url| url.scheme() == "amqps");
        client_certificate::require_tls(&config.credential, is_encrypted, "`url` must begin with amqps://")
            .map_err(|invalid| vec![invalid])?;
        let settings = &config.settings;
        // Take the virtual host from the first URL, because the URLs differ only in host and port.
        let servers = settings.servers("url");
        let url = servers.first();
        let url = url.ok_or_else(|| vec![InvalidField::new("settings.url", "required")])?;
        let path = percent_encoding::percent_decode_str(url.path().trim_start_matches('/'));
        let vhost = path.decode_utf8_lossy().into_owned();
        let exchange = ShortString::try_new(settings.text("exchange"));
        Ok(Arc::new(ExchangePublisher {
            servers: FailoverServers::new(servers),
            vhost: if vhost.is_empty() { "/".to_owned() } else { vhost },
            login: AMQPUserInfo {
                username: config.credential.text("user").to_owned(),
                password: config.credential.text("password").to_owned(),
            },
            mechanism: if client_certificate::is_configured(&config.credential)
                && !config.credential.is_explicitly_set("password")
            {
                SASLMechanism::External
            } else {
                SASLMechanism::Plain
            },
            streams: net.stream_connector(),
            relay: net.driver_relay_client(),
            name: exchange.map_err(|_| {
                vec![InvalidField::new(
                    "settings.exchange",
                    "must have at most 255 bytes",
                )]
            })?,
            routing_key: settings.text("routing_key").to_owned(),
            is_mandatory: settings.flag("mandatory"),
            is_enveloped: settings.text("content") == "envelope",
            forwarding: TraceForwarding::from_settings(settings),
            batch: batch::limits_from_settings(settings, BATCH),
            idle: Arc::default(),
            alarm: ResourceAlarmTracker::default(),
        }))
    }
}

/// A configured destination.
struct ExchangePublisher {
    servers: FailoverServers,
    vhost: String,
    login: AMQPUserInfo,
    mechanism: SASLMechanism,
    streams: StreamConnector,
    relay: RelayClient,
    name: ShortString,
    routing_key: String,
    is_mandatory: bool,
    is_enveloped: bool,
    forwarding: TraceForwarding,
    batch: BatchLimits,
    /// The idle connections, each with the index of its server.
    idle: Arc<IdleConnectionPool<(usize, AmqpConnection)>>,
    alarm: ResourceAlarmTracker,
}

struct AmqpMessage {
    id: ShortString,
    routing_key: ShortString,
    properties: BasicProperties,
    body: Vec<u8>,
}

impl ExchangePublisher {
    fn build_message(&self, dispatch: &OutgoingEvent<'_>) -> Result<AmqpMessage, SendFault> {
        let short = |text: &str| ShortString::try_new(text).map_err(|_| SendFault::Unsendable);
        let mut headers = FieldTable::default();
        for (name, value) in &dispatch.details.attributes {
            let prefix = if RESERVED_HEADERS.contains(&name.as_str()) {
                RESERVED_PREFIX
            } else {
                ""
            };
            headers.insert(
                short(&format!("{prefix}{name}"))?,
                AMQPValue::LongString(value.clone().into()),
            );
        }
        for (name, value) in self.forwarding.message_trace_attributes(dispatch.details) {
            headers.insert(short(name)?, AMQPValue::LongString(value.into()));
        }
        headers.insert(
            "tenant".into(),
            AMQPValue::LongString(dispatch.tenant.to_owned().into()),
        );
        let (body, content_type) = if self.is_enveloped {
            (envelope::to_json(dispatch)?, "application/json")
        } else {
            (dispatch.body.to_vec(), dispatch.content_type)
        };
        let id = short(&dispatch.event_id)?;
        let properties = BasicProperties::default()
            .with_message_id(id.clone())
            .with_type(short(dispatch.event_type)?)
            .with_content_type(short(content_type)?)
            .with_timestamp(dispatch.occurred_at().0 / 1_000_000)
            .with_app_id("pushrail".into())
            .with_headers(headers)
            // Delivery mode 2 is persistent, so the message survives a restart of the server.
            .with_delivery_mode(2);
        Ok(AmqpMessage {
            id,
            routing_key: short(&template::expand(&self.routing_key, dispatch))?,
            properties,
            body,
        })
    }

    async fn publish_batch(&self, messages: &[AmqpMessage]) -> Result<SendResult, SendError> {
        let limit = self.streams.total_timeout;
        let until = tokio::time::Instant::now() + limit;
        let blocked = || SendError {
            fault: SendFault::Code(BLOCKED.to_owned()),
            detail: "the server blocks publishers because of a memory or disk alarm".to_owned(),
        };
        // Wait at most half of the time limit for a resource alarm to clear. The other half is for publishing, so that
        // the attempt does not time out while a message is in flight.
        let idle = timeout(limit / 2, self.take_idle_once_unblocked()).await;
        let (server, connection) = match idle.map_err(|_| blocked())? {
            Some(idle) => idle,
            None => self.connect(until).await?,
        };
        let observed = Observed {
            remote: connection.remote.clone(),
            ..Observed::default()
        };
        let confirmed = timeout_at(until, self.publish_and_confirm(&connection.channel, messages)).await;
        let is_blocked = connection.is_blocked();
        if is_blocked {
            self.alarm.watch_blocked_connection(connection);
        } else if confirmed.is_ok() && connection.is_open() {
            self.idle.put(connection.expiry, (server, connection));
        }
        let Ok(confirmed) = confirmed else {
            if is_blocked {
                return Err(blocked());
            }
            self.servers.fail_over_from(server);
            return Err(SendError {
                fault: SendFault::Timeout,
                detail: format!("the server did not confirm the messages within {limit:?}"),
            });
        };
        let events = responses::parse_confirmations(messages, &confirmed);
        if events.iter().any(responses::is_server_specific_failure) {
            self.servers.fail_over_from(server);
        }
        let is_delivered = events.iter().all(|event| event.fault.is_none());
        Ok(SendResult {
            observed,
            events: if is_delivered { Vec::new() } else { events },
            ..SendResult::default()
        })
    }

    /// Waits until no memory or disk alarm of RabbitMQ blocks publishers, and then returns a usable idle connection, if
    /// any.
    async fn take_idle_once_unblocked(&self) -> Option<(usize, AmqpConnection)> {
        loop {
            self.alarm.wait_until_cleared().await;
            let (server, connection) = self.idle.take(|_| true)?;
            if connection.is_blocked() {
                self.alarm.watch_blocked_connection(connection);
            } else if connection.is_open() && self.servers.is_current_server(server) {
                return Some((server, connection));
            }
        }
    }

    async fn connect(&self, until: tokio::time::Instant) -> Result<(usize, AmqpConnection), SendError> {
        let open = |url, until| self.connect_to_server(url, until);
        self.servers.connect(until, open).await
    }

    async fn connect_to_server(
        &self,
        server: Url,
        until: tokio::time::Instant,
    ) -> Result<AmqpConnection, SendError> {
        let (tls, port) = match server.scheme() {
            "amqps" => (TlsMode::Verified, TLS_PORT),
            _ => (TlsMode::Off, PORT),
        };
        let host = server.host_str().unwrap_or_default();
        let port = server.port().unwrap_or(port);
        let endpoint = self.relay.open_forwarding_port(tls, host, port, until).await?;
        let opened = AmqpConnection::open(
            endpoint.address(),
            endpoint.remote,
            self.login.clone(),
            self.mechanism,
            self.vhost.clone(),
        );
        opened
            .await
            .map_err(|error| convert_driver_error(&format!("{host}:{port}"), &error))
    }

    /// Sends all messages, and then waits for the confirmation of each.
    async fn publish_and_confirm(
        &self,
        channel: &Channel,
        messages: &[AmqpMessage],
    ) -> Vec<Result<Confirmation, Error>> {
        let options = BasicPublishOptions {
            mandatory: self.is_mandatory,
            ..BasicPublishOptions::default()
        };
        let mut pending = Vec::with_capacity(messages.len());
        for message in messages {
            let key = message.routing_key.clone();
            let properties = message.properties.clone();
            let published = channel.basic_publish(self.name.clone(), key, options, &message.body, properties);
            pending.push(published.await);
        }
        join_all(pending.into_iter().map(|published| async { published?.await })).await
    }
}

/// Describes an error of this server.
fn convert_driver_error(server: &str, error: &Error) -> SendError {
    let fault = if let ErrorKind::ProtocolError(reason) = error.kind() {
        SendFault::Code(responses::error_code(reason))
    } else {
        SendFault::Broken
    };
    SendError {
        fault,
        detail: format!("{server}: {error}"),
    }
}

#[async_trait]
impl DestinationClient for ExchangePublisher {
    fn batch_limits(&self) -> BatchLimits {
        self.batch
    }

    async fn send(&self, batch: &[OutgoingEvent<'_>]) -> SendResult {
        let started_at = Instant::now();
        let messages = batch.iter().map(|dispatch| self.build_message(dispatch));
        let reply = match messages.collect::<Result<Vec<_>, _>>() {
            Ok(messages) => self
                .publish_batch(&messages)
                .await
                .unwrap_or_else(|SendError { fault, detail }| SendResult::from_fault(fault, &detail)),
            Err(fault) => SendResult::from_fault(
                fault,
                "the routing key, event type or content type exceeds 255 bytes, or the event's time is out of \
                 range",
            ),
        };
        SendResult {
            duration: Span::from_duration(started_at.elapsed()),
            ..reply
        }
    }

    fn preview_request(&self, batch: &[OutgoingEvent<'_>]) -> Option<RequestPreview> {
        let message = self.build_message(batch.first()?).ok()?;
        let headers = [
            ("exchange", self.name.to_string()),
            ("routing key", message.routing_key.to_string()),
            ("properties", format!("{:?}", message.properties)),
        ];
        Some(RequestPreview {
            method: "basic.publish".to_owned(),
            url: self.servers.display_url(),
            headers: headers.map(|(name, value)| (name.to_owned(), value)).into(),
            body: message.body.into(),
        })
    }

    async fn probe(&self) -> SendResult {
        let until = tokio::time::Instant::now() + self.streams.total_timeout;
        let connection = match self.connect(until).await {
            Ok((_, connection)) => connection,
            Err(SendError { fault, detail }) => return SendResult::from_fault(fault, &detail),
        };
        if self.name.as_str().is_empty() {
            return SendResult::default();
        }
        let options = ExchangeDeclareOptions {
            passive: true,
            ..ExchangeDeclareOptions::default()
        };
        let declared = connection.channel.exchange_declare(
            self.name.clone(),
            ExchangeKind::Direct,
            options,
            FieldTable::default(),
        );
        match timeout_at(until, declared).await {
            Ok(Ok(())) => SendResult::default(),
            Ok(Err(error)) => {
                let SendError { fault, detail } = convert_driver_error(&connection.remote, &error);
                SendResult::from_fault(fault, &detail)
            }
            Err(_) => SendResult::from_fault(
                SendFault::Timeout,
                "the server did not report in time whether the exchange exists",
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::registry;
    use crate::samples::{assert_golden, sample_event};

    #[test]
    fn message_matches_golden_file() {
        let spec = pushrail_model::destination::DestinationSpec {
            kind: "rabbitmq".to_owned(),
            settings: br#"{"url":"amqps://rabbit.example.com/shop","exchange":"events"}"#
                .to_vec()
                .into(),
            ..pushrail_model::destination::DestinationSpec::default()
        };
        let link = registry::open_destination_client(
            &spec,
            &OutboundNetwork::new(crate::net::NetConfig::default()).unwrap(),
        )
        .unwrap();

        let preview = link
            .preview_request(&[sample_event("evt_1", b"{\"a\": 1}")])
            .unwrap();

        let headers = preview
            .headers
            .iter()
            .map(|(name, value)| format!("{name}: {value}\n"));
        let body = String::from_utf8_lossy(&preview.body);
        let actual = format!(
            "{} {}\n{}\n{body}\n",
            preview.method,
            preview.url,
            headers.collect::<String>()
        );
        assert_golden("rabbitmq", &actual);
    }
}
