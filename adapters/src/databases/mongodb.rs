//! `mongodb`: inserts batches of events as documents of a MongoDB collection. It changes an existing document
//! only in an upsert.

use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use async_trait::async_trait;
use mongodb::Client;
use mongodb::bson::{Document, RawArrayBuf, RawDocumentBuf, rawdoc};
use mongodb::options::{ClientOptions, ServerMonitoringMode, Socks5Proxy};
use pushrail_model::time::Span;
use tokio::sync::Mutex;
use tokio::time::timeout;

use crate::adapter::{Adapter, DestinationClient, EventSendResult, OutgoingEvent, SendFault, SendResult};
use crate::databases;
use crate::databases::mongodb::connection_string::MongoServerConfig;
use crate::databases::mongodb::response::convert_driver_error;
use crate::http::preview::RequestPreview;
use crate::net::client_certificate::{self, alerts};
use crate::net::idle::ConnectionExpiry;
use crate::net::records::{DnsService, ServiceRecords};
use crate::net::relay::calls::RelayClient;
use crate::net::stream::{StreamConnector, TlsMode};
use crate::net::trust;
use crate::net::{OutboundNetwork, SendError};
use crate::settings::InvalidField;
use crate::settings::columns::ColumnMapping;
use crate::settings::upsert_key::{self, UpsertKey};
use crate::settings::value_type::{TextFormat, ValueType};
use crate::settings::values::ValidatedConfig;
use crate::settings::{batch, template};
use crate::spec::{AdapterSpec, BatchLimits, DestinationFamily, FieldRequirement, FieldSpec};
use crate::timeout;

mod connection_string;
mod document;
mod fields;
mod payload;
mod response;
mod rules;
#[cfg(test)]
mod tests;
mod upsert;

const BATCH: BatchLimits = BatchLimits {
    events_max: 500,
    bytes_max: 4 * 1024 * 1024,
    wait: Duration::ZERO,
    by_type: false,
    // An unordered insert continues after a document fails, so a batch does not keep its order.
    keeps_order: false,
};
/// The maximum size of the connection pool for one server. `CONNECTIONS_MAX` below limits the connections to all
/// servers together, including the driver's monitoring connections.
const POOL_SIZE_MAX: u32 = 16;
const CONNECTIONS_MAX: u32 = 120;
/// A client with more hosts is not replaced for its age, because two such clients would exceed the relay's limit.
const RENEWED_HOSTS_MAX: usize = CONNECTIONS_MAX as usize / 2;
/// How often the SRV records are read again, as in MongoDB's specification.
const SRV_REFRESH_INTERVAL: Duration = Duration::from_secs(60);

/// The `mongodb` destination type.
pub struct MongoDb;

const URL: TextFormat = TextFormat {
    description: "a connection string such as `mongodb://host:27017/database` or `mongodb+srv://cluster.example.com/database`",
    check: |text| match MongoServerConfig::parse(text) {
        Ok(_) => Ok(()),
        Err(reason) => Err(reason),
    },
};

static SPEC: AdapterSpec = AdapterSpec {
    kind: "mongodb",
    family: DestinationFamily::Databases,
    summary: "Writes events as documents to a MongoDB collection.",
    settings: &[
        FieldSpec {
            name: "url",
            form: ValueType::Text(URL),
            presence: FieldRequirement::Required,
            docs: "The connection string. It names the database and one or more hosts.",
            example: "mongodb+srv://cluster0.example.mongodb.net/shop",
        },
        FieldSpec {
            name: "collection",
            form: ValueType::Text(template::TABLE),
            presence: FieldRequirement::Required,
            docs: "The collection for the documents. MongoDB creates it on the first insert.",
            example: "events",
        },
        FieldSpec {
            name: "payload",
            form: ValueType::Choice(&["document", "text"]),
            presence: FieldRequirement::Default("document"),
            docs: "`document` stores a JSON payload as BSON that you can query. `text` stores it as a string, byte for byte.",
            example: "text",
        },
        fields::FIELD,
        FieldSpec {
            docs: "The fields that identify a document, such as an order's id. If this is set, the collection keeps \
                 only the latest event for each key. Each name must be in `fields`, or be `tenant`, `type` or \
                 `ordering_key`. The collection needs a unique index on exactly these fields.",
            ..upsert_key::FIELD
        },
        trust::CA_CERTIFICATE,
        batch::field_spec(r#"{"events":"500","bytes":"4MiB","wait":"0s"}"#),
        timeout::FIELD,
    ],
    neutral_settings: &["collection", "payload", "fields", "upsert_key", "batch"],
    credential: &[
        FieldSpec {
            name: "user",
            form: ValueType::Text(ValueType::FREE_TEXT),
            presence: FieldRequirement::Default(""),
            docs: "The database user, who needs the `insert` privilege on the collection. With `upsert_key`, the \
                 user also needs `update`, `find` and `listIndexes`. The role `readWrite` includes all of them.",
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
    deduplication: "`_id` is the event's id, and an existing document is not changed",
    own_rules: &[
        alerts::RULES,
        databases::upsert::RULES,
        rules::RULES,
        crate::rules::OTHER_CODE,
        crate::rules::DRIVER,
    ],
};

impl Adapter for MongoDb {
    fn spec(&self) -> &'static AdapterSpec {
        &SPEC
    }

    fn open(
        &self,
        config: &ValidatedConfig,
        net: &OutboundNetwork,
    ) -> Result<Arc<dyn DestinationClient>, Vec<InvalidField>> {
        let settings = &config.settings;
        let invalid = |reason| vec![InvalidField::new("settings.url", reason)];
        let server = MongoServerConfig::parse(settings.text("url")).map_err(invalid)?;
        let is_encrypted = server.tls != TlsMode::Off;
        client_certificate::require_tls(
            &config.credential,
            is_encrypted,
            "add `tls=true` to the options of `url`",
        )
        .map_err(|invalid| vec![invalid])?;
        if server.uses_certificate_auth() && !client_certificate::is_configured(&config.credential) {
            let reason = "required with `authMechanism=MONGODB-X509`";
            return Err(vec![InvalidField::new("credential.client_certificate", reason)]);
        }
        let fields = fields::parse_fields_setting(&settings.map("fields"))?;
        let (key, columns) = UpsertKey::parse_for_documents(settings.text("upsert_key"), &fields)?.unzip();
        let collection = Arc::new(CollectionClient {
            server,
            user: config.credential.text("user").to_owned(),
            password: config.credential.text("password").to_owned(),
            relay: net.driver_relay_client(),
            streams: net.stream_connector(),
            name: settings.text("collection").to_owned(),
            as_text: settings.text("payload") == "text",
            fields,
            key: key.clone(),
            batch: batch::limits_from_settings(settings, BATCH),
            client: Mutex::default(),
        });
        Ok(databases::upsert::wrap_in_upsert_client(
            collection,
            key.as_ref(),
            &columns.unwrap_or_default(),
        ))
    }

    fn format_3_fields(&self) -> &'static [&'static str] {
        &["settings.upsert_key", "settings.fields"]
    }
}

/// A configured collection.
struct CollectionClient {
    server: MongoServerConfig,
    user: String,
    password: String,
    streams: StreamConnector,
    relay: RelayClient,
    name: String,
    as_text: bool,
    fields: ColumnMapping,
    key: Option<UpsertKey>,
    batch: BatchLimits,
    client: Mutex<Option<CachedClient>>,
}

/// A cached MongoDB client. For a `mongodb+srv` URL, it includes the DNS records from which the client was created.
struct CachedClient {
    client: Arc<Client>,
    /// The client that this one replaced. It keeps its connections until its last command ends.
    previous: Weak<Client>,
    expiry: ConnectionExpiry,
    server: MongoServerConfig,
    records: ServiceRecords,
    fresh_until: Instant,
}

impl CachedClient {
    /// The driver cannot limit the age of a connection, so the whole client is replaced.
    fn needs_renewal(&self) -> bool {
        self.expiry.has_passed()
            && self.previous.strong_count() == 0
            && self.server.hosts.len() <= RENEWED_HOSTS_MAX
    }
}

impl CollectionClient {
    async fn get_or_create_client(&self) -> Result<Arc<Client>, SendError> {
        let mut cached = self.client.lock().await;
        let (records, server) = match (&self.server.service, cached.as_mut()) {
            (None, None) => (ServiceRecords::default(), self.server.clone()),
            (Some(service), None) => self.discover_servers(service).await?,
            (Some(service), Some(cached)) if Instant::now() >= cached.fresh_until => {
                match self.discover_servers(service).await {
                    Ok(found) if found.0 != cached.records => found,
                    // The DNS records are unchanged or the lookup failed, so keep using the known servers.
                    Ok(_) | Err(_) => {
                        cached.fresh_until = Instant::now() + SRV_REFRESH_INTERVAL;
                        return self.renew_if_needed(cached).await;
                    }
                }
            }
            (_, Some(cached)) => return self.renew_if_needed(cached).await,
        };
        let client = Arc::new(self.new_client(&server).await?);
        *cached = Some(CachedClient {
            client: Arc::clone(&client),
            previous: cached
                .as_ref()
                .map_or_else(Weak::new, |old| Arc::downgrade(&old.client)),
            expiry: ConnectionExpiry::from_now(),
            server,
            records,
            fresh_until: Instant::now() + SRV_REFRESH_INTERVAL,
        });
        Ok(client)
    }

    async fn renew_if_needed(&self, cached: &mut CachedClient) -> Result<Arc<Client>, SendError> {
        if cached.needs_renewal() {
            let client = Arc::new(self.new_client(&cached.server).await?);
            cached.previous = Arc::downgrade(&cached.client);
            cached.client = client;
            cached.expiry = ConnectionExpiry::from_now();
        }
        Ok(Arc::clone(&cached.client))
    }

    async fn discover_servers(
        &self,
        service: &DnsService,
    ) -> Result<(ServiceRecords, MongoServerConfig), SendError> {
        let records = self.relay.discover_service(service.clone()).await?;
        match self.server.with_dns_records(service, records.clone()) {
            Ok(server) => Ok((records, server)),
            Err(detail) => Err(SendError {
                fault: SendFault::Dns,
                detail,
            }),
        }
    }

    async fn new_client(&self, server: &MongoServerConfig) -> Result<Client, SendError> {
        let options = ClientOptions::parse(server.to_driver_uri(&self.user, &self.password)).await;
        let mut options = options.map_err(|error| convert_driver_error(&error))?;
        options.app_name = Some("pushrail".to_owned());
        options.retry_writes = Some(false);
        options.max_pool_size = Some(pool_size(options.hosts.len()));
        // Monitor the servers by polling, because the streaming mode would need a second connection to each server.
        options.server_monitoring_mode = Some(ServerMonitoringMode::Poll);
        options.server_selection_timeout = Some(self.streams.total_timeout / 2);
        options.connect_timeout = Some(self.streams.tcp_connector.limit);
        // The driver connects through the node's relay, a local SOCKS proxy, which also adds TLS.
        let proxy = self.relay.open_socks_proxy(server.tls).await?;
        options.socks5_proxy = Some(
            Socks5Proxy::builder()
                .host(proxy.address().ip().to_string())
                .port(proxy.address().port())
                .authentication((proxy.user, proxy.password))
                .build(),
        );
        Client::with_options(options).map_err(|error| convert_driver_error(&error))
    }

    async fn run_command(&self, command: RawDocumentBuf) -> Result<Document, SendError> {
        let running = async {
            let client = self.get_or_create_client().await?;
            let database = client.database(&self.server.database);
            let response = database.run_raw_command(command).await;
            response.map_err(|error| convert_driver_error(&error))
        };
        self.with_timeout(Box::pin(running)).await
    }

    /// Applies the attempt's time limit.
    async fn with_timeout<T>(
        &self,
        running: impl Future<Output = Result<T, SendError>>,
    ) -> Result<T, SendError> {
        let time_limit = self.streams.total_timeout;
        timeout(time_limit, running).await.unwrap_or_else(|_| {
            Err(SendError {
                fault: SendFault::Timeout,
                detail: format!("no response within {time_limit:?}"),
            })
        })
    }

    /// Inserts a batch, and returns a result for each event. The list is empty if all of them were inserted.
    async fn insert(&self, batch: &[OutgoingEvent<'_>]) -> Result<Vec<EventSendResult>, SendError> {
        let response = self.run_command(self.build_insert_command(batch)?).await?;
        response::parse_event_results(&response, batch.len())
    }

    /// Builds the `insert` command for a batch. Events are encoded one at a time, because a parsed payload can be fifty
    /// times the size of its text.
    fn build_insert_command(&self, batch: &[OutgoingEvent<'_>]) -> Result<RawDocumentBuf, SendError> {
        let mut documents = RawArrayBuf::new();
        for dispatch in batch {
            documents.push(document::from_event(dispatch, self.as_text, &self.fields)?);
        }
        Ok(rawdoc! {
            "insert": template::expand_table_name(&self.name, batch),
            "documents": documents,
            "ordered": false,
            "writeConcern": self.write_concern(),
            "maxTimeMS": self.server_time_limit_ms(),
        })
    }

    fn write_concern(&self) -> RawDocumentBuf {
        rawdoc! { "w": "majority", "wtimeout": self.timeout_ms() / 2 }
    }

    /// Returns the server's time limit for a command. Closing the connection does not stop a write, so blocked writes
    /// would otherwise pile up on the server.
    fn server_time_limit_ms(&self) -> i64 {
        self.timeout_ms() - self.timeout_ms() / 10
    }

    fn timeout_ms(&self) -> i64 {
        i64::try_from(self.streams.total_timeout.as_millis()).unwrap_or(i64::MAX)
    }
}

fn unsendable_error(fault: SendFault) -> SendError {
    SendError {
        fault,
        detail: "the event cannot be encoded as a document".to_owned(),
    }
}

/// Returns the size of each server's connection pool, so that all pools together stay within `CONNECTIONS_MAX`. A
/// sharded cluster uses a pool for every host, whereas a replica set uses only the primary's pool.
fn pool_size(hosts: usize) -> u32 {
    let hosts = u32::try_from(hosts).unwrap_or(u32::MAX).max(1);
    (CONNECTIONS_MAX / hosts)
        .saturating_sub(1)
        .clamp(1, POOL_SIZE_MAX)
}

#[async_trait]
impl DestinationClient for CollectionClient {
    fn batch_limits(&self) -> BatchLimits {
        self.batch
    }

    async fn send(&self, batch: &[OutgoingEvent<'_>]) -> SendResult {
        let started_at = Instant::now();
        let events = match &self.key {
            Some(key) => self.with_timeout(Box::pin(self.upsert(key, batch))).await,
            None => self.insert(batch).await,
        };
        let mut reply = match events {
            Ok(events) if !events.is_empty() => SendResult {
                duration: Span::from_duration(started_at.elapsed()),
                events,
                ..SendResult::default()
            },
            outcome => databases::to_send_result(started_at, String::new(), outcome.map(drop)),
        };
        self.relay.0.add_connection_details(&mut reply);
        reply
    }

    fn preview_request(&self, batch: &[OutgoingEvent<'_>]) -> Option<RequestPreview> {
        let (method, command) = match &self.key {
            Some(key) => ("update", self.preview_update_command(key, batch)),
            None => ("insert", self.build_insert_command(batch)),
        };
        Some(RequestPreview {
            method: method.to_owned(),
            url: self.server.text.clone(),
            headers: Vec::new(),
            body: Document::try_from(command.ok()?).ok()?.to_string().into(),
        })
    }

    async fn probe(&self) -> SendResult {
        let started_at = Instant::now();
        let outcome = self
            .run_command(rawdoc! { "find": self.name.as_str(), "limit": 1 })
            .await;
        databases::to_send_result(started_at, String::new(), outcome.map(drop))
    }
}
