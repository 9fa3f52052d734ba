//! The layout around every page: navigation, the confirmation of the last action, and errors.

use askama::Template;
use axum::http::StatusCode;
use axum::response::{Html, IntoResponse, Redirect, Response};
use pushrail_api::failure;
use tonic::{Code, Status};

use crate::params::address;
use crate::portal::layout;
use crate::view::words;
use crate::visit::{Visit, base_of};

/// The navigation entries for a tenant's pages. Each has a label, the page that it links to, and the other pages on
/// which it is marked as current.
const PLACES: [(&str, &str, &[&str]); 8] = [
    ("Live", "live", &["waiting"]),
    ("Events", "events", &[]),
    ("Destinations", "destinations", &["catalogue", "routes"]),
    ("Event types", "event-types", &[]),
    ("Dead letters", "dead-letters", &[]),
    ("Recover", "recover", &[]),
    ("Replay", "replay", &["jobs", "backfill"]),
    ("Changes", "changes", &[]),
];

/// A page's response, or the API's error.
pub(super) type Outcome = Result<Reply, Status>;

/// A page's response.
pub(super) enum Reply {
    /// A rendered template, which is wrapped in the layout.
    Page {
        title: String,
        html: String,
        status: StatusCode,
    },
    Bare(Response),
}

/// Responds with a page.
pub(super) fn page(title: &str, content: &impl Template) -> Outcome {
    Ok(Reply::Page {
        title: title.to_owned(),
        html: content.to_string(),
        status: StatusCode::OK,
    })
}

/// Redirects to another page.
pub(super) fn redirect(to: &str) -> Outcome {
    Ok(Reply::Bare(Redirect::to(to).into_response()))
}

/// Redirects to `to` after a change. `what` selects the success message. The URL also carries the change's consistency
/// token, so that the next page includes the change, whichever node serves that page.
pub(super) fn done(to: &str, what: &str, token: &str) -> Outcome {
    redirect(&address(to, &[("done", what), ("applied", token)]))
}

/// Returns the success message for the URL parameter `done`. The parameter only selects a fixed message, so a crafted
/// link cannot put arbitrary text on a page.
fn note(done: &str) -> &'static str {
    match done {
        "saved" => "Your changes were saved.",
        "removed" => "Deleted.",
        "paused" => "The destination is paused. Its deliveries are queued until you resume it.",
        "recounted" => {
            "Nothing was discarded because the number of dead letters has changed since you loaded the page. \
             Review them and try again. If new ones keep appearing, pause the destination first."
        }
        "recovering" => {
            "The waiting deliveries and the dead letters are being sent. The jobs that send them are listed \
             below."
        }
        "resumed" => "The destination was resumed.",
        "sent" => "The event is being replayed.",
        "retried" => "The delivery is being retried.",
        _ => "",
    }
}

#[derive(Template)]
#[template(path = "console/frame.html")]
struct Frame<'a> {
    visit: &'a Visit,
    tenant: &'a str,
    title: String,
    html: String,
    places: Vec<Place>,
    note: &'static str,
}

struct Place {
    name: &'static str,
    href: String,
    is_current: bool,
}

#[derive(Template)]
#[template(path = "console/error.html")]
struct ErrorPage {
    title: &'static str,
    why: String,
}

/// Wraps a page or an error in the layout.
pub(super) fn respond(visit: &Visit, outcome: Outcome) -> Response {
    let (title, html, status) = match outcome {
        Ok(Reply::Bare(response)) => return response,
        Ok(Reply::Page { title, html, status }) => (title, html, status),
        Err(error) => {
            let titles = [
                (Code::NotFound, "Not found"),
                (Code::PermissionDenied, "Permission denied"),
                (Code::Unauthenticated, "Your session has ended"),
            ];
            let title = titles
                .iter()
                .find(|(code, _)| *code == error.code())
                .map_or("Request failed", |(_, title)| *title);
            let why = words::sentence(error.message());
            (
                title.to_owned(),
                ErrorPage { title, why }.to_string(),
                failure::http_status(error.code()),
            )
        }
    };
    let note = note(visit.params.get("done"));
    if let Some(settings) = &visit.portal {
        return (status, Html(layout::render(visit, settings, &title, note, &html))).into_response();
    }
    let tenant = visit.own_tenant().unwrap_or(&visit.tenant);
    let frame = Frame {
        visit,
        tenant,
        title,
        html,
        places: places(visit, tenant),
        note,
    };
    (status, Html(frame.to_string())).into_response()
}

fn places(visit: &Visit, tenant: &str) -> Vec<Place> {
    let path = visit.parts.uri.path();
    let current = path.split('/').nth(4).unwrap_or_default();
    let mut places = Vec::new();
    if !tenant.is_empty() {
        places.extend(PLACES.map(|(name, page, others)| Place {
            name,
            href: format!("{}/{page}", base_of(tenant)),
            is_current: current == page || others.contains(&current),
        }));
    }
    if visit.own_tenant().is_none() {
        let pages = [
            ("Cluster", "/console/cluster"),
            ("Tenants", "/console/tenants"),
            ("Portal", "/console/portal"),
        ];
        // Of these pages, a read-only session for all tenants may open only the list of tenants.
        let pages = pages
            .into_iter()
            .filter(|(name, _)| visit.writes() || *name == "Tenants");
        places.extend(pages.map(|(name, page)| Place {
            name,
            href: address(page, &[("tenant", tenant)]),
            is_current: path == page,
        }));
    }
    places
}
