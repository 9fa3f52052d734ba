//! The layout around every page: navigation, the confirmation of the last action, and errors.

use askama::Template;
use axum::http::StatusCode;
use axum::response::{Html, IntoResponse, Redirect, Response};
use pushrail_api::failure;
use tonic::{Code, Status};

use crate::params::build_url;
use crate::portal::layout;
use crate::request::{ConsoleRequest, tenant_base_path};
use crate::view::display;

/// The navigation entries for a tenant's pages. Each has a label, the page that it links to, and the other pages on
/// which it is marked as current.
const NAV_ENTRIES: [(&str, &str, &[&str]); 8] = [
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
pub(super) type PageResult = Result<PageReply, Status>;

/// A page's response.
pub(super) enum PageReply {
    /// A rendered template, which is wrapped in the layout.
    Page {
        title: String,
        html: String,
        status: StatusCode,
    },
    Raw(Response),
}

/// Responds with a page.
pub(super) fn render_page(title: &str, content: &impl Template) -> PageResult {
    Ok(PageReply::Page {
        title: title.to_owned(),
        html: content.to_string(),
        status: StatusCode::OK,
    })
}

/// Redirects to another page.
pub(super) fn redirect(to: &str) -> PageResult {
    Ok(PageReply::Raw(Redirect::to(to).into_response()))
}

/// Redirects to `to` after a change. `action` selects the success message. The URL also carries the change's
/// consistency token, so that the next page includes the change, whichever node serves that page.
pub(super) fn redirect_after_change(to: &str, action: &str, token: &str) -> PageResult {
    redirect(&build_url(to, &[("done", action), ("applied", token)]))
}

/// Returns the success message for the URL parameter `done`. The parameter only selects a fixed message, so a crafted
/// link cannot put arbitrary text on a page.
fn success_message(done: &str) -> &'static str {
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
struct LayoutTemplate<'a> {
    request: &'a ConsoleRequest,
    tenant: &'a str,
    title: String,
    html: String,
    nav_entries: Vec<NavEntry>,
    note: &'static str,
}

struct NavEntry {
    name: &'static str,
    href: String,
    is_current: bool,
}

#[derive(Template)]
#[template(path = "console/error.html")]
struct ErrorPage {
    title: &'static str,
    reason: String,
}

/// Wraps a page or an error in the layout.
pub(super) fn respond_with_layout(request: &ConsoleRequest, outcome: PageResult) -> Response {
    let (title, html, status) = match outcome {
        Ok(PageReply::Raw(response)) => return response,
        Ok(PageReply::Page { title, html, status }) => (title, html, status),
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
            let reason = display::to_sentence(error.message());
            (
                title.to_owned(),
                ErrorPage { title, reason }.to_string(),
                failure::http_status(error.code()),
            )
        }
    };
    let note = success_message(request.params.get("done"));
    if let Some(settings) = &request.portal {
        return (
            status,
            Html(layout::render(request, settings, &title, note, &html)),
        )
            .into_response();
    }
    let tenant = request.own_tenant().unwrap_or(&request.tenant);
    let frame = LayoutTemplate {
        request,
        tenant,
        title,
        html,
        nav_entries: build_navigation(request, tenant),
        note,
    };
    (status, Html(frame.to_string())).into_response()
}

fn build_navigation(request: &ConsoleRequest, tenant: &str) -> Vec<NavEntry> {
    let path = request.parts.uri.path();
    let current = path.split('/').nth(4).unwrap_or_default();
    let mut nav_entries = Vec::new();
    if !tenant.is_empty() {
        nav_entries.extend(NAV_ENTRIES.map(|(name, page, others)| NavEntry {
            name,
            href: format!("{}/{page}", tenant_base_path(tenant)),
            is_current: current == page || others.contains(&current),
        }));
    }
    if request.own_tenant().is_none() {
        let pages = [
            ("Cluster", "/console/cluster"),
            ("Tenants", "/console/tenants"),
            ("Portal", "/console/portal"),
        ];
        // Of these pages, a read-only session for all tenants may open only the list of tenants.
        let pages = pages
            .into_iter()
            .filter(|(name, _)| request.can_write() || *name == "Tenants");
        nav_entries.extend(pages.map(|(name, page)| NavEntry {
            name,
            href: build_url(page, &[("tenant", tenant)]),
            is_current: path == page,
        }));
    }
    nav_entries
}
