//! The `pushrail.v1.Kinds` service, which describes the destination types. The descriptions come from the specs that
//! the adapters themselves use.

use pushrail_adapters::adapter::Adapter;
use pushrail_adapters::identity::FederatedPrincipal;
use pushrail_adapters::rules::{OutcomeClass, OutcomeRule, RuleEffect};
use pushrail_adapters::settings::value_type::ValueType;
use pushrail_adapters::setup::{self, DestinationDraft};
use pushrail_adapters::spec::{AdapterSpec, FieldPresence, FieldSpec};
use pushrail_adapters::{registry, retry_statuses};
use pushrail_api::v1::kinds_server;
use pushrail_api::v1::{
    self, FieldType, GetKindRequest, GetKindResponse, Kind, KindField, KindRule, ListKindsRequest,
    ListKindsResponse, RuleClass, SetupKindRequest, SetupKindResponse, SetupStep,
};
use pushrail_machine::query;
use pushrail_model::event::EventType;
use pushrail_model::ids::TenantId;
use pushrail_model::limits;
use tonic::{Request, Response};

use crate::auth::Caller;
use crate::convert;
use crate::grpc::deadline::call_deadline;
use crate::grpc::rpc::{RpcResult, read_response};
use crate::grpc::service;
use crate::operations::error::{ApiError, ObjectType};
use crate::operations::settings::validator::Validator;
use crate::operations::status;

/// The placeholder in setup steps if the tenant's subject is unknown.
const SUBJECT: &str = "SUBJECT_OF_THE_TENANT";

service!(
    /// Describes the destination types.
    Kinds
);

#[tonic::async_trait]
impl kinds_server::Kinds for Kinds {
    async fn get(&self, request: Request<GetKindRequest>) -> RpcResult<GetKindResponse> {
        let name = request.into_inner().kind;
        match registry::find_adapter(&name) {
            Some(adapter) => Ok(Response::new(GetKindResponse {
                kind: Some(offered(adapter, self.has_issuer().map_err(status::read)?)),
            })),
            None => Err(status::read(ApiError::NotFound {
                object_type: ObjectType::Kind,
                id: name,
            })),
        }
    }

    async fn list(&self, _: Request<ListKindsRequest>) -> RpcResult<ListKindsResponse> {
        let has_issuer = self.has_issuer().map_err(status::read)?;
        let mut kinds: Vec<Kind> = registry::all_adapters()
            .iter()
            .map(|adapter| offered(*adapter, has_issuer))
            .collect();
        kinds.sort_by(|one, other| one.kind.cmp(&other.kind));
        Ok(Response::new(ListKindsResponse { kinds }))
    }

    async fn setup(&self, request: Request<SetupKindRequest>) -> RpcResult<SetupKindResponse> {
        read_response(self.steps_for_caller(&request).await)
    }
}

impl Kinds {
    fn has_issuer(&self) -> Result<bool, ApiError> {
        Ok(query::issuer(&self.operations.replica().view())?.is_enabled())
    }

    /// Returns the setup steps. If they need the tenant's subject, it is filled in for a caller that may read the tenant.
    async fn steps_for_caller(
        &self,
        call: &Request<SetupKindRequest>,
    ) -> Result<SetupKindResponse, ApiError> {
        let request = call.get_ref();
        let issuer = query::issuer(&self.operations.replica().view())?;
        let example = issuer.is_enabled().then_some(FederatedPrincipal {
            issuer: &issuer.url,
            subject: SUBJECT,
        });
        let mut steps = setup_steps(request, example)?;
        let needs_subject = |step: &SetupStep| step.text.contains(SUBJECT) || step.code.contains(SUBJECT);
        if example.is_none() || !steps.steps.iter().any(needs_subject) {
            return Ok(steps);
        }
        let caller = call.extensions().get::<Caller>();
        let tenant = request.tenant_name.parse::<TenantId>().ok();
        if let Some(tenant) = tenant.filter(|tenant| caller.is_none_or(|caller| caller.reads(tenant))) {
            match self.operations.subject(&tenant, call_deadline(call)).await {
                Ok(found) => {
                    let (issuer, subject) = (found.issuer.as_str(), found.subject.as_str());
                    return setup_steps(request, Some(FederatedPrincipal { issuer, subject }));
                }
                Err(ApiError::NotFound { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        let warning =
            "tenant_name: must name a tenant that you can read, because keyless access needs its subject";
        steps.warnings.push(warning.to_owned());
        Ok(steps)
    }
}

fn setup_steps(
    request: &SetupKindRequest,
    principal: Option<FederatedPrincipal<'_>>,
) -> Result<SetupKindResponse, ApiError> {
    if registry::find_adapter(&request.kind).is_none() {
        return Err(ApiError::NotFound {
            object_type: ObjectType::Kind,
            id: request.kind.clone(),
        });
    }
    let or = |given: &str, default: &str| if given.is_empty() { default } else { given }.to_owned();
    let mut validator = Validator::default();
    validator.size("settings", &request.settings, limits::SETTINGS_BYTES_MAX);
    validator.size("credential", &request.credential, limits::CREDENTIAL_BYTES_MAX);
    let tenant: Option<TenantId> = validator.id("tenant_name", &or(&request.tenant_name, "TENANT"));
    let event_type: Option<EventType> = validator.id("event_type", &or(&request.event_type, "order.paid"));
    let (tenant, event_type) = validator.finish(tenant.zip(event_type))?;

    let mut validator = Validator::default();
    let made = validator.adapter_result(setup::generate_steps(DestinationDraft {
        kind: &request.kind,
        settings: &request.settings,
        credential: &request.credential,
        tenant: tenant.as_str(),
        event_type: event_type.as_str(),
        principal,
    }));
    let made = validator.finish(made)?;
    let steps = made.steps.into_iter().map(|step| SetupStep {
        text: step.text,
        language: step.language.to_owned(),
        code: step.code,
    });
    Ok(SetupKindResponse {
        steps: steps.collect(),
        issuer: principal.map_or("", |principal| principal.issuer).to_owned(),
        warnings: made.warnings.iter().map(ToString::to_string).collect(),
    })
}

/// Returns a destination's response rules. The list is empty if this version does not know the destination's type.
pub(super) fn rules_of(destination: &v1::Destination) -> Vec<KindRule> {
    let Some(adapter) = registry::find_adapter(&destination.kind) else {
        return Vec::new();
    };
    let table = retry_statuses::effective_rules(adapter.spec(), destination.settings.as_bytes());
    table.iter().map(rule).collect()
}

/// Describes a destination type as the cluster offers it. Without an issuer, only a stored key gives access.
fn offered(adapter: &dyn Adapter, has_issuer: bool) -> Kind {
    let mut kind = message(adapter.spec());
    if has_issuer {
        return kind;
    }
    let keyless = adapter.keyless_fields();
    for field in &mut kind.settings {
        field.unavailable = keyless.settings.contains(&field.name.as_str());
    }
    for field in &mut kind.credential {
        if keyless.stored_key.contains(&field.name.as_str()) {
            field.set_presence(v1::Presence::Required);
        }
    }
    kind
}

fn message(spec: &AdapterSpec) -> Kind {
    Kind {
        kind: spec.kind.to_owned(),
        family: spec.family.name().to_owned(),
        description: spec.summary.to_owned(),
        settings: spec.settings.iter().map(field).collect(),
        credential: spec.credential.iter().map(field).collect(),
        rules: spec.rules().map(rule).collect(),
        repeats: spec.deduplication.to_owned(),
        batch_events_max: u32::try_from(spec.batch.events_max).unwrap_or(u32::MAX),
    }
}

fn field(field: &FieldSpec) -> KindField {
    let (presence, default_value) = match field.presence {
        FieldPresence::Required => (v1::Presence::Required, ""),
        FieldPresence::Generated => (v1::Presence::Made, ""),
        FieldPresence::Default(value) => (v1::Presence::Default, value),
    };
    KindField {
        name: field.name.to_owned(),
        presence: i32::from(presence),
        default_value: default_value.to_owned(),
        form: field.form.to_string(),
        description: field.docs.to_owned(),
        example: field.example.to_owned(),
        ..typed(&field.form)
    }
}

/// Converts a field's type and limits.
fn typed(form: &ValueType) -> KindField {
    let of = |r#type: FieldType| KindField {
        r#type: i32::from(r#type),
        ..KindField::default()
    };
    match form {
        ValueType::Text(_) => of(FieldType::Text),
        ValueType::Secret(_) => of(FieldType::Secret),
        ValueType::Url => of(FieldType::Url),
        ValueType::Server { .. } | ValueType::Servers { .. } => of(FieldType::Server),
        ValueType::Number { min, max } => KindField {
            min: *min,
            max: *max,
            ..of(FieldType::Number)
        },
        ValueType::Choice(choices) => KindField {
            choices: choices.iter().map(|choice| (*choice).to_owned()).collect(),
            ..of(FieldType::Choice)
        },
        ValueType::Flag => of(FieldType::Flag),
        ValueType::Duration { max } => KindField {
            longest: convert::length(*max),
            ..of(FieldType::Duration)
        },
        ValueType::Size { max } => KindField {
            max: u64::try_from(*max).unwrap_or(u64::MAX),
            ..of(FieldType::Size)
        },
        ValueType::Map(_) => of(FieldType::Map),
        ValueType::Group(fields) => KindField {
            fields: fields.iter().map(field).collect(),
            ..of(FieldType::Group)
        },
    }
}

fn rule(rule: &OutcomeRule) -> KindRule {
    let (class, cause) = match rule.class {
        OutcomeClass::Delivered => (RuleClass::Delivered, v1::Cause::Unspecified),
        OutcomeClass::Transient(cause) => (RuleClass::Transient, convert::cause(cause)),
        OutcomeClass::Permanent(cause) => (RuleClass::Permanent, convert::cause(cause)),
    };
    KindRule {
        on: rule.condition.to_string(),
        class: i32::from(class),
        cause: i32::from(cause),
        disables_destination: rule.effects == RuleEffect::DisableDestination,
        floors: rule.effects == RuleEffect::MinimumDelay,
        why: rule.explanation.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kind_shows_every_rule_in_the_order_in_which_it_is_tried() {
        let spec = registry::find_adapter("webhook").unwrap().spec();

        let kind = message(spec);

        let shown: Vec<&str> = kind.rules.iter().map(|rule| rule.on.as_str()).collect();
        let tried: Vec<String> = spec.rules().map(|rule| rule.condition.to_string()).collect();
        assert_eq!(shown, tried);
        let gone = kind.rules.iter().find(|rule| rule.on == "status 410").unwrap();
        assert_eq!(gone.class(), RuleClass::Permanent);
        assert!(gone.disables_destination);
    }
}
