//! `rabbitmq`: events as messages of a RabbitMQ exchange, each confirmed.

use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use futures::future::join_all;
use lapin::options::{BasicPublishOptions, ConfirmSelectOptions, ExchangeDeclareOptions};
use lapin::types::{AMQPValue, FieldTable, ShortString};
use lapin::uri::{AMQPAuthority, AMQPQueryString, AMQPScheme, AMQPUri, AMQPUserInfo};
use lapin::{
    BasicProperties, Channel, Confirmation, Connection, ConnectionProperties, Error, ErrorKind, ExchangeKind,
};
use pushrail_model::outcome::Observed;
use pushrail_model::time::Span;
use tokio::time::timeout_at;
use url::Url;

use crate::adapter::{Adapter, Dispatch, Fault, Link, Reply};
use crate::envelope;
use crate::http::shown::ShownRequest;
use crate::net::idle::Idle;
use crate::net::relay::calls::RelayClient;
use crate::net::stream::{Streams, Tls};
use crate::net::trust;
use crate::net::{Failed, Net};
use crate::queues::{CONTENT, in_turn};
use crate::settings::Invalid;
use crate::settings::form::Form;
use crate::settings::values::Given;
use crate::settings::{batch, template};
use crate::spec::{Batch, Family, Field, Presence, Spec};

mod responses;

const PORT: u16 = 5672;
const TLS_PORT: u16 = 5671;
const BATCH: Batch = Batch {
    events_max: 200,
    bytes_max: 2 * 1024 * 1024,
    wait: Duration::ZERO,
    by_type: false,
    keeps_order: false,
};
/// Seconds between two signs of life.
const HEARTBEAT: u16 = 30;

/// The type.
pub struct RabbitMq;

static SPEC: Spec = Spec {
    kind: "rabbitmq",
    family: Family::Queues,
    summary: "Events as messages of a RabbitMQ exchange.",
    settings: &[
        Field {
            name: "url",
            form: Form::Servers {
                schemes: &["amqps", "amqp"],
                port: TLS_PORT,
            },
            presence: Presence::Required,
            docs: "Server and virtual host; `%2f` is the usual one. `amqps` is encrypted, `amqp` is not. Of several servers of one \
                   cluster, which are tried in their order, the virtual host stands after the last.",
            example: "amqps://rabbit-1.example.com,rabbit-2.example.com/shop",
        },
        Field {
            name: "exchange",
            form: Form::Text(Form::PHRASE),
            presence: Presence::Default(""),
            docs: "Where the messages go. It must be there. Left out, `routing_key` names a queue.",
            example: "events",
        },
        Field {
            name: "routing_key",
            form: template::FORM,
            presence: Presence::Default("{type}"),
            docs: "What queues are bound by.",
            example: "shop.{type}",
        },
        CONTENT,
        trust::CA_CERTIFICATE,
        batch::field(r#"{"events":"200","bytes":"2MiB","wait":"0s"}"#),
    ],
    neutral: &["exchange", "routing_key", "content", "batch"],
    credential: &[
        Field {
            name: "user",
            form: Form::Text(Form::PHRASE),
            presence: Presence::Default("guest"),
            docs: "Needs the permission to write to the exchange.",
            example: "pushrail",
        },
        Field {
            name: "password",
            form: Form::Secret(Form::PHRASE),
            presence: Presence::Default("guest"),
            docs: "The user's password.",
            example: "correct horse",
        },
    ],
    batch: BATCH,
    rate: 0,
    repeat: "`message_id` is the event's id, the same over all attempts and replays",
    own_rules: &[responses::RULES, crate::rules::DRIVER],
};

impl Adapter for RabbitMq {
    fn spec(&self) -> &'static Spec {
        &SPEC
    }

    fn open(&self, given: &Given, net: &Net) -> Result<Arc<dyn Link>, Vec<Invalid>> {
        let settings = &given.settings;
        // All but the host is the same of all.
        let servers = settings.servers("url");
        let url = servers.first();
        let url = url.ok_or_else(|| vec![Invalid::new("settings.url", "required")])?;
        let path = percent_encoding::percent_decode_str(url.path().trim_start_matches('/'));
        let vhost = path.decode_utf8_lossy().into_owned();
        let exchange = ShortString::try_new(settings.text("exchange"));
        Ok(Arc::new(Exchange {
            servers: servers.to_vec(),
            vhost: if vhost.is_empty() { "/".to_owned() } else { vhost },
            user: given.credential.text("user").to_owned(),
            password: given.credential.text("password").to_owned(),
            streams: net.streams(),
            relay: net.relay(),
            name: exchange
                .map_err(|_| vec![Invalid::new("settings.exchange", "must have at most 255 bytes")])?,
            routing_key: settings.text("routing_key").to_owned(),
            is_enveloped: settings.text("content") == "envelope",
            batch: batch::of(settings, BATCH),
            idle: Arc::default(),
        }))
    }
}

/// An exchange, configured.
struct Exchange {
    servers: Vec<Url>,
    vhost: String,
    user: String,
    password: String,
    streams: Streams,
    relay: RelayClient,
    name: ShortString,
    routing_key: String,
    is_enveloped: bool,
    batch: Batch,
    idle: Arc<Idle<Kept>>,
}

struct Kept {
    channel: Channel,
    /// Ends with this.
    connection: Connection,
    remote: String,
}

struct Message {
    id: ShortString,
    routing_key: ShortString,
    properties: BasicProperties,
    body: Vec<u8>,
}

impl Exchange {
    fn message(&self, dispatch: &Dispatch<'_>) -> Result<Message, Fault> {
        let short = |text: &str| ShortString::try_new(text).map_err(|_| Fault::Unsendable);
        let mut headers = FieldTable::default();
        for (name, value) in &dispatch.details.attributes {
            headers.insert(short(name)?, AMQPValue::LongString(value.clone().into()));
        }
        // Order: last, so that no publisher's attribute stands in its place.
        headers.insert(
            "tenant".into(),
            AMQPValue::LongString(dispatch.tenant.to_owned().into()),
        );
        let (body, content_type) = match self.is_enveloped {
            true => (envelope::json(dispatch)?, "application/json"),
            false => (dispatch.body.to_vec(), dispatch.content_type),
        };
        let id = short(&dispatch.event_id)?;
        let properties = BasicProperties::default()
            .with_message_id(id.clone())
            .with_type(short(dispatch.event_type)?)
            .with_content_type(short(content_type)?)
            .with_timestamp(dispatch.time().0 / 1_000_000)
            .with_app_id("pushrail".into())
            .with_headers(headers)
            // It outlives the server's restart.
            .with_delivery_mode(2);
        Ok(Message {
            id,
            routing_key: short(&template::fill(&self.routing_key, dispatch))?,
            properties,
            body,
        })
    }

    /// To the first server that lets us in; of several failures, the last one is told.
    async fn connect(&self, until: tokio::time::Instant) -> Result<Kept, Failed> {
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

    async fn connect_to(&self, server: &Url, until: tokio::time::Instant) -> Result<Kept, Failed> {
        let (tls, port) = match server.scheme() {
            "amqps" => (Tls::Verified, TLS_PORT),
            _ => (Tls::Off, PORT),
        };
        let host = server.host_str().unwrap_or_default();
        let port = server.port().unwrap_or(port);
        let endpoint = self.relay.connect(tls, host, port, until).await?;
        let (address, remote) = (endpoint.address(), endpoint.remote);
        let uri = AMQPUri {
            // The relay speaks TLS.
            scheme: AMQPScheme::AMQP,
            authority: AMQPAuthority {
                userinfo: AMQPUserInfo {
                    username: self.user.clone(),
                    password: self.password.clone(),
                },
                host: address.ip().to_string(),
                port: address.port(),
            },
            vhost: self.vhost.clone(),
            query: AMQPQueryString {
                heartbeat: Some(HEARTBEAT),
                ..AMQPQueryString::default()
            },
        };
        let connecting = async {
            let properties = ConnectionProperties::default().with_connection_name("pushrail".into());
            let connection = Connection::connect_uri(uri, properties).await?;
            let channel = connection.create_channel().await?;
            channel.confirm_select(ConfirmSelectOptions::default()).await?;
            Ok::<_, Error>((connection, channel))
        };
        match timeout_at(until, connecting).await {
            Ok(Ok((connection, channel))) => Ok(Kept {
                channel,
                connection,
                remote,
            }),
            Ok(Err(error)) => Err(failed(&format!("{host}:{port}"), &error)),
            Err(_) => Err(Failed {
                fault: Fault::ConnectTimeout,
                detail: format!("{host}:{port} did not let us in in time"),
            }),
        }
    }

    /// Sends all, and then waits for what the server says of each.
    async fn publish(&self, channel: &Channel, messages: &[Message]) -> Vec<Result<Confirmation, Error>> {
        let options = BasicPublishOptions {
            mandatory: true,
            ..BasicPublishOptions::default()
        };
        let mut under_way = Vec::with_capacity(messages.len());
        for message in messages {
            let (key, properties) = (message.routing_key.clone(), message.properties.clone());
            let published = channel.basic_publish(self.name.clone(), key, options, &message.body, properties);
            under_way.push(published.await);
        }
        join_all(under_way.into_iter().map(|published| async { published?.await })).await
    }

    async fn exchange(&self, messages: &[Message]) -> Reply {
        let until = tokio::time::Instant::now() + self.streams.total_timeout;
        let usable = |kept: &Kept| kept.channel.status().connected() && kept.connection.status().connected();
        let kept = match self.idle.take(usable) {
            Some(kept) => kept,
            None => match self.connect(until).await {
                Ok(kept) => kept,
                Err(Failed { fault, detail }) => return Reply::failed(fault, &detail),
            },
        };
        let observed = Observed {
            remote: kept.remote.clone(),
            ..Observed::default()
        };
        let Ok(confirmed) = timeout_at(until, self.publish(&kept.channel, messages)).await else {
            let fault = match kept.connection.status().blocked() {
                true => Fault::Code(responses::BLOCKED.to_owned()),
                false => Fault::Timeout,
            };
            let detail = format!("no answer within {:?}", self.streams.total_timeout);
            return Reply::failed(fault, &detail);
        };
        if usable(&kept) {
            self.idle.put(kept);
        }
        let events = responses::read(messages, &confirmed);
        let all_well = events.iter().all(|event| event.fault.is_none());
        Reply {
            observed,
            events: if all_well { Vec::new() } else { events },
            ..Reply::default()
        }
    }
}

/// What it means that the server at this place refused us.
fn failed(place: &str, error: &Error) -> Failed {
    let fault = if let ErrorKind::ProtocolError(said) = error.kind() {
        Fault::Code(responses::code(said))
    } else {
        Fault::Broken
    };
    Failed {
        fault,
        detail: format!("{place}: {error}"),
    }
}

#[async_trait]
impl Link for Exchange {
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
        let headers = [
            ("exchange", self.name.to_string()),
            ("routing key", message.routing_key.to_string()),
            ("properties", format!("{:?}", message.properties)),
        ];
        Some(ShownRequest {
            method: "basic.publish".to_owned(),
            url: self.servers.first().map(Url::to_string).unwrap_or_default(),
            headers: headers.map(|(name, value)| (name.to_owned(), value)).into(),
            body: message.body.into(),
        })
    }

    async fn probe(&self) -> Reply {
        let until = tokio::time::Instant::now() + self.streams.total_timeout;
        let kept = match self.connect(until).await {
            Ok(kept) => kept,
            Err(Failed { fault, detail }) => return Reply::failed(fault, &detail),
        };
        if self.name.as_str().is_empty() {
            return Reply::default();
        }
        let options = ExchangeDeclareOptions {
            passive: true,
            ..ExchangeDeclareOptions::default()
        };
        let declared = kept.channel.exchange_declare(
            self.name.clone(),
            ExchangeKind::Direct,
            options,
            FieldTable::default(),
        );
        match timeout_at(until, declared).await {
            Ok(Ok(())) => Reply::default(),
            Ok(Err(error)) => {
                let Failed { fault, detail } = failed(&kept.remote, &error);
                Reply::failed(fault, &detail)
            }
            Err(_) => Reply::failed(
                Fault::Timeout,
                "the server does not say whether the exchange is there",
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::registry;
    use crate::samples::{dispatch, golden};

    #[test]
    fn an_event_is_the_message_of_the_golden_file() {
        let spec = pushrail_model::destination::DestinationSpec {
            kind: "rabbitmq".to_owned(),
            settings: br#"{"url":"amqps://rabbit.example.com/shop","exchange":"events"}"#
                .to_vec()
                .into(),
            ..pushrail_model::destination::DestinationSpec::default()
        };
        let link = registry::open(&spec, &Net::new(crate::net::NetConfig::default()).unwrap()).unwrap();

        let shown = link.show(&[dispatch("evt_1", b"{\"a\": 1}")]).unwrap();

        let headers = shown
            .headers
            .iter()
            .map(|(name, value)| format!("{name}: {value}\n"));
        let body = String::from_utf8_lossy(&shown.body);
        let made = format!(
            "{} {}\n{}\n{body}\n",
            shown.method,
            shown.url,
            headers.collect::<String>()
        );
        golden("rabbitmq", &made);
    }
}
