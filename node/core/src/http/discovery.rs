//! Serves the issuer's discovery document and public keys, which clouds fetch without an API key. Both are served under
//! the path of the issuer's URL, and also at the root for a proxy that removes that path.

use axum::Router;
use axum::extract::{Request, State};
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::http::{Method, StatusCode, Uri};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse as _, Response};
use pushrail_adapters::identity::signing;
use pushrail_machine::query;
use pushrail_raft::replica::Replica;
use serde_json::{Value, json};

use crate::http::problem::HttpProblem;
use crate::issuer::key_selection_time;
use crate::operations::error::ApiError;
use crate::operations::status;

const CONFIGURATION_PATH: &str = "/.well-known/openid-configuration";
const KEYS_PATH: &str = "/.well-known/jwks.json";
/// Caches may keep a document for five minutes, so they drop a revoked key soon.
const CACHE_POLICY: &str = "public, max-age=300";

/// Adds the two documents to `routes`. They take precedence, because the issuer's URL can have any path.
pub(crate) fn add_routes(routes: Router, replica: Replica) -> Router {
    routes.layer(middleware::from_fn_with_state(replica, serve_discovery_documents))
}

async fn serve_discovery_documents(State(replica): State<Replica>, request: Request, next: Next) -> Response {
    let path = request.uri().path();
    let is_read = matches!(*request.method(), Method::GET | Method::HEAD);
    if !is_read || !(path.ends_with(CONFIGURATION_PATH) || path.ends_with(KEYS_PATH)) {
        return next.run(request).await;
    }
    let problem = match find_document(&replica, path) {
        Ok(Some(document)) => {
            let headers = [(CONTENT_TYPE, "application/json"), (CACHE_CONTROL, CACHE_POLICY)];
            return (StatusCode::OK, headers, document.to_string()).into_response();
        }
        Ok(None) => HttpProblem::no_such_path(path),
        Err(error) => HttpProblem::from_status(&status::from_read_error(error)),
    };
    ([(CACHE_CONTROL, "no-store")], problem.into_response()).into_response()
}

/// Returns the document at `path`, or `None` if the issuer is off or has another path.
fn find_document(replica: &Replica, path: &str) -> Result<Option<Value>, ApiError> {
    // Order: check the lease before reading the keys. While this node holds a lease, its state includes every
    // acknowledged revocation.
    if !replica.lease().is_held() {
        return Err(ApiError::Behind {
            reason: "this node is not in contact with a majority of the nodes".to_owned(),
        });
    }
    let view = replica.view();
    let issuer = query::issuer(&view)?;
    let Ok(url) = issuer.url.parse::<Uri>() else {
        return Ok(None);
    };
    let is_at = |name: &str| {
        let prefix = path.strip_suffix(name);
        prefix.is_some_and(|prefix| prefix.is_empty() || prefix == url.path().trim_end_matches('/'))
    };
    if is_at(KEYS_PATH) {
        let published = issuer.published_keys(key_selection_time(replica, &view)?);
        let keys: Vec<Value> = published
            .map(|(key, _)| signing::public_jwk(&key.id, &key.modulus))
            .collect();
        return Ok(Some(json!({ "keys": keys })));
    }
    Ok(is_at(CONFIGURATION_PATH).then(|| openid_configuration(&issuer.url)))
}

/// Builds the discovery document. It has no authorization endpoint, because nobody signs in to this issuer.
fn openid_configuration(url: &str) -> Value {
    json!({
        "issuer": url,
        "jwks_uri": format!("{url}{KEYS_PATH}"),
        "response_types_supported": ["id_token"],
        "subject_types_supported": ["public"],
        "id_token_signing_alg_values_supported": ["RS256"],
        "scopes_supported": ["openid"],
        "claims_supported": ["iss", "sub", "aud", "iat", "nbf", "exp", "jti"],
    })
}
