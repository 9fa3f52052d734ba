//! The receivers and API calls that all tenants of the test use.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use axum::Router;
use axum::body::Body;
use axum::routing::post;
use futures::StreamExt;
use harness::api_client::ApiClient;
use harness::ports::ReservedPort;
use harness::postgres::PostgresServer;
use pushrail_api::v1;
use serde_json::{Value, json};
use tokio::net::TcpListener;

/// A PostgreSQL server, and an HTTP server that stands for webhooks, S3 and ClickHouse and keeps no bodies.
pub(super) struct Receivers {
    port: ReservedPort,
    shop_requests: Arc<AtomicUsize>,
    postgres: PostgresServer,
    client: tokio_postgres::Client,
}

impl Receivers {
    pub(super) async fn start() -> Self {
        let postgres = PostgresServer::start().await;
        let columns: Vec<_> = wide_columns().map(|name| format!("{name} text")).collect();
        postgres.query(&format!(
            "CREATE TABLE orders (id text PRIMARY KEY); CREATE TABLE wide (id text PRIMARY KEY, {}); \
             GRANT ALL ON orders, wide TO pushrail",
            columns.join(", ")
        ));
        let url = postgres.url("?user=postgres");
        let (client, connection) = tokio_postgres::connect(&url, tokio_postgres::NoTls)
            .await
            .unwrap();
        tokio::spawn(connection);

        let shop_requests = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&shop_requests);
        let shop = move |_: String| async move {
            counter.fetch_add(1, Ordering::Relaxed);
            // Each event then needs a new lookup.
            [("connection", "close")]
        };
        let router = Router::new()
            .route("/shop", post(shop))
            .route("/clickhouse", axum::routing::any(clickhouse));
        let router = router.fallback(|body: Body| body.into_data_stream().for_each(|_| async {}));
        let port = ReservedPort::reserve();
        let listener = TcpListener::bind(port.address()).await.unwrap();
        tokio::spawn(axum::serve(listener, router).into_future());
        Self {
            port,
            shop_requests,
            postgres,
            client,
        }
    }

    pub(super) fn url(&self, host: &str, path: &str) -> String {
        format!("http://{host}:{}{path}", self.port.address().port())
    }

    pub(super) fn database_url(&self, host: &str) -> String {
        self.postgres.url("?sslmode=disable").replace("127.0.0.1", host)
    }

    /// Returns how many events the well-behaved tenant's webhook and table have received.
    pub(super) async fn well_behaved_counts(&self) -> [usize; 2] {
        let rows = self.client.query("SELECT id FROM orders", &[]).await.unwrap();
        [self.shop_requests.load(Ordering::Relaxed), rows.len()]
    }
}

/// Accepts an insert, which is large, or else describes the table.
async fn clickhouse(body: Body) -> String {
    let sizes = body
        .into_data_stream()
        .map(|chunk| chunk.map_or(0, |chunk| chunk.len()));
    if sizes.fold(0, |sum, size| async move { sum + size }).await > 1000 {
        return String::new();
    }
    let columns = wide_columns().chain(["id".to_owned()]);
    columns
        .map(|name| json!({"name": name, "type": "String", "default_type": ""}).to_string() + "\n")
        .collect()
}

/// Returns the columns of the table `wide`, apart from `id`.
pub(super) fn wide_columns() -> impl Iterator<Item = String> {
    (0..31).map(|number| format!("c{number}"))
}

pub(super) fn destination(
    tenant: &str,
    id: &str,
    kind: &str,
    settings: &Value,
) -> v1::CreateDestinationRequest {
    v1::CreateDestinationRequest {
        tenant: tenant.to_owned(),
        destination: id.to_owned(),
        kind: kind.to_owned(),
        settings: settings.to_string(),
        ..Default::default()
    }
}

/// Creates a destination with a route for all events that pass `filter`.
pub(super) async fn create_routed(api: &ApiClient, request: v1::CreateDestinationRequest, filter: &str) {
    let route = v1::CreateRouteRequest {
        tenant: request.tenant.clone(),
        destination: request.destination.clone(),
        pattern: "made".to_owned(),
        filter: filter.to_owned(),
        ..Default::default()
    };
    api.destinations().create(request).await.unwrap();
    api.routes().create(route).await.unwrap();
}

pub(super) async fn publish_batch(
    api: &ApiClient,
    events: Vec<v1::NewEvent>,
) -> Vec<v1::publish_result::Result> {
    let response = api
        .publisher()
        .publish_batch(v1::PublishBatchRequest { events })
        .await;
    let results = response.unwrap().into_inner().results;
    results.into_iter().map(|result| result.result.unwrap()).collect()
}
