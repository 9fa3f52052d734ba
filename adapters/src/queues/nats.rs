//! `nats`: publishes events to a NATS JetStream stream, which acknowledges each message.

use std::sync::Arc;
use std::time::Duration;

use crate::adapter::{Adapter, DestinationClient};
use crate::net::OutboundNetwork;
use crate::net::client_certificate::{self, alerts};
use crate::net::trust;
use crate::queues::CONTENT;
use crate::queues::nats::login::NatsCredential;
use crate::queues::nats::publisher::{JetStreamPublisher, StreamLocation};
use crate::queues::nats::wire::PORT;
use crate::queues::servers::FailoverServers;
use crate::settings::InvalidField;
use crate::settings::value_type::{TextFormat, ValueType};
use crate::settings::values::ValidatedConfig;
use crate::settings::{batch, template};
use crate::spec::{AdapterSpec, BatchLimits, DestinationFamily, FieldRequirement, FieldSpec};
use crate::timeout;
use crate::trace_forwarding::{self, TraceForwarding};

mod login;
mod message;
mod publisher;
mod responses;
mod rules;
#[cfg(test)]
mod tests;
mod wire;

const BATCH: BatchLimits = BatchLimits {
    events_max: 500,
    bytes_max: 2 * 1024 * 1024,
    wait: Duration::ZERO,
    by_type: false,
    // A stream continues to store later messages after it rejects one, so a batch does not keep its order.
    keeps_order: false,
};

/// The destination type.
pub struct Nats;

static SPEC: AdapterSpec = AdapterSpec {
    kind: "nats",
    family: DestinationFamily::Queues,
    summary: "Publishes events as messages to a NATS JetStream stream.",
    settings: &[
        FieldSpec {
            name: "url",
            form: ValueType::Servers {
                schemes: &["tls", "nats"],
                port: PORT,
            },
            presence: FieldRequirement::Required,
            docs: "The server, or several servers of one cluster. `tls://` always encrypts the connection. `nats://` \
                   encrypts it only if the server requires TLS.",
            example: "tls://nats-1.example.com,nats-2.example.com:4222",
        },
        FieldSpec {
            name: "subject",
            form: template::NAME,
            presence: FieldRequirement::Default("{type}"),
            docs: "The subject to publish to. A JetStream stream must be configured to capture this subject.",
            example: "shop.{type}",
        },
        CONTENT,
        trace_forwarding::FIELD,
        trust::CA_CERTIFICATE,
        batch::field_spec(r#"{"events":"500","bytes":"2MiB","wait":"0s"}"#),
        timeout::FIELD,
    ],
    neutral_settings: &["subject", "content", "forward_trace_context", "batch"],
    credential: &[
        FieldSpec {
            name: "creds",
            form: ValueType::Secret(TextFormat {
                description: "the text of a `.creds` file",
                check: |text| match text {
                    "" => Ok(()),
                    text => NatsCredential::from_creds_file(text).map(drop),
                },
            }),
            presence: FieldRequirement::Default(""),
            docs: "The contents of the user's `.creds` file. If this is not set, Pushrail logs in with `seed`, \
                 `token` or `user`.",
            example: "-----BEGIN NATS USER JWT-----",
        },
        FieldSpec {
            name: "seed",
            form: ValueType::Secret(TextFormat {
                description: "an NKey's seed, which begins with `SU`",
                check: |text| match text {
                    "" => Ok(()),
                    text => NatsCredential::from_seed(text).map(drop),
                },
            }),
            presence: FieldRequirement::Default(""),
            docs: "The seed of a user who logs in with an NKey.",
            example: "SUACSSL3UAHUDXKFSNVUZRF5UHPMWZ6BFDTJ7M6USDXIEDNPPQYYYCU3VY",
        },
        FieldSpec {
            name: "token",
            form: ValueType::Secret(ValueType::FREE_TEXT),
            presence: FieldRequirement::Default(""),
            docs: "The token, if the server uses token authentication.",
            example: "3f0a",
        },
        FieldSpec {
            name: "user",
            form: ValueType::Text(ValueType::FREE_TEXT),
            presence: FieldRequirement::Default(""),
            docs: "The user name. The user must be allowed to subscribe to `_INBOX.>` and to publish to the subject. \
                 If the user may also publish to `$JS.API.STREAM.NAMES`, Pushrail can distinguish a missing stream \
                 from an unavailable one.",
            example: "pushrail",
        },
        FieldSpec {
            name: "password",
            form: ValueType::Secret(ValueType::FREE_TEXT),
            presence: FieldRequirement::Default(""),
            docs: "The user's password.",
            example: "correct horse",
        },
        client_certificate::CERTIFICATE,
        client_certificate::KEY,
    ],
    batch: BATCH,
    rate: 0,
    deduplication: "the header `Nats-Msg-Id` is the event's id; if the event is sent again within the stream's \
         `duplicate_window`, Pushrail appends a dot and a digest (a hash) to the id; to recognize duplicates, \
         compare only the part before the dot",
    own_rules: &[alerts::RULES, rules::RULES, crate::rules::OTHER_CODE],
};

impl Adapter for Nats {
    fn spec(&self) -> &'static AdapterSpec {
        &SPEC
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
            .all(|url| url.scheme() == "tls");
        client_certificate::require_tls(&config.credential, is_encrypted, "`url` must begin with tls://")
            .map_err(|invalid| vec![invalid])?;
        let settings = &config.settings;
        let credential = &config.credential;
        let login = match ["creds", "seed", "token", "user"].map(|name| credential.text(name)) {
            [creds, ..] if !creds.is_empty() => NatsCredential::from_creds_file(creds),
            [_, seed, ..] if !seed.is_empty() => NatsCredential::from_seed(seed),
            [_, _, token, _] if !token.is_empty() => Ok(NatsCredential::Token(token.to_owned())),
            [.., user] if !user.is_empty() => Ok(NatsCredential::User {
                name: user.to_owned(),
                password: credential.text("password").to_owned(),
            }),
            _ => Ok(NatsCredential::None),
        };
        Ok(Arc::new(JetStreamPublisher {
            servers: FailoverServers::new(settings.servers("url")),
            login: login.map_err(|reason| vec![InvalidField::new("credential.creds", reason)])?,
            streams: net.stream_connector(),
            subject: settings.text("subject").to_owned(),
            is_enveloped: settings.text("content") == "envelope",
            forwarding: TraceForwarding::from_settings(settings),
            batch: batch::limits_from_settings(settings, BATCH),
            idle: Arc::default(),
            location: StreamLocation::default(),
        }))
    }
}
