//! `mongodb`: events as documents of a MongoDB collection, many in one command. A document that is there already stays as it
//! is.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use mongodb::Client;
use mongodb::bson::{Bson, Document, RawArrayBuf, RawDocumentBuf, rawdoc};
use mongodb::error::{Error, ErrorKind};
use mongodb::options::{ClientOptions, ServerMonitoringMode, Socks5Proxy};
use pushrail_model::time::Span;
use tokio::sync::Mutex;
use tokio::time::timeout;

use crate::adapter::{Adapter, Dispatch, EventReply, Fault, Link, Reply};
use crate::databases;
use crate::databases::mongodb::connection_string::Server;
use crate::http::shown::ShownRequest;
use crate::net::records::{Records, Service};
use crate::net::relay::calls::RelayClient;
use crate::net::stream::Streams;
use crate::net::trust;
use crate::net::{Failed, Net};
use crate::settings::Invalid;
use crate::settings::form::{Form, Text};
use crate::settings::values::Given;
use crate::settings::{batch, template};
use crate::spec::{Batch, Family, Field, Presence, Spec};

mod connection_string;
mod document;
mod rules;
#[cfg(test)]
mod tests;

const BATCH: Batch = Batch {
    events_max: 500,
    bytes_max: 4 * 1024 * 1024,
    wait: Duration::ZERO,
    by_type: false,
    keeps_order: false,
};
/// The most connections in the pool of one server, and to all servers together including their monitors.
const POOL_SIZE_MAX: u32 = 16;
const CONNECTIONS_MAX: u32 = 200;
/// How often the SRV records are read again, as in MongoDB's specification.
const RECORDS_FRESH_FOR: Duration = Duration::from_secs(60);

/// The type.
pub struct MongoDb;

const URL: Text = Text {
    words: "a connection string such as `mongodb://host:27017/database` or `mongodb+srv://cluster.example.com/database`",
    check: |text| match Server::parse(text) {
        Ok(_) => Ok(()),
        Err(why) => Err(why),
    },
};

static SPEC: Spec = Spec {
    kind: "mongodb",
    family: Family::Databases,
    summary: "Events as documents of a MongoDB collection.",
    settings: &[
        Field {
            name: "url",
            form: Form::Text(URL),
            presence: Presence::Required,
            docs: "The connection string, with the database and as many hosts as there are.",
            example: "mongodb+srv://cluster0.example.mongodb.net/shop",
        },
        Field {
            name: "collection",
            form: Form::Text(template::TABLE),
            presence: Presence::Required,
            docs: "Where the documents go. MongoDB makes it with the first one.",
            example: "events",
        },
        Field {
            name: "payload",
            form: Form::Choice(&["document", "text"]),
            presence: Presence::Default("document"),
            docs: "A payload of JSON as a document, whose numbers have at most 17 digits after that; or every payload as a text.",
            example: "text",
        },
        trust::CA_CERTIFICATE,
        batch::field(r#"{"events":"500","bytes":"4MiB","wait":"0s"}"#),
    ],
    neutral: &["collection", "payload", "batch"],
    credential: &[
        Field {
            name: "user",
            form: Form::Text(Form::PHRASE),
            presence: Presence::Default(""),
            docs: "Needs the role `readWrite` for the database, or the actions `insert` and `find` for the collection.",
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
    repeat: "`_id` is the event's id: a document that is there already stays as it is",
    own_rules: &[rules::RULES, crate::rules::DRIVER],
};

impl Adapter for MongoDb {
    fn spec(&self) -> &'static Spec {
        &SPEC
    }

    fn open(&self, given: &Given, net: &Net) -> Result<Arc<dyn Link>, Vec<Invalid>> {
        let settings = &given.settings;
        let wrong = |why| vec![Invalid::new("settings.url", why)];
        let server = Server::parse(settings.text("url")).map_err(wrong)?;
        Ok(Arc::new(Collection {
            server,
            user: given.credential.text("user").to_owned(),
            password: given.credential.text("password").to_owned(),
            relay: net.relay(),
            streams: net.streams(),
            name: settings.text("collection").to_owned(),
            as_text: settings.text("payload") == "text",
            batch: batch::of(settings, BATCH),
            client: Mutex::default(),
        }))
    }
}

/// A collection, configured.
struct Collection {
    server: Server,
    user: String,
    password: String,
    streams: Streams,
    relay: RelayClient,
    name: String,
    as_text: bool,
    batch: Batch,
    client: Mutex<Option<Cached>>,
}

/// A driver, and for `mongodb+srv` the records that it was created from.
struct Cached {
    client: Client,
    records: Records,
    fresh_until: Instant,
}

/// What came of single events, where the server says it.
type Refused = BTreeMap<usize, EventReply>;

impl Collection {
    async fn client(&self) -> Result<Client, Failed> {
        let mut cached = self.client.lock().await;
        let (records, server) = match (&self.server.service, cached.as_mut()) {
            (None, Some(cached)) => return Ok(cached.client.clone()),
            (Some(_), Some(cached)) if Instant::now() < cached.fresh_until => {
                return Ok(cached.client.clone());
            }
            (None, None) => (Records::default(), self.server.clone()),
            (Some(service), cached) => match (self.discover(service).await, cached) {
                (Ok(found), None) => found,
                (Ok(found), Some(cached)) if found.0 != cached.records => found,
                (Err(failed), None) => return Err(failed),
                // The known servers stay in use while the DNS fails.
                (Ok(_) | Err(_), Some(cached)) => {
                    cached.fresh_until = Instant::now() + RECORDS_FRESH_FOR;
                    return Ok(cached.client.clone());
                }
            },
        };
        let client = self.new_client(&server).await?;
        *cached = Some(Cached {
            client: client.clone(),
            records,
            fresh_until: Instant::now() + RECORDS_FRESH_FOR,
        });
        Ok(client)
    }

    async fn discover(&self, service: &Service) -> Result<(Records, Server), Failed> {
        let records = self.relay.discover(service.clone()).await?;
        match self.server.with_records(service, records.clone()) {
            Ok(server) => Ok((records, server)),
            Err(detail) => Err(Failed {
                fault: Fault::Dns,
                detail,
            }),
        }
    }

    async fn new_client(&self, server: &Server) -> Result<Client, Failed> {
        let options = ClientOptions::parse(server.for_driver(&self.user, &self.password)).await;
        let mut options = options.map_err(|error| failed(&error))?;
        options.app_name = Some("pushrail".to_owned());
        options.retry_writes = Some(false);
        options.max_pool_size = Some(pool_size(options.hosts.len()));
        // Streaming would take a second connection to each server.
        options.server_monitoring_mode = Some(ServerMonitoringMode::Poll);
        options.server_selection_timeout = Some(self.streams.total_timeout / 2);
        options.connect_timeout = Some(self.streams.dialler.limit);
        // The relay adds TLS.
        let proxy = self.relay.socks(server.tls).await?;
        options.socks5_proxy = Some(
            Socks5Proxy::builder()
                .host(proxy.address().ip().to_string())
                .port(proxy.address().port())
                .authentication((proxy.user, proxy.password))
                .build(),
        );
        Client::with_options(options).map_err(|error| failed(&error))
    }

    async fn run(&self, command: RawDocumentBuf) -> Result<Document, Failed> {
        let running = async {
            let database = self.client().await?.database(&self.server.database);
            let response = database.run_raw_command(command).await;
            response.map_err(|error| failed(&error))
        };
        let within = self.streams.total_timeout;
        timeout(within, running).await.unwrap_or_else(|_| {
            Err(Failed {
                fault: Fault::Timeout,
                detail: format!("no answer within {within:?}"),
            })
        })
    }

    /// Encodes one event at a time, because a parsed payload can be fifty times the size of its text.
    fn command(&self, batch: &[Dispatch<'_>]) -> Result<RawDocumentBuf, Fault> {
        let mut documents = RawArrayBuf::new();
        for dispatch in batch {
            let document = RawDocumentBuf::try_from(&document::of(dispatch, self.as_text)?);
            documents.push(document.map_err(|_| Fault::Unsendable)?);
        }
        let wait = i64::try_from(self.streams.total_timeout.as_millis() / 2).unwrap_or(i64::MAX);
        Ok(rawdoc! {
            "insert": template::table(&self.name, batch),
            "documents": documents,
            "ordered": false,
            "writeConcern": { "w": "majority", "wtimeout": wait },
        })
    }
}

/// A sharded cluster has a pool for each host of the connection string. A replica set uses only its primary's.
fn pool_size(hosts: usize) -> u32 {
    let hosts = u32::try_from(hosts).unwrap_or(u32::MAX).max(1);
    (CONNECTIONS_MAX / hosts)
        .saturating_sub(1)
        .clamp(1, POOL_SIZE_MAX)
}

fn failed(error: &Error) -> Failed {
    let (fault, detail) = if let ErrorKind::Command(said) = error.kind.as_ref() {
        (Fault::Code(said.code.to_string()), said.message.clone())
    } else {
        (fault_of(&error.kind), error.kind.to_string())
    };
    Failed { fault, detail }
}

#[allow(
    clippy::wildcard_enum_match_arm,
    reason = "the driver has many others, which all mean the same here"
)]
fn fault_of(kind: &ErrorKind) -> Fault {
    match kind {
        ErrorKind::Authentication { .. } => Fault::Code(rules::NOT_AUTHENTICATED.to_owned()),
        ErrorKind::DnsResolve { .. } => Fault::Dns,
        ErrorKind::ServerSelection { message, .. } if message.contains("uthentication") => {
            Fault::Code(rules::NOT_AUTHENTICATED.to_owned())
        }
        ErrorKind::ServerSelection { .. }
        | ErrorKind::ProxyConnect { .. }
        | ErrorKind::ConnectionPoolCleared { .. } => Fault::Connect,
        ErrorKind::Bson(_) | ErrorKind::BsonSerialization(_) | ErrorKind::InvalidArgument { .. } => {
            Fault::Unsendable
        }
        _ => Fault::Broken,
    }
}

/// What an answer says of single events, or of all.
fn refused(answer: &Document) -> Result<Refused, Failed> {
    if let Ok(concern) = answer.get_document("writeConcernError") {
        return Err(Failed {
            fault: Fault::Code(rules::NOT_COPIED.to_owned()),
            detail: concern.get_str("errmsg").unwrap_or_default().to_owned(),
        });
    }
    let errors = answer
        .get_array("writeErrors")
        .map(Vec::as_slice)
        .unwrap_or_default();
    let errors = errors.iter().filter_map(Bson::as_document);
    let refused = errors.filter_map(|error| {
        let place = usize::try_from(error.get_i32("index").ok()?).ok()?;
        let code = error.get_i32("code").unwrap_or_default();
        let words = error.get_str("errmsg").unwrap_or_default();
        // Not all that speak like MongoDB name the key apart.
        let is_id = error
            .get_document("keyPattern")
            .map_or_else(|_| words.contains("index: _id_"), |key| key.keys().eq(["_id"]));
        let is_repeat = code == 11_000 && is_id;
        let fault = (!is_repeat).then(|| Fault::EventCode(code.to_string()));
        // What stands in braces repeats the event.
        let words = words.split(" {").next().unwrap_or_default();
        let detail = format!("the server answered {code}: {}", words.trim_end_matches(':'));
        Some((place, EventReply { fault, detail }))
    });
    Ok(refused.collect())
}

#[async_trait]
impl Link for Collection {
    fn batch(&self) -> Batch {
        self.batch
    }

    async fn send(&self, batch: &[Dispatch<'_>]) -> Reply {
        let began = Instant::now();
        let command = match self.command(batch) {
            Ok(command) => command,
            Err(fault) => return Reply::failed(fault, "the event does not fit into a document"),
        };
        let mut reply = match self.run(command).await.and_then(|answer| refused(&answer)) {
            Ok(refused) if !refused.is_empty() => Reply {
                took: Span::from_duration(began.elapsed()),
                events: (0..batch.len())
                    .map(|place| refused.get(&place).cloned().unwrap_or_default())
                    .collect(),
                ..Reply::default()
            },
            outcome => databases::reply(began, String::new(), outcome.map(drop)),
        };
        self.relay.0.explain(&mut reply);
        reply
    }

    fn show(&self, batch: &[Dispatch<'_>]) -> Option<ShownRequest> {
        Some(ShownRequest {
            method: "insert".to_owned(),
            url: self.server.text.clone(),
            headers: Vec::new(),
            body: Document::try_from(self.command(batch).ok()?)
                .ok()?
                .to_string()
                .into(),
        })
    }

    async fn probe(&self) -> Reply {
        let began = Instant::now();
        let outcome = self.run(rawdoc! { "find": self.name.as_str(), "limit": 1 }).await;
        databases::reply(began, String::new(), outcome.map(drop))
    }
}
