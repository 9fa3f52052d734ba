//! Validates filters and transforms, and runs them on sample events before they are saved.

mod samples;

use std::sync::Arc;

use pushrail_adapters::fair_share::FairSharePermit;
use pushrail_adapters::webhooks::request_template::{EventHeaderValues, RequestTemplate};
use pushrail_api::v1::{
    PreviewTransformRequest, PreviewTransformResponse, RecentEvents, RequestHead, TestRouteRequest,
    TestRouteResponse, TransformResult,
};
use pushrail_machine::query::config;
use pushrail_machine::store::StoreReader;
use pushrail_model::destination::DestinationSpec;
use pushrail_model::ids::{DestinationId, TenantId};
use pushrail_model::route::{Patterns, Route};
use pushrail_model::tenant::Tenant;
use pushrail_raft::state::view::Freshness;
use pushrail_scripts::{SOURCE_BYTES_MAX, ScriptError, ScriptEvent, ScriptKind, TransformOutput};

use crate::operations::ApiOperations;
use crate::operations::error::{ApiError, ObjectType};
use crate::operations::settings::validator::FieldValidator;
use crate::operations::{parse, patterns};
use crate::transform;

/// The maximum number of concurrent previews and route tests on one node. Each holds up to 8 MiB of recent events. One
/// tenant may run at most half of them.
pub(super) const PREVIEWS_MAX: usize = 16;

impl ApiOperations {
    fn reserve_preview_slot(&self, tenant: &TenantId) -> Result<FairSharePermit, ApiError> {
        let slot = self.inner.previews.try_acquire(tenant.as_str(), 1);
        slot.ok_or(ApiError::Busy {
            resource: "previews and route tests in progress (at most 8 for one tenant)",
        })
    }

    /// Checks a script before it is saved or previewed. An empty source means that there is no script.
    pub(super) async fn check_script(
        &self,
        tenant: &TenantId,
        kind: ScriptKind,
        source: &str,
    ) -> Result<(), ApiError> {
        if source.is_empty() {
            return Ok(());
        }
        let field = match kind {
            ScriptKind::Filter => "filter",
            ScriptKind::Transform => "transform",
        };
        if kind == ScriptKind::Filter && is_string_or_object_literal(source) {
            let reason = "a filter that is only a string or an object would match every event; write a JavaScript \
                       condition, such as `data.total > 100`";
            return Err(ApiError::invalid(field, reason));
        }
        let checked = self
            .inner
            .scripts
            .check_script(tenant.as_str(), kind, source)
            .await;
        checked.map_err(|error| match error {
            ScriptError::Unavailable(reason) => ApiError::ScriptsUnavailable { reason },
            ScriptError::Failed { .. } => ApiError::invalid(field, error.to_string()),
        })
    }

    /// Checks a filter unless it equals the `saved` filter, which may predate some of the checks. The comparison
    /// ignores line endings and surrounding whitespace, because HTML forms change them.
    pub(super) async fn check_changed_filter(
        &self,
        tenant: &TenantId,
        filter: &str,
        saved: &str,
    ) -> Result<(), ApiError> {
        let is_saved = !saved.is_empty() && filter.trim().lines().eq(saved.trim().lines());
        if is_saved && filter.len() <= SOURCE_BYTES_MAX {
            return Ok(());
        }
        self.check_script(tenant, ScriptKind::Filter, filter).await
    }

    /// Checks the filter of a new destination's subscription.
    pub(super) async fn check_subscription_filter(
        &self,
        tenant: &TenantId,
        filter: &str,
    ) -> Result<(), ApiError> {
        let mut checked = self.check_script(tenant, ScriptKind::Filter, filter).await;
        if let Err(ApiError::Invalid(errors)) = &mut checked {
            for error in errors {
                error.field.insert_str(0, "subscription.");
            }
        }
        checked
    }

    /// Tests a route against sample events.
    pub(crate) async fn test_route(&self, request: TestRouteRequest) -> Result<TestRouteResponse, ApiError> {
        let tenant: TenantId = parse::id("tenant", &request.tenant)?;
        let _slot = self.reserve_preview_slot(&tenant)?;
        let (routes, (mut events, mut recent)) = self.read_routes_and_events(&tenant).await?;
        let saved = routes.iter().find(|route| route.id.as_str() == request.route);
        if saved.is_none() && !request.route.is_empty() {
            return Err(ApiError::NotFound {
                object_type: ObjectType::Route,
                id: request.route,
            });
        }
        let patterns = match saved.filter(|_| request.pattern.is_none() && request.patterns.is_empty()) {
            Some(route) => route.patterns.clone(),
            None => {
                let all = request.patterns.is_empty().then(|| "**".to_owned());
                let mut validator = FieldValidator::default();
                let requested =
                    patterns::from_request(&mut validator, request.pattern.or(all), &request.patterns, None);
                validator.into_result(requested)?
            }
        };
        let saved_filter = saved.map_or("", |route| route.filter.as_str());
        let filter = request.filter.as_deref().unwrap_or(saved_filter);
        self.check_changed_filter(&tenant, filter, saved_filter).await?;
        events.retain(|event| type_matches(&patterns, event));
        let sample = match request.sample {
            Some(sample) => Some(samples::from_request(self, &tenant, sample).await?),
            None => events.first().cloned(),
        };

        let route = [(&patterns, filter)];
        let mut response = TestRouteResponse {
            disabled: saved.is_some_and(|route| route.disabled),
            warnings: self.pattern_checker(&tenant).await.warnings(&patterns),
            ..TestRouteResponse::default()
        };
        if let Some(sample) = sample {
            let result = self
                .match_routes(&tenant, &route, std::slice::from_ref(&sample))
                .await
                .pop();
            response.matches = Some(matches!(result, Some(Ok(true))));
            response.type_matches = type_matches(&patterns, &sample);
            response.error = result
                .and_then(Result::err)
                .map(|error| error.to_string())
                .unwrap_or_default();
            response.event = sample.id;
        }
        tally_results(
            &mut recent,
            &events,
            self.match_routes(&tenant, &route, &events).await,
        );
        response.recent = Some(recent);
        Ok(response)
    }

    /// Runs a transform on sample events.
    pub(crate) async fn preview_transform(
        &self,
        request: PreviewTransformRequest,
    ) -> Result<PreviewTransformResponse, ApiError> {
        let tenant: TenantId = parse::id("tenant", &request.tenant)?;
        let _slot = self.reserve_preview_slot(&tenant)?;
        let (routes, (mut events, mut recent)) = self.read_routes_and_events(&tenant).await?;
        let mut spec = self.spec_for_preview(&tenant, &request.destination).await?;
        spec.transform = request.transform.unwrap_or(spec.transform);
        if spec.transform.is_empty() {
            return Err(ApiError::invalid(
                "transform",
                "required, unless you specify a destination that has a transform",
            ));
        }
        self.check_script(&tenant, ScriptKind::Transform, &spec.transform)
            .await?;
        let relevant_routes = routes
            .iter()
            .filter(|route| route.destination_id.as_str() == request.destination);
        let relevant_routes: Vec<_> = relevant_routes
            .map(|route| (&route.patterns, route.filter.as_str()))
            .collect();
        if !relevant_routes.is_empty() {
            let mut selected = self
                .match_routes(&tenant, &relevant_routes, &events)
                .await
                .into_iter();
            events.retain(|_| matches!(selected.next(), Some(Ok(true))));
        }
        let sample = match request.sample {
            Some(sample) => Some(samples::from_request(self, &tenant, sample).await?),
            None => events.first().cloned(),
        };

        let run = |events| transform::run(&self.inner.scripts, tenant.as_str(), &spec, events);
        let mut response = PreviewTransformResponse::default();
        if let Some(sample) = sample {
            response.event.clone_from(&sample.id);
            match run(vec![sample.clone()]).await.pop().transpose() {
                Ok(output) => {
                    response.request = output
                        .as_ref()
                        .and_then(|output| preview_webhook_request(&spec, &sample, output));
                    response.result = output.map(output_to_proto);
                }
                Err(error) => response.error = error.to_string(),
            }
        }
        let outputs = run(events.clone()).await.into_iter();
        tally_results(
            &mut recent,
            &events,
            outputs.map(|output| Ok(!output?.cancel)).collect(),
        );
        response.recent = Some(recent);
        Ok(response)
    }

    /// Returns the tenant's routes and recent events. The read is linearizable, because a preview usually follows a
    /// change.
    async fn read_routes_and_events(
        &self,
        tenant: &TenantId,
    ) -> Result<(Vec<Route>, (Vec<ScriptEvent>, RecentEvents)), ApiError> {
        let query = |view: &dyn StoreReader, tenant: &Tenant| {
            Ok((config::routes(view, tenant)?, samples::read_recent(view, tenant)?))
        };
        Ok(self
            .query_tenant(Freshness::Linearizable, tenant, query)
            .await?
            .value)
    }

    /// Returns the settings of a saved destination, or of an example webhook if none is specified.
    async fn spec_for_preview(
        &self,
        tenant: &TenantId,
        destination: &str,
    ) -> Result<DestinationSpec, ApiError> {
        if destination.is_empty() {
            return Ok(DestinationSpec {
                kind: transform::WEBHOOK.to_owned(),
                settings: r#"{"url":"https://example.com/hook"}"#.into(),
                ..DestinationSpec::default()
            });
        }
        let id: DestinationId = parse::id("destination", destination)?;
        let query = move |view: &dyn StoreReader, tenant: &Tenant| config::destination(view, tenant, &id);
        let found = self.find_in_tenant(tenant, query).await?;
        found.map(|found| found.spec).ok_or_else(|| ApiError::NotFound {
            object_type: ObjectType::Destination,
            id: destination.to_owned(),
        })
    }

    /// Returns, for each event, whether any of these routes selects it. A route is given as its patterns and filter.
    async fn match_routes(
        &self,
        tenant: &TenantId,
        routes: &[(&Patterns, &str)],
        events: &[ScriptEvent],
    ) -> Vec<Result<bool, ScriptError>> {
        let sources: Vec<Arc<str>> = routes
            .iter()
            .map(|(_, filter)| if filter.is_empty() { "true" } else { filter }.into())
            .collect();
        let with_filters = |event: &ScriptEvent| {
            let relevant_routes = routes
                .iter()
                .zip(&sources)
                .filter(|((patterns, _), _)| type_matches(patterns, event));
            // Clear the id, because real filters run before an event has one.
            (
                ScriptEvent {
                    id: String::new(),
                    ..event.clone()
                },
                relevant_routes.map(|(_, source)| Arc::clone(source)).collect(),
            )
        };
        let results = self
            .inner
            .scripts
            .run_filters(tenant.as_str(), events.iter().map(with_filters).collect())
            .await;
        let any = |results: Vec<Result<bool, ScriptError>>| {
            if results.iter().any(|result| matches!(result, Ok(true))) {
                Ok(true)
            } else {
                results.into_iter().find(Result::is_err).unwrap_or(Ok(false))
            }
        };
        results.into_iter().map(any).collect()
    }
}

/// Whether a filter is a string or object literal instead of a condition. Users make this mistake in two ways: they put
/// extra quotes around a condition, or they write an object to match against, as other products allow.
fn is_string_or_object_literal(source: &str) -> bool {
    let source = source.trim();
    let quoted =
        |quote| source.starts_with(quote) && source.ends_with(quote) && source.matches(quote).count() == 2;
    (source.starts_with('{') && source.ends_with('}')) || quoted('"') || quoted('\'')
}

fn type_matches(patterns: &Patterns, event: &ScriptEvent) -> bool {
    event
        .event_type
        .parse()
        .is_ok_and(|event_type| patterns.matches(&event_type))
}

fn tally_results(recent: &mut RecentEvents, events: &[ScriptEvent], results: Vec<Result<bool, ScriptError>>) {
    for (event, result) in events.iter().zip(results).rev() {
        match result {
            Ok(matches) => recent.matched += u32::from(matches),
            Err(error) => {
                recent.failed += 1;
                (recent.failed_event, recent.error) = (event.id.clone(), error.to_string());
            }
        }
    }
}

/// Returns the request that would carry a transform's output to a webhook.
fn preview_webhook_request(
    spec: &DestinationSpec,
    event: &ScriptEvent,
    output: &TransformOutput,
) -> Option<RequestHead> {
    if spec.kind != transform::WEBHOOK || output.cancel {
        return None;
    }
    let outline = RequestTemplate::from_settings(&spec.settings)?;
    let overrides = transform::TransformedRequest::from_output(output)
        .overrides(&spec.kind)
        .ok()?;
    let (method, url) = outline.method_and_url(overrides.as_ref());
    let about = EventHeaderValues {
        id: &event.id,
        event_type: &event.event_type,
        content_type: &output.content_type,
        attributes: &event.attributes,
        trace: None,
    };
    Some(RequestHead {
        url: url.to_string(),
        method: method.to_string(),
        headers: outline.preview_headers(about, overrides.as_ref()),
        ..RequestHead::default()
    })
}

fn output_to_proto(output: TransformOutput) -> TransformResult {
    TransformResult {
        payload: output.body,
        content_type: output.content_type,
        url: output.url,
        method: output.method,
        headers: output.headers,
        cancel: output.cancel,
    }
}
