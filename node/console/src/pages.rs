//! Maps a URL path to its page or action.

mod add;
mod backfill;
mod catalogue;
mod changes;
mod cluster;
mod credential;
mod dead_letters;
mod destination;
mod destination_edit;
mod destination_wait;
mod destinations;
mod draft_test;
mod event;
mod event_replay;
mod event_types;
mod events;
mod jobs;
mod live;
mod portal_settings;
mod recent_attempts;
mod recover;
mod replay;
mod replay_choices;
mod route;
mod search;
mod sent_request;
mod setup;
mod tenants;
mod timeline;

use futures::FutureExt as _;
use futures::future::BoxFuture;

use crate::page_layout::PageResult;
use crate::request::ConsoleRequest;

type PageFuture<'a> = BoxFuture<'a, PageResult>;

/// Returns the handler for a path below `/console`.
pub(super) fn find_handler<'a>(request: &'a ConsoleRequest, path: &[&'a str]) -> Option<PageFuture<'a>> {
    match path {
        [] | ["t", _] => Some(tenants::redirect_home(request).boxed()),
        ["tenants"] => Some(tenants::list(request).boxed()),
        ["portal"] => Some(portal_settings::edit(request).boxed()),
        ["t", _, "catalogue", kind, ..] if !request.is_post() && !request.allows_destination_kind(kind) => {
            None
        }
        ["cluster"] => Some(cluster::show(request).boxed()),
        ["t", _, rest @ ..] if !request.tenant.is_empty() => find_form_handler(request, rest).or_else(|| {
            if request.is_post() {
                find_action_handler(request, rest)
            } else {
                find_view_handler(request, rest)
            }
        }),
        _ => None,
    }
}

fn find_view_handler<'a>(request: &'a ConsoleRequest, path: &[&'a str]) -> Option<PageFuture<'a>> {
    Some(match *path {
        ["live"] => live::show(request).boxed(),
        ["live", "rows"] => live::render_attempt_rows_fragment(request).boxed(),
        ["live", "figures"] => live::render_metrics_fragment(request).boxed(),
        ["waiting"] => events::list_waiting_deliveries(request).boxed(),
        ["events"] => search::list(request).boxed(),
        ["events", id] => event::show(request, id).boxed(),
        ["events", id, "curl"] => event::show_curl_command(request, id).boxed(),
        ["event-types"] => event_types::list(request).boxed(),
        ["event-types", name] => event_types::show(request, name).boxed(),
        ["destinations"] => destinations::list(request).boxed(),
        ["destinations", id] => destination::show(request, id).boxed(),
        ["catalogue"] => catalogue::list(request).boxed(),
        ["dead-letters"] => dead_letters::list(request).boxed(),
        ["recover"] => recover::show(request).boxed(),
        ["backfill"] => backfill::show(request).boxed(),
        ["replay"] => replay::show(request).boxed(),
        ["replay", "counts"] => replay::serve_histogram_counts(request).boxed(),
        ["jobs", id] => jobs::show(request, id).boxed(),
        ["changes"] => changes::list(request).boxed(),
        _ => return None,
    })
}

/// Returns a handler that shows a form on GET and processes it on POST.
fn find_form_handler<'a>(request: &'a ConsoleRequest, path: &[&'a str]) -> Option<PageFuture<'a>> {
    Some(match *path {
        ["catalogue", kind] => add::handle_add_destination_form(request, kind).boxed(),
        ["destinations", id, "edit"] => destination_edit::edit(request, id).boxed(),
        ["destinations", id, "certificate"] => credential::renew_certificate(request, id).boxed(),
        ["destinations", id, "rotate"] => credential::rotate(request, id).boxed(),
        ["destinations", id, "route"] => route::add(request, id).boxed(),
        ["routes", id] => route::edit(request, id).boxed(),
        _ => return None,
    })
}

fn find_action_handler<'a>(request: &'a ConsoleRequest, path: &[&'a str]) -> Option<PageFuture<'a>> {
    Some(match *path {
        ["events", id, "replay"] => event::replay(request, id).boxed(),
        ["events", id, "retry"] => event::retry_now(request, id).boxed(),
        ["catalogue", kind, "setup"] => setup::render_steps_fragment(request, kind).boxed(),
        ["event-types", _] => event_types::redirect_to_destination_test(request).boxed(),
        ["destinations", id] => destination::handle_action(request, id).boxed(),
        ["dead-letters"] => dead_letters::start_job(request).boxed(),
        ["recover"] => recover::start(request).boxed(),
        ["recover", "retry"] => recover::retry_all(request).boxed(),
        ["backfill"] => backfill::start(request).boxed(),
        ["replay"] => replay::start(request).boxed(),
        ["jobs", id] => jobs::handle_action(request, id).boxed(),
        _ => return None,
    })
}
