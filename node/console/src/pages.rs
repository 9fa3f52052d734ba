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
mod destinations;
mod draft_test;
mod event;
mod event_replay;
mod event_types;
mod events;
mod jobs;
mod live;
mod portal_settings;
mod recover;
mod replay;
mod replay_choices;
mod route;
mod search;
mod sent;
mod setup;
mod story;
mod tenants;

use futures::FutureExt as _;
use futures::future::BoxFuture;

use crate::frame::Outcome;
use crate::visit::Visit;

type Page<'a> = BoxFuture<'a, Outcome>;

/// Returns the handler for a path below `/console`.
pub(super) fn find<'a>(visit: &'a Visit, path: &[&'a str]) -> Option<Page<'a>> {
    match path {
        [] | ["t", _] => Some(tenants::home(visit).boxed()),
        ["tenants"] => Some(tenants::list(visit).boxed()),
        ["portal"] => Some(portal_settings::edit(visit).boxed()),
        ["t", _, "catalogue", kind, ..] if !visit.is_post() && !visit.offers_kind(kind) => None,
        ["cluster"] => Some(cluster::show(visit).boxed()),
        ["t", _, rest @ ..] if !visit.tenant.is_empty() => {
            form(visit, rest).or_else(|| match visit.is_post() {
                true => action(visit, rest),
                false => view(visit, rest),
            })
        }
        _ => None,
    }
}

fn view<'a>(visit: &'a Visit, path: &[&'a str]) -> Option<Page<'a>> {
    Some(match *path {
        ["live"] => live::show(visit).boxed(),
        ["live", "rows"] => live::rows(visit).boxed(),
        ["live", "figures"] => live::headline(visit).boxed(),
        ["waiting"] => events::waiting(visit).boxed(),
        ["events"] => search::list(visit).boxed(),
        ["events", id] => event::show(visit, id).boxed(),
        ["events", id, "curl"] => event::as_curl(visit, id).boxed(),
        ["event-types"] => event_types::list(visit).boxed(),
        ["event-types", name] => event_types::show(visit, name).boxed(),
        ["destinations"] => destinations::list(visit).boxed(),
        ["destinations", id] => destination::show(visit, id).boxed(),
        ["catalogue"] => catalogue::list(visit).boxed(),
        ["dead-letters"] => dead_letters::list(visit).boxed(),
        ["recover"] => recover::show(visit).boxed(),
        ["backfill"] => backfill::show(visit).boxed(),
        ["replay"] => replay::show(visit).boxed(),
        ["replay", "counts"] => replay::counts(visit).boxed(),
        ["jobs", id] => jobs::show(visit, id).boxed(),
        ["changes"] => changes::list(visit).boxed(),
        _ => return None,
    })
}

/// Returns a handler that shows a form on GET and processes it on POST.
fn form<'a>(visit: &'a Visit, path: &[&'a str]) -> Option<Page<'a>> {
    Some(match *path {
        ["catalogue", kind] => add::page(visit, kind).boxed(),
        ["destinations", id, "edit"] => destination_edit::edit(visit, id).boxed(),
        ["destinations", id, "rotate"] => credential::rotate(visit, id).boxed(),
        ["destinations", id, "route"] => route::add(visit, id).boxed(),
        ["routes", id] => route::edit(visit, id).boxed(),
        _ => return None,
    })
}

fn action<'a>(visit: &'a Visit, path: &[&'a str]) -> Option<Page<'a>> {
    Some(match *path {
        ["events", id, "replay"] => event::send_again(visit, id).boxed(),
        ["events", id, "retry"] => event::try_now(visit, id).boxed(),
        ["catalogue", kind, "setup"] => setup::fragment(visit, kind).boxed(),
        ["event-types", _] => event_types::send_test(visit).boxed(),
        ["destinations", id] => destination::act(visit, id).boxed(),
        ["dead-letters"] => dead_letters::start(visit).boxed(),
        ["recover"] => recover::start(visit).boxed(),
        ["recover", "retry"] => recover::retry_all(visit).boxed(),
        ["backfill"] => backfill::start(visit).boxed(),
        ["replay"] => replay::start(visit).boxed(),
        ["jobs", id] => jobs::act(visit, id).boxed(),
        _ => return None,
    })
}
