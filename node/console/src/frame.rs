//! The layout around every page: navigation, the confirmation of the last action, and errors.

use askama::Template;
use axum::http::StatusCode;
use axum::response::{Html, IntoResponse, Redirect, Response};
use pushrail_api::failure;
use tonic::{Code, Status};

use crate::params::address;
use crate::view::words;
use crate::visit::{Visit, base_of};

/// A tenant's places: the name, its page, and the other pages that belong to it.
const PLACES: [(&str, &str, &[&str]); 6] = [
    ("Live", "live", &["waiting"]),
    ("Events", "events", &[]),
    ("Destinations", "destinations", &["catalogue", "routes"]),
    ("Dead letters", "dead-letters", &[]),
    ("Replay", "replay", &["jobs"]),
    ("Changes", "changes", &[]),
];

/// What a page answers, or the API's error.
pub(super) type Outcome = Result<Reply, Status>;

/// An answer.
pub(super) enum Reply {
    /// A rendered template, which gets the frame.
    Page {
        title: String,
        html: String,
        status: StatusCode,
    },
    Bare(Response),
}

/// Answers with a page.
pub(super) fn page(title: &str, content: &impl Template) -> Outcome {
    Ok(Reply::Page {
        title: title.to_owned(),
        html: content.to_string(),
        status: StatusCode::OK,
    })
}

/// Leads to another page.
pub(super) fn redirect(to: &str) -> Outcome {
    Ok(Reply::Bare(Redirect::to(to).into_response()))
}

/// Leads to a page that shows a change, on whichever node, and names it in a note.
pub(super) fn done(to: &str, what: &str, token: &str) -> Outcome {
    redirect(&address(to, &[("done", what), ("applied", token)]))
}

/// The address only selects a note, so a link cannot put its own words on a page.
fn note(done: &str) -> &'static str {
    match done {
        "saved" => "Saved.",
        "removed" => "Removed.",
        "paused" => "Paused. Deliveries wait until it is resumed.",
        "recounted" => {
            "Nothing was discarded, since the number has changed. Pause the destination if more keep coming."
        }
        "resumed" => "Resumed.",
        "sent" => "The event is being sent again.",
        "retried" => "The delivery is being tried now.",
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

/// Puts a page, or an error, into the frame.
pub(super) fn respond(visit: &Visit, outcome: Outcome) -> Response {
    let (title, html, status) = match outcome {
        Ok(Reply::Bare(response)) => return response,
        Ok(Reply::Page { title, html, status }) => (title, html, status),
        Err(error) => {
            let titles = [
                (Code::NotFound, "Not found"),
                (Code::PermissionDenied, "Not allowed"),
                (Code::Unauthenticated, "This session has ended"),
            ];
            let title = titles
                .iter()
                .find(|(code, _)| *code == error.code())
                .map_or("That did not work", |(_, title)| *title);
            let why = words::sentence(error.message());
            (
                title.to_owned(),
                ErrorPage { title, why }.to_string(),
                failure::http_status(error.code()),
            )
        }
    };
    let tenant = visit.own_tenant().unwrap_or(&visit.tenant);
    let frame = Frame {
        visit,
        tenant,
        title,
        html,
        places: places(visit, tenant),
        note: note(visit.params.get("done")),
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
        places.extend(
            [("Cluster", "/console/cluster"), ("Tenants", "/console/tenants")].map(|(name, page)| Place {
                name,
                href: address(page, &[("tenant", tenant)]),
                is_current: path == page,
            }),
        );
    }
    places
}
