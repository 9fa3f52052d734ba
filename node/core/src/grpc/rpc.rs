//! The steps that the services' methods share: finding a write's deadline and actor, handling its request id, and
//! converting a result to a gRPC response or status.

use std::time::Duration;

use pushrail_model::change::Actor;
use tokio::time::Instant;
use tonic::{Request, Response, Status};

use crate::grpc::caller;
use crate::grpc::deadline::{call_deadline_with_timeout, default_call_deadline};
use crate::operations::error::ApiError;
use crate::operations::{ApiOperations, status};

/// The result of a gRPC method.
pub(super) type RpcResult<T> = Result<Response<T>, Status>;

/// Converts the result of a call that changes nothing.
pub(super) fn read_result_to_response<T>(result: Result<T, ApiError>) -> RpcResult<T> {
    result.map(Response::new).map_err(status::from_read_error)
}

/// Converts the result of a write that is safe to repeat. A write that records its actor uses [`WriteCall`].
pub(super) fn write_result_to_response<T>(result: Result<T, ApiError>) -> RpcResult<T> {
    result.map(Response::new).map_err(status::from_write_error)
}

/// A write request with its actor and deadline.
pub(super) struct WriteCall<'a, T> {
    operations: &'a ApiOperations,
    request: Request<T>,
    actor: Actor,
    deadline: Instant,
    to_status: fn(ApiError) -> Status,
}

impl<'a, T> WriteCall<'a, T> {
    /// Prepares a write that is safe to repeat. Fails if the actor's name is invalid.
    pub(super) fn new(operations: &'a ApiOperations, request: Request<T>) -> Result<Self, Status> {
        Ok(Self {
            deadline: default_call_deadline(&request),
            actor: caller::request_actor(operations, &request).map_err(status::from_write_error)?,
            to_status: status::from_write_error,
            operations,
            request,
        })
    }

    /// Marks the write as safe to repeat only if its request id is not empty.
    pub(super) fn idempotent_if_request_id_set(mut self, request_id: fn(&T) -> &str) -> Self {
        self.to_status = status::write_error_mapper(request_id(self.request.get_ref()));
        self
    }

    /// Makes the request id specific to the caller's tenant, as [`caller::scope_request_id_to_tenant`] describes.
    pub(super) fn with_tenant_scoped_request_id(
        mut self,
        request_id: fn(&mut T) -> &mut String,
    ) -> Result<Self, Status> {
        self.request = caller::scope_request_id_to_tenant(self.operations, self.request, request_id)
            .map_err(self.to_status)?;
        Ok(self)
    }

    /// Replaces the default timeout. The caller's timeout still applies if it is shorter.
    pub(super) fn with_timeout(mut self, timeout: Duration) -> Self {
        self.deadline = call_deadline_with_timeout(&self.request, timeout);
        self
    }

    /// Runs the write and converts its result.
    pub(super) async fn run<R, F: Future<Output = Result<R, ApiError>>>(
        self,
        write: impl FnOnce(&'a ApiOperations, T, Actor, Instant) -> F,
    ) -> RpcResult<R> {
        let request = self.request.into_inner();
        let result = Box::pin(write(self.operations, request, self.actor, self.deadline)).await;
        result.map(Response::new).map_err(self.to_status)
    }
}
