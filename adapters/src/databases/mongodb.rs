//! `mongodb`: events as documents of a MongoDB collection, many in one command. A document that is there already stays as it
//! is.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use async_trait::async_trait;
use mongodb::Client;
use mongodb::bson::{Bson, Document, doc};
use mongodb::error::{Error, ErrorKind};
use mongodb::options::{ClientOptions, ConnectionString, Socks5Proxy};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use pushrail_model::outcome::Observed;
use pushrail_model::time::Span;
use tokio::sync::Mutex;
use tokio::time::timeout_at;

use crate::adapter::{Adapter, Dispatch, EventReply, Fault, Link, Reply};
use crate::databases;
use crate::http::endpoint;
use crate::http::shown::ShownRequest;
use crate::net::relay::Relay;
use crate::net::stream::{Streams, Tls};
use crate::net::trust;
use crate::net::{Failed, Net};
use crate::settings::Invalid;
use crate::settings::form::{Form, Text};
use crate::settings::values::Given;
use crate::settings::{batch, template};
use crate::spec::{Batch, Family, Field, Presence, Spec};

mod document;
mod rules;
#[cfg(test)]
mod tests;

const BATCH: Batch = Batch {
    events_max: 500,
    bytes_max: 4 * 1024 * 1024,
    wait: Duration::ZERO,
    by_type: false,
};
/// How long the driver's connections live on without use: it asks its servers how they are all the time.
const IDLE_TIME_MAX: Duration = Duration::from_secs(60);
/// Characters that stand for nothing else in a URL's user and password.
const USERINFO: &percent_encoding::AsciiSet = NON_ALPHANUMERIC;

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
    own_rules: &[rules::RULES],
};

impl Adapter for MongoDb {
    fn spec(&self) -> &'static Spec {
        &SPEC
    }

    fn open(&self, given: &Given, net: &Net) -> Result<Arc<dyn Link>, Vec<Invalid>> {
        let settings = &given.settings;
        let wrong = |why| vec![Invalid::new("settings.url", why)];
        let server = Server::parse(settings.text("url")).map_err(wrong)?;
        let (user, password) = (given.credential.text("user"), given.credential.text("password"));
        Ok(Arc::new(Collection {
            connection_string: server.with_user(user, password),
            server,
            streams: net.streams(),
            name: settings.text("collection").to_owned(),
            as_text: settings.text("payload") == "text",
            batch: batch::of(settings, BATCH),
            connected: Arc::default(),
        }))
    }
}

/// A connection string without its user.
struct Server {
    text: String,
    database: String,
    tls: Tls,
}

impl Server {
    fn parse(text: &str) -> Result<Self, String> {
        let rest = text
            .strip_prefix("mongodb://")
            .or_else(|| text.strip_prefix("mongodb+srv://"));
        let rest = rest.ok_or_else(|| "must begin with mongodb:// or mongodb+srv://".to_owned())?;
        let (hosts, path) = rest.split_once('/').unwrap_or((rest, ""));
        if hosts.contains('@') {
            return Err(
                "must not hold a user name or password here; they stand in the credential, which `destinations rotate` changes".to_owned(),
            );
        }
        let (database, options) = path.split_once('?').unwrap_or((path, ""));
        if database.is_empty() {
            return Err("must name a database: mongodb://host:27017/database".to_owned());
        }
        endpoint::check_options(options)?;
        // The driver's words may repeat options that prove something.
        ConnectionString::parse(text).map_err(|_| {
            "is no connection string that MongoDB's drivers take: look at its hosts and options".to_owned()
        })?;
        let options: BTreeMap<String, String> = options
            .split('&')
            .filter_map(|option| option.split_once('='))
            .map(|(name, value)| (name.to_ascii_lowercase(), value.to_ascii_lowercase()))
            .collect();
        let is = |name: &str, value: &str| options.get(name).is_some_and(|given| given == value);
        let unchecked = ["tlsinsecure", "tlsallowinvalidcertificates"]
            .iter()
            .any(|name| is(name, "true"));
        let encrypted = is("tls", "true") || is("ssl", "true") || unchecked;
        let plain = is("tls", "false") || is("ssl", "false");
        let tls = match (unchecked, encrypted || text.starts_with("mongodb+srv")) {
            (true, _) => Tls::Unchecked,
            (false, true) if !plain => Tls::Verified,
            (false, _) => Tls::Off,
        };
        Ok(Self {
            text: text.to_owned(),
            database: database.to_owned(),
            tls,
        })
    }

    fn with_user(&self, user: &str, password: &str) -> String {
        if user.is_empty() {
            return self.text.clone();
        }
        let encoded = |text| utf8_percent_encode(text, USERINFO);
        let proof = format!("://{}:{}@", encoded(user), encoded(password));
        self.text.replacen("://", &proof, 1)
    }
}

/// A collection, configured.
struct Collection {
    server: Server,
    connection_string: String,
    streams: Streams,
    name: String,
    as_text: bool,
    batch: Batch,
    connected: Arc<Mutex<Option<Kept>>>,
}

/// The driver, and when it was last wanted.
type Kept = (Arc<Connected>, Instant);

/// The driver, and the way out that it uses.
struct Connected {
    client: Client,
    relay: Relay,
}

/// What came of single events, where the server says it.
type Refused = BTreeMap<usize, EventReply>;

impl Collection {
    async fn connected(&self) -> Result<Arc<Connected>, Failed> {
        let mut present = self.connected.lock().await;
        if let Some((connected, used)) = &mut *present {
            *used = Instant::now();
            return Ok(Arc::clone(connected));
        }
        let relay = Relay::start(self.streams.clone(), self.server.tls).await?;
        let options = ClientOptions::parse(&self.connection_string).await;
        let mut options = options.map_err(|error| failed(&error, None))?;
        // The relay speaks TLS.
        options.tls = None;
        options.app_name = Some("pushrail".to_owned());
        options.retry_writes = Some(false);
        options.server_selection_timeout = Some(self.streams.total_timeout / 2);
        options.connect_timeout = Some(self.streams.dialler.limit);
        options.socks5_proxy = Some(
            Socks5Proxy::builder()
                .host(relay.address.ip().to_string())
                .port(relay.address.port())
                .authentication((relay.user.clone(), relay.password.clone()))
                .build(),
        );
        let client = Client::with_options(options).map_err(|error| failed(&error, None))?;
        let connected = Arc::new(Connected { client, relay });
        *present = Some((Arc::clone(&connected), Instant::now()));
        tokio::spawn(end_when_idle(Arc::downgrade(&self.connected)));
        Ok(connected)
    }

    async fn run(&self, command: Document) -> (String, Result<Document, Failed>) {
        let until = tokio::time::Instant::now() + self.streams.total_timeout;
        let late = || Failed {
            fault: Fault::Timeout,
            detail: format!("no answer within {:?}", self.streams.total_timeout),
        };
        let connected = match timeout_at(until, self.connected()).await {
            Ok(Ok(connected)) => connected,
            Ok(Err(failed)) => return (String::new(), Err(failed)),
            Err(_) => return (String::new(), Err(late())),
        };
        let database = connected.client.database(&self.server.database);
        let outcome = match timeout_at(until, database.run_command(command)).await {
            Ok(outcome) => outcome.map_err(|error| failed(&error, Some(&connected.relay))),
            Err(_) => Err(late()),
        };
        (connected.relay.remote(), outcome)
    }

    fn command(&self, batch: &[Dispatch<'_>]) -> Result<Document, Fault> {
        let documents = batch.iter().map(|dispatch| document::of(dispatch, self.as_text));
        let documents = documents.collect::<Result<Vec<_>, Fault>>()?;
        let wait = i64::try_from(self.streams.total_timeout.as_millis() / 2).unwrap_or(i64::MAX);
        Ok(doc! {
            "insert": template::table(&self.name, batch),
            "documents": documents,
            "ordered": false,
            "writeConcern": { "w": "majority", "wtimeout": wait },
        })
    }
}

fn failed(error: &Error, relay: Option<&Relay>) -> Failed {
    let (fault, detail) = if let ErrorKind::Command(said) = error.kind.as_ref() {
        (Fault::Code(said.code.to_string()), said.message.clone())
    } else {
        (fault_of(&error.kind), error.kind.to_string())
    };
    // The relay knows why there is no connection.
    match relay
        .filter(|_| fault == Fault::Connect)
        .and_then(Relay::take_failure)
    {
        Some(failed) => failed,
        None => Failed { fault, detail },
    }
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

/// Drops the driver once nobody has used it for a while.
async fn end_when_idle(connected: Weak<Mutex<Option<Kept>>>) {
    loop {
        tokio::time::sleep(IDLE_TIME_MAX).await;
        let Some(connected) = connected.upgrade() else {
            return;
        };
        let mut present = connected.lock().await;
        let is_used = |(_, used): &Kept| used.elapsed() < IDLE_TIME_MAX;
        if !present.as_ref().is_some_and(is_used) {
            *present = None;
            return;
        }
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
        let (remote, outcome) = self.run(command).await;
        match outcome.and_then(|answer| refused(&answer)) {
            Ok(refused) if !refused.is_empty() => Reply {
                observed: Observed {
                    remote,
                    ..Observed::default()
                },
                took: Span::from_duration(began.elapsed()),
                events: (0..batch.len())
                    .map(|place| refused.get(&place).cloned().unwrap_or_default())
                    .collect(),
                ..Reply::default()
            },
            outcome => databases::reply(began, remote, outcome.map(drop)),
        }
    }

    fn show(&self, batch: &[Dispatch<'_>]) -> Option<ShownRequest> {
        Some(ShownRequest {
            method: "insert".to_owned(),
            url: self.server.text.clone(),
            headers: Vec::new(),
            body: self.command(batch).ok()?.to_string().into(),
        })
    }

    async fn probe(&self) -> Reply {
        let began = Instant::now();
        let (remote, outcome) = self.run(doc! { "find": self.name.as_str(), "limit": 1 }).await;
        databases::reply(began, remote, outcome.map(drop))
    }
}
