//! Decides whether to accept an API request, whichever port it arrives on. The steps are: check the API key and its
//! role, reserve memory, read the body within its limits, and check the tenant and the number of fields.
//!
//! Order: the body is read only after the caller is authorized, and is decoded only after its fields are counted.

pub(crate) mod body;

use std::time::{Duration, Instant};

use axum::body::{Body, Bytes};
use axum::extract::{Request, State};
use axum::http::Response;
use axum::http::request::Parts;
use axum::middleware::Next;
use pushrail_adapters::fair_share::{FairShareLimiter, FairSharePermit};
use pushrail_api::access::{self, Method};
use pushrail_api::v1::Access;
use pushrail_api::{NODE_HEADER, shape};
use pushrail_model::limits::{IMPORT_BYTES_MAX, REQUEST_BYTES_MAX};
use pushrail_raft::port::ClientConnection;
use pushrail_raft::runtime::has_too_many_disk_reads;
use tonic::Status;

use crate::admission::body::{BodyFraming, GRPC_PREFIX_BYTES};
use crate::auth::{AuthGuard, Caller, remote_address};
use crate::operations::error::ApiError;
use crate::operations::status;

/// The maximum total size of the requests in flight on a node. One tenant may use at most half of this amount. The same
/// limit of one half applies to each API key that is valid for all tenants.
const IN_FLIGHT_BYTES_MAX: usize = 256 * 1024 * 1024;
/// The bytes that each request reserves in addition to its body, so that the memory limit also limits the number of
/// requests.
const REQUEST_OVERHEAD_BYTES: usize = 32 * 1024;
/// The size limit for a request that carries no event. It leaves room for settings, a credential and a transform, even
/// if every byte is escaped.
const SMALL_REQUEST_BYTES_MAX: usize = 512 * 1024;
/// The maximum size of a request that contains a sample event, or the schema and example of an event type.
const SAMPLE_REQUEST_BYTES_MAX: usize = 4 * 1024 * 1024;
/// The largest request with a document to import, including the request's other fields.
pub(crate) const DOCUMENT_REQUEST_BYTES_MAX: usize = IMPORT_BYTES_MAX + 64;
/// The largest request that needs no key: a health check, reflection, or the console's sign-in.
pub(crate) const OPEN_REQUEST_BYTES_MAX: usize = 4 * 1024;
/// A request's API key is checked again if this much time has passed since the last check. An earlier check is
/// unnecessary, because revoking a key takes longer than this. A revocation that began after the last check cannot have
/// finished yet.
const KEY_RECHECK_INTERVAL: Duration = Duration::from_millis(10);

/// Admits requests. Cheap to clone.
#[derive(Clone)]
pub(crate) struct AdmissionControl {
    pub(crate) guard: AuthGuard,
    in_flight: FairShareLimiter,
}

/// An authorized caller. The HTTP API serves a request by making a gRPC call within the same process. It attaches this
/// value to that call to show that the request is already authorized and that its memory is reserved.
#[derive(Clone)]
pub(crate) struct AdmittedCaller {
    /// The caller, or `None` if this node requires no API keys.
    caller: Option<Caller>,
    checked: Instant,
}

impl AdmissionControl {
    pub(crate) fn new(guard: AuthGuard) -> Self {
        Self {
            guard,
            in_flight: FairShareLimiter::new(IN_FLIGHT_BYTES_MAX),
        }
    }

    /// Checks the key and the role for the gRPC method at `path`, and reserves memory for the request.
    pub(crate) fn admit(
        &self,
        path: &str,
        request: &Parts,
    ) -> Result<(AdmittedCaller, FairSharePermit), Status> {
        let admitted = self.authorize(path, request)?;
        let share = self.reserve_request_memory(admitted.caller.as_ref(), request)?;
        Ok((admitted, share))
    }

    /// Reserves memory for a request of an authorized caller, and records that the connection belongs to this caller.
    pub(crate) fn reserve_request_memory(
        &self,
        caller: Option<&Caller>,
        request: &Parts,
    ) -> Result<FairSharePermit, Status> {
        let holder = caller.map(Caller::resource_accounting_key);
        match (request.extensions.get::<ClientConnection>(), &holder) {
            (Some(client), Some(holder)) => client.set_authorized_identity(holder),
            (Some(client), None) => client.identify_by_address(),
            (None, _) => {}
        }
        let share = self
            .in_flight
            .try_acquire(&holder.unwrap_or_default(), REQUEST_OVERHEAD_BYTES);
        share.ok_or_else(|| status::from_write_error(body::BUSY))
    }

    fn authorize(&self, path: &str, request: &Parts) -> Result<AdmittedCaller, Status> {
        if has_too_many_disk_reads() {
            let resource = "reads that are waiting for the disk";
            return Err(status::from_write_error(ApiError::Busy { resource }));
        }
        let checked = Instant::now();
        let caller = self.guard.authorize(path, request)?;
        Ok(AdmittedCaller { caller, checked })
    }

    fn reauthorize_if_stale(
        &self,
        admitted: AdmittedCaller,
        path: &str,
        request: &Parts,
    ) -> Result<AdmittedCaller, Status> {
        if admitted.checked.elapsed() < KEY_RECHECK_INTERVAL {
            Ok(admitted)
        } else {
            self.authorize(path, request)
        }
    }

    async fn admit_and_forward(&self, request: Request, next: Next) -> Result<Response<Body>, Status> {
        let (mut head, body) = request.into_parts();
        let path = head.uri.path().to_owned();
        let (admitted, mut share) = match head.extensions.remove::<AdmittedCaller>() {
            Some(admitted) => (admitted, None),
            None => self
                .admit(&path, &head)
                .map(|(admitted, share)| (admitted, Some(share)))?,
        };
        let Some(method) = access::method(&path) else {
            return Ok(next.run(Request::from_parts(head, Body::empty())).await);
        };
        let body =
            body::read_and_reserve_memory(body, BodyFraming::Grpc, request_bytes_max(method), share.as_mut())
                .await;
        let body = body.map_err(status::from_write_error)?;
        let AdmittedCaller { caller, checked } = self.reauthorize_if_stale(admitted, &path, &head)?;
        let message = parse_grpc_frame(&body)?;
        shape::check_message(&method.input, message)
            .map_err(|error| status::from_write_error(ApiError::invalid(&error.field, error.why)))?;
        let mut recheck = None;
        if let Some(caller) = caller {
            caller.check_request_tenant(method, message).map_err(|error| {
                self.guard
                    .deny_caller(&caller, &path, remote_address(&head), error)
            })?;
            recheck = (method.access == Access::Read).then(|| head.clone());
            head.extensions.insert(caller);
        }
        let response = next.run(Request::from_parts(head, Body::from(body))).await;
        // A read call can wait for new events, so check the API key again. The caller must not see events that arrived
        // after its key was revoked.
        if let Some(head) = recheck
            && checked.elapsed() >= KEY_RECHECK_INTERVAL
        {
            self.guard
                .authenticate_request(&head)
                .map_err(status::from_read_error)?;
        }
        Ok(response)
    }
}

/// Returns the size limit of a method's encoded request.
pub(crate) fn request_bytes_max(method: &Method) -> usize {
    match method.access {
        Access::Publish => REQUEST_BYTES_MAX,
        _ if method.has_sample => SAMPLE_REQUEST_BYTES_MAX,
        _ if method.input.get_field_by_name("schema").is_some() => SAMPLE_REQUEST_BYTES_MAX,
        _ if method.input.get_field_by_name("document").is_some() => DOCUMENT_REQUEST_BYTES_MAX,
        Access::Unspecified
        | Access::Anybody
        | Access::Read
        | Access::ReadAll
        | Access::Write
        | Access::CreateLink
        | Access::CreateTenant
        | Access::Backup
        | Access::Operate => SMALL_REQUEST_BYTES_MAX,
    }
}

/// Runs the admission checks on a gRPC call, and passes the call to its service if they succeed.
pub(crate) async fn grpc_middleware(
    State(admission): State<AdmissionControl>,
    request: Request,
    next: Next,
) -> Response<Body> {
    let path = request.uri().path();
    let result = if path.starts_with("/pushrail.") {
        admission.admit_and_forward(request, next).await
    } else if path.starts_with("/grpc.health.") {
        forward_health_check(request, next).await
    } else {
        // Reflection is a streaming call, so its body is not read here. The reflection service limits the message size
        // itself.
        Ok(next.run(request).await)
    };
    result.unwrap_or_else(|status| {
        // Include this node's id in errors. When another node checks a new member's address, it calls without an API
        // key. Even if that call is rejected, the caller must learn which node responded.
        let mut response = status.into_http();
        response
            .headers_mut()
            .insert(NODE_HEADER, admission.guard.node_id().0.into());
        response
    })
}

async fn forward_health_check(request: Request, next: Next) -> Result<Response<Body>, Status> {
    let (head, body) = request.into_parts();
    let body = body::read_and_reserve_memory(body, BodyFraming::Grpc, OPEN_REQUEST_BYTES_MAX, None).await;
    let body = Body::from(body.map_err(status::from_read_error)?);
    Ok(next.run(Request::from_parts(head, body)).await)
}

/// Returns the message in a gRPC request body. The body must contain exactly one message.
fn parse_grpc_frame(body: &Bytes) -> Result<&[u8], Status> {
    match body.split_first_chunk::<GRPC_PREFIX_BYTES>() {
        Some(([0, length @ ..], message))
            if u32::try_from(message.len()) == Ok(u32::from_be_bytes(*length)) =>
        {
            Ok(message)
        }
        // gRPC specifies this code for an encoding that the server does not support.
        Some(([1, ..], _)) => Err(Status::unimplemented("compressed requests are not supported")),
        Some(_) | None => Err(Status::invalid_argument(
            "the request must be exactly one gRPC message",
        )),
    }
}

#[cfg(test)]
mod tests {
    use pushrail_fuzzer::Fuzzer;

    use super::*;

    #[test]
    fn fuzz_frame_needs_exactly_one_message() {
        Fuzzer::new([b"\0\0\0\0\x06\n\x04acme"])
            .with_cases(500)
            .run(|input| {
                if let Ok(message) = parse_grpc_frame(&Bytes::copy_from_slice(input)) {
                    let length = u32::try_from(message.len()).unwrap().to_be_bytes();
                    assert_eq!([&[0], &length[..], message].concat(), input);
                }
            });
    }
}
