//! The two options of a replay form: running the current filters (`refilter`) and running the current transform
//! (`retransform`). Each option is offered only where it can change the result.

use std::collections::BTreeMap;

use askama::Template;
use askama::filters::HtmlSafe;
use prost_types::Timestamp;
use pushrail_api::v1::{Cause, ChangeFact, ListChangesRequest, ListRoutesRequest};
use pushrail_model::format::FORMAT_V3;
use tonic::Status;

use crate::pages::dead_letters;
use crate::request::ConsoleRequest;

/// The number of pages of the change log that are searched for changed transforms.
const CHANGE_PAGES_MAX: usize = 3;

/// The check boxes of a replay form. It renders nothing if neither choice applies.
#[derive(Default, Template)]
#[template(path = "console/parts/replay_choices.html")]
pub(super) struct ReplayChoices {
    /// Whether to offer to run the current filters. The checkbox is initially ticked.
    pub(super) refilter: bool,
    /// Whether to offer the current transform.
    pub(super) retransform: bool,
}

impl HtmlSafe for ReplayChoices {}

impl ReplayChoices {
    /// Returns the choices for replaying many deliveries. An empty `destination` means all destinations. `since` is
    /// when the oldest of the events was accepted, if that is known.
    pub(super) async fn load(
        request: &ConsoleRequest,
        destination: &str,
        since: Option<Timestamp>,
    ) -> Result<Self, Status> {
        if !request.can_write() {
            return Ok(Self::default());
        }
        let changes = TransformChanges::load(request, destination, since).await?;
        Ok(Self {
            refilter: can_refilter(request) && may_have_failed_filters(request, destination).await?,
            retransform: changes.is_partial || !changes.latest.is_empty(),
        })
    }
}

/// Whether the cluster's data format supports running the filters again.
pub(super) fn can_refilter(request: &ConsoleRequest) -> bool {
    request.console.backend.data_format() >= FORMAT_V3
}

/// Whether a filter may have failed: either a route has a filter, or a script caused dead letters. The second condition
/// detects a filter that has since been removed.
async fn may_have_failed_filters(request: &ConsoleRequest, destination: &str) -> Result<bool, Status> {
    let causes = dead_letters::count_by_cause(request, destination).await?;
    if causes.iter().any(|item| item.cause() == Cause::Script) {
        return Ok(true);
    }
    let api_request = ListRoutesRequest {
        destination: destination.to_owned(),
        page_size: 1000,
        ..Default::default()
    };
    let routes = request.call_api(api_request).await?.routes;
    Ok(routes.iter().any(|route| !route.filter.is_empty()))
}

/// The transforms that were replaced or removed, according to the change log. A destination's first transform is not
/// included, because deliveries without a stored result run the current transform anyway.
#[derive(Default)]
pub(super) struct TransformChanges {
    /// The time of each destination's latest change.
    pub(super) latest: BTreeMap<String, Option<Timestamp>>,
    /// Whether the change log was too long to search completely. In that case, any transform may have changed.
    pub(super) is_partial: bool,
}

impl TransformChanges {
    pub(super) async fn load(
        request: &ConsoleRequest,
        destination: &str,
        since: Option<Timestamp>,
    ) -> Result<Self, Status> {
        let mut latest = BTreeMap::new();
        let mut page_token = String::new();
        for _ in 0..CHANGE_PAGES_MAX {
            let api_request = ListChangesRequest {
                destination: destination.to_owned(),
                since,
                page_size: 1000,
                page_token,
                ..Default::default()
            };
            let page = request.call_api(api_request).await?;
            for change in page.changes {
                let had_transform = change.fields.iter().any(|field| {
                    field.field == "transform" && field.before.as_ref().is_some_and(|item| !item.is_empty())
                });
                if had_transform && change.fact() == ChangeFact::DestinationUpdated {
                    latest.entry(change.destination).or_insert(change.at);
                }
            }
            page_token = page.next_page_token;
            if page_token.is_empty() {
                break;
            }
        }
        Ok(Self {
            latest,
            is_partial: !page_token.is_empty(),
        })
    }
}
