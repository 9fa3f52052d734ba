//! The `pushrail.v1.Emails` service, which manages tenants' contacts and lists the emails to them.

use pushrail_api::v1::{
    self, Contacts, GetContactsRequest, GetContactsResponse, ListEmailsRequest, ListEmailsResponse,
    SetContactsRequest, SetContactsResponse, emails_server,
};
use pushrail_machine::query::emails::{self, StoredEmail};
use pushrail_machine::query::page::PageBudget;
use pushrail_machine::store::StoreReader;
use pushrail_model::email::{Email, EmailState, EmailTopic};
use pushrail_model::ids::TenantId;
use pushrail_model::limits;
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Tenant;
use tonic::Request;

use crate::convert;
use crate::grpc::page::PageRequest;
use crate::grpc::rpc::{RpcResult, WriteCall, read_result_to_response};
use crate::grpc::service;
use crate::operations::error::{ApiError, FieldError};
use crate::operations::{ApiOperations, parse};

service!(
    /// Manages contacts and lists emails.
    EmailsService
);

#[tonic::async_trait]
impl emails_server::Emails for EmailsService {
    async fn set_contacts(&self, request: Request<SetContactsRequest>) -> RpcResult<SetContactsResponse> {
        let call = WriteCall::new(&self.operations, request)?;
        call.run(ApiOperations::set_contacts).await
    }

    async fn get_contacts(&self, request: Request<GetContactsRequest>) -> RpcResult<GetContactsResponse> {
        read_result_to_response(self.find_contacts(request.into_inner()).await)
    }

    async fn list(&self, request: Request<ListEmailsRequest>) -> RpcResult<ListEmailsResponse> {
        read_result_to_response(self.list_page(request.into_inner()).await)
    }
}

impl EmailsService {
    async fn find_contacts(&self, request: GetContactsRequest) -> Result<GetContactsResponse, ApiError> {
        let id: TenantId = parse::id("tenant", &request.tenant)?;
        let freshness = parse::freshness(request.consistency.as_ref())?;
        let query = self.operations.query_tenant(freshness, &id, |view, tenant| {
            emails::contacts(view, Partition::for_tenant(&tenant.id), tenant.number)
        });
        let queried = query.await?;
        Ok(GetContactsResponse {
            contacts: Some(Contacts {
                tenant: request.tenant,
                addresses: queried.value,
            }),
            applied: queried.token.to_string(),
            age: queried.age.and_then(convert::length),
        })
    }

    async fn list_page(&self, request: ListEmailsRequest) -> Result<ListEmailsResponse, ApiError> {
        let freshness = parse::freshness(request.consistency.as_ref())?;
        let state = v1::EmailState::try_from(request.state).map_err(|_| {
            let reason = format!(
                "must be pending, sent, failed or cancelled, got {}",
                request.state
            );
            ApiError::Invalid(vec![FieldError::new("state", reason)])
        })?;
        let filter = ["emails", &request.tenant, state.as_str_name()];
        let page_request = PageRequest::parse(request.page_size, &request.page_token, &filter)?;
        let rows = page_request.rows;
        let after = page_request.after.clone();
        let list = move |view: &dyn StoreReader, tenant: Option<&Tenant>| {
            let keep = |email: &Email| {
                state == v1::EmailState::Unspecified || state == state_to_proto(email.progress.state)
            };
            let mut budget = PageBudget {
                rows,
                reads: limits::LIST_READS_MAX,
            };
            emails::list(view, tenant, keep, after.as_deref(), &mut budget)
        };
        let queried = if request.tenant.is_empty() {
            self.operations
                .query(freshness, move |view| list(view, None))
                .await?
        } else {
            let id: TenantId = parse::id("tenant", &request.tenant)?;
            self.operations
                .query_tenant(freshness, &id, move |view, tenant| list(view, Some(tenant)))
                .await?
        };
        Ok(ListEmailsResponse {
            emails: queried.value.rows.iter().map(email_to_proto).collect(),
            next_page_token: page_request.next_token(queried.value.next.as_deref()),
            applied: queried.token.to_string(),
            age: queried.age.and_then(convert::length),
        })
    }
}

fn email_to_proto(stored: &StoredEmail) -> v1::Email {
    let Email {
        address,
        content,
        progress,
        ..
    } = &stored.email;
    let topic = match content.topic {
        EmailTopic::Failing => v1::EmailTopic::Failing,
        EmailTopic::Disabled => v1::EmailTopic::Disabled,
        EmailTopic::DisableWarning => v1::EmailTopic::DisableWarning,
        EmailTopic::Recovered => v1::EmailTopic::Recovered,
        EmailTopic::DeadLettersExpiring => v1::EmailTopic::DeadLettersExpiring,
    };
    let is_pending = progress.state == EmailState::Pending;
    v1::Email {
        email: stored.id(),
        tenant: stored.tenant.id.to_string(),
        destination: content.destination.clone(),
        topic: topic.into(),
        address: address.clone(),
        state: state_to_proto(progress.state).into(),
        created: convert::moment(stored.key.created),
        attempts: progress.attempts,
        error: progress.error.clone(),
        next_attempt: convert::moment(progress.at).filter(|_| is_pending),
        finished: convert::moment(progress.at).filter(|_| !is_pending),
    }
}

fn state_to_proto(state: EmailState) -> v1::EmailState {
    match state {
        EmailState::Pending => v1::EmailState::Pending,
        EmailState::Sent => v1::EmailState::Sent,
        EmailState::Failed => v1::EmailState::Failed,
        EmailState::Cancelled => v1::EmailState::Cancelled,
    }
}
