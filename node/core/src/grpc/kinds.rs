//! The `pushrail.v1.Kinds` service, which describes the destination types. The descriptions come from the specs that
//! the adapters themselves use.

use pushrail_adapters::adapter::Adapter;
use pushrail_adapters::identity::FederatedPrincipal;
use pushrail_adapters::rules::{OutcomeClass, OutcomeRule, RuleEffect};
use pushrail_adapters::settings::value_type::ValueType;
use pushrail_adapters::setup::{self, DestinationDraft};
use pushrail_adapters::spec::{AdapterSpec, FieldRequirement, FieldSpec};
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
use crate::grpc::deadline::default_call_deadline;
use crate::grpc::rpc::{RpcResult, read_result_to_response};
use crate::grpc::service;
use crate::operations::error::{ApiError, ObjectType};
use crate::operations::settings::validator::FieldValidator;
use crate::operations::status;

/// The placeholder in setup steps if the tenant's subject is unknown.
const SUBJECT_PLACEHOLDER: &str = "SUBJECT_OF_THE_TENANT";

service!(
    /// Describes the destination types.
    KindsService
);

#[tonic::async_trait]
impl kinds_server::Kinds for KindsService {
    async fn get(&self, request: Request<GetKindRequest>) -> RpcResult<GetKindResponse> {
        let name = request.into_inner().kind;
        match registry::find_adapter(&name) {
            Some(adapter) => Ok(Response::new(GetKindResponse {
                kind: Some(describe_kind(
                    adapter,
                    self.has_issuer().map_err(status::from_read_error)?,
                )),
            })),
            None => Err(status::from_read_error(ApiError::NotFound {
                object_type: ObjectType::Kind,
                id: name,
            })),
        }
    }

    async fn list(&self, _: Request<ListKindsRequest>) -> RpcResult<ListKindsResponse> {
        let has_issuer = self.has_issuer().map_err(status::from_read_error)?;
        let mut kinds: Vec<Kind> = registry::all_adapters()
            .iter()
            .map(|adapter| describe_kind(*adapter, has_issuer))
            .collect();
        kinds.sort_by(|left, right| left.kind.cmp(&right.kind));
        Ok(Response::new(ListKindsResponse { kinds }))
    }

    async fn setup(&self, request: Request<SetupKindRequest>) -> RpcResult<SetupKindResponse> {
        read_result_to_response(self.setup_steps_for_caller(&request).await)
    }
}

impl KindsService {
    fn has_issuer(&self) -> Result<bool, ApiError> {
        Ok(query::issuer(&self.operations.replica().view())?.is_enabled())
    }

    /// Returns the setup steps. If they need the tenant's subject, it is filled in for a caller that may read the
    /// tenant.
    async fn setup_steps_for_caller(
        &self,
        call: &Request<SetupKindRequest>,
    ) -> Result<SetupKindResponse, ApiError> {
        let request = call.get_ref();
        let issuer = query::issuer(&self.operations.replica().view())?;
        let example = issuer.is_enabled().then_some(FederatedPrincipal {
            issuer: &issuer.url,
            subject: SUBJECT_PLACEHOLDER,
        });
        let mut steps = setup_steps(request, example)?;
        let needs_subject = |step: &SetupStep| {
            step.text.contains(SUBJECT_PLACEHOLDER) || step.code.contains(SUBJECT_PLACEHOLDER)
        };
        if example.is_none() || !steps.steps.iter().any(needs_subject) {
            return Ok(steps);
        }
        let caller = call.extensions().get::<Caller>();
        let tenant = request.tenant_name.parse::<TenantId>().ok();
        if let Some(tenant) = tenant.filter(|tenant| caller.is_none_or(|caller| caller.can_read(tenant))) {
            match self
                .operations
                .get_or_create_subject(&tenant, default_call_deadline(call))
                .await
            {
                Ok(found) => {
                    let issuer = found.issuer.as_str();
                    let subject = found.subject.as_str();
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
    let or_default = |input: &str, default: &str| if input.is_empty() { default } else { input }.to_owned();
    let mut validator = FieldValidator::default();
    validator.check_length("settings", &request.settings, limits::SETTINGS_BYTES_MAX);
    validator.check_length("credential", &request.credential, limits::CREDENTIAL_BYTES_MAX);
    let tenant: Option<TenantId> =
        validator.parse_id("tenant_name", &or_default(&request.tenant_name, "TENANT"));
    let event_type: Option<EventType> =
        validator.parse_id("event_type", &or_default(&request.event_type, "order.paid"));
    let (tenant, event_type) = validator.into_result(tenant.zip(event_type))?;

    let mut validator = FieldValidator::default();
    let generated = validator.collect_adapter_errors(setup::generate_steps(DestinationDraft {
        kind: &request.kind,
        settings: &request.settings,
        credential: &request.credential,
        tenant: tenant.as_str(),
        event_type: event_type.as_str(),
        principal,
    }));
    let generated = validator.into_result(generated)?;
    let steps = generated.steps.into_iter().map(|step| SetupStep {
        text: step.text,
        language: step.language.to_owned(),
        code: step.code,
    });
    Ok(SetupKindResponse {
        steps: steps.collect(),
        issuer: principal.map_or("", |principal| principal.issuer).to_owned(),
        warnings: generated.warnings.iter().map(ToString::to_string).collect(),
    })
}

/// Returns a destination's response rules. The list is empty if this version does not know the destination's type.
pub(super) fn response_rules(destination: &v1::Destination) -> Vec<KindRule> {
    let Some(adapter) = registry::find_adapter(&destination.kind) else {
        return Vec::new();
    };
    let table = retry_statuses::effective_rules(adapter.spec(), destination.settings.as_bytes());
    table.iter().map(rule_to_proto).collect()
}

/// Describes a destination type as the cluster offers it. Without an issuer, only a stored key gives access.
fn describe_kind(adapter: &dyn Adapter, has_issuer: bool) -> Kind {
    let mut kind = spec_to_proto(adapter.spec());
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

fn spec_to_proto(spec: &AdapterSpec) -> Kind {
    Kind {
        kind: spec.kind.to_owned(),
        family: spec.family.name().to_owned(),
        description: spec.summary.to_owned(),
        settings: spec.settings.iter().map(field_to_proto).collect(),
        credential: spec.credential.iter().map(field_to_proto).collect(),
        rules: spec.rules().map(rule_to_proto).collect(),
        repeats: spec.deduplication.to_owned(),
        batch_events_max: u32::try_from(spec.batch.events_max).unwrap_or(u32::MAX),
    }
}

fn field_to_proto(field: &FieldSpec) -> KindField {
    let (presence, default_value) = match field.presence {
        FieldRequirement::Required => (v1::Presence::Required, ""),
        FieldRequirement::Generated => (v1::Presence::Made, ""),
        FieldRequirement::Default(value) => (v1::Presence::Default, value),
    };
    KindField {
        name: field.name.to_owned(),
        presence: i32::from(presence),
        default_value: default_value.to_owned(),
        form: field.form.to_string(),
        description: field.docs.to_owned(),
        example: field.example.to_owned(),
        ..field_type_to_proto(&field.form)
    }
}

/// Converts a field's type and limits.
fn field_type_to_proto(form: &ValueType) -> KindField {
    let with_type = |r#type: FieldType| KindField {
        r#type: i32::from(r#type),
        ..KindField::default()
    };
    match form {
        ValueType::Text(_) => with_type(FieldType::Text),
        ValueType::Secret(_) => with_type(FieldType::Secret),
        ValueType::Url => with_type(FieldType::Url),
        ValueType::Server { .. } | ValueType::Servers { .. } => with_type(FieldType::Server),
        ValueType::Number { min, max } => KindField {
            min: *min,
            max: *max,
            ..with_type(FieldType::Number)
        },
        ValueType::Choice(choices) => KindField {
            choices: choices.iter().map(|choice| (*choice).to_owned()).collect(),
            ..with_type(FieldType::Choice)
        },
        ValueType::Flag => with_type(FieldType::Flag),
        ValueType::Duration { max } => KindField {
            longest: convert::length(*max),
            ..with_type(FieldType::Duration)
        },
        ValueType::Size { max } => KindField {
            max: u64::try_from(*max).unwrap_or(u64::MAX),
            ..with_type(FieldType::Size)
        },
        ValueType::Map(_) => with_type(FieldType::Map),
        ValueType::Group(fields) => KindField {
            fields: fields.iter().map(field_to_proto).collect(),
            ..with_type(FieldType::Group)
        },
    }
}

fn rule_to_proto(rule: &OutcomeRule) -> KindRule {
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
    fn kind_lists_rules_in_evaluation_order() {
        let spec = registry::find_adapter("webhook").unwrap().spec();

        let kind = spec_to_proto(spec);

        let shown: Vec<&str> = kind.rules.iter().map(|rule| rule.on.as_str()).collect();
        let tried: Vec<String> = spec.rules().map(|rule| rule.condition.to_string()).collect();
        assert_eq!(shown, tried);
        let gone = kind.rules.iter().find(|rule| rule.on == "status 410").unwrap();
        assert_eq!(gone.class(), RuleClass::Permanent);
        assert!(gone.disables_destination);
    }
}
