//! The layout around the portal's pages: the product's name and logo, and a short navigation.

use askama::Template;
use pushrail_api::v1::{GetTenantRequest, PortalSettings, Theme};

use crate::portal::{accent, logo};
use crate::request::{ConsoleRequest, tenant_base_path};

/// A tab's label, the page that it links to, and the other pages on which it is marked as current.
type Tab = (&'static str, &'static str, &'static [&'static str]);

/// The main navigation.
const TABS: [Tab; 5] = [
    ("Activity", "live", &["waiting", "changes"]),
    ("Destinations", "destinations", &["catalogue", "routes"]),
    ("Events", "events", &[]),
    ("Event types", "event-types", &[]),
    (
        "Recover",
        "recover",
        &["dead-letters", "replay", "jobs", "backfill"],
    ),
];
/// The groups of related pages. A group is shown below the main navigation while one of its pages is open.
const GROUPS: [&[Tab]; 2] = [
    &[
        ("Live", "live", &[]),
        ("Waiting", "waiting", &[]),
        ("Changes", "changes", &[]),
    ],
    &[
        ("Overview", "recover", &[]),
        ("Dead letters", "dead-letters", &[]),
        ("Replay", "replay", &[]),
        ("Backfill", "backfill", &[]),
    ],
];

/// Returns the first path segment of each page that can be a portal link's start page.
pub fn start_pages() -> impl Iterator<Item = &'static str> {
    TABS.into_iter()
        .flat_map(|(_, page, others)| others.iter().copied().chain([page]))
}

#[derive(Template)]
#[template(path = "console/portal/frame.html")]
struct PortalLayout<'a> {
    request: &'a ConsoleRequest,
    name: &'a str,
    theme: &'static str,
    accent: Option<String>,
    logo: Option<String>,
    tabs: Vec<NavEntry>,
    group: Vec<NavEntry>,
    title: &'a str,
    note: &'a str,
    html: &'a str,
}

struct NavEntry {
    name: &'static str,
    href: String,
    is_current: bool,
}

/// Returns the name of the visitor's account for the header. It is empty if the tenant has no display name.
pub(crate) async fn load_account_name(request: &ConsoleRequest) -> String {
    if !request.is_portal() || !request.is_authorized || request.link.hide_navigation {
        return String::new();
    }
    // A page is still useful without the name, so an error is ignored.
    let found = request.call_api(GetTenantRequest::default()).await.ok();
    let tenant = found.and_then(|found| found.tenant);
    tenant.map(|tenant| tenant.display_name).unwrap_or_default()
}

/// Wraps a page's HTML in the layout. `note` is a message that confirms the visitor's last action.
pub(crate) fn render(
    request: &ConsoleRequest,
    settings: &PortalSettings,
    title: &str,
    note: &str,
    html: &str,
) -> String {
    let base = tenant_base_path(request.own_tenant().unwrap_or_default());
    let current = request.parts.uri.path().split('/').nth(4).unwrap_or_default();
    let is_current = |(_, page, others): &Tab| *page == current || others.contains(&current);
    let nav_entry = |tab: &Tab| NavEntry {
        name: tab.0,
        href: format!("{base}/{}", tab.1),
        is_current: is_current(tab),
    };
    let group = GROUPS.into_iter().find(|group| group.iter().any(is_current));
    let theme = match request.link.theme {
        Theme::Unspecified => settings.theme(),
        own @ (Theme::System | Theme::Light | Theme::Dark) => own,
    };
    let layout = PortalLayout {
        request,
        name: &settings.name,
        theme: match theme {
            Theme::Light => "light",
            Theme::Dark => "dark",
            Theme::System | Theme::Unspecified => "system",
        },
        accent: accent::style_sheet_url(&settings.accent),
        logo: logo::logo_url(settings),
        tabs: TABS.iter().map(nav_entry).collect(),
        group: group.into_iter().flatten().map(nav_entry).collect(),
        title,
        note,
        html,
    };
    layout.to_string()
}
