//! The page on which an operator sets how the portal looks and what it offers.

use askama::Template;
use axum::http::StatusCode;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use pushrail_api::failure;
use pushrail_api::v1::{
    GetPortalSettingsRequest, ListKindsRequest, PortalSettings, Theme, UpdatePortalSettingsRequest,
};
use pushrail_model::format::FORMAT_V3;
use pushrail_model::portal::{LOGO_BYTES_MAX, NAME_CHARS_MAX};
use tonic::{Code, Status};

use crate::frame::{self, Outcome, Reply};
use crate::params::{Params, invalid};
use crate::portal::{accent, logo};
use crate::view::{type_names, words};
use crate::visit::Visit;

const THEMES: [(Theme, &str, &str); 3] = [
    (Theme::System, "system", "Match the visitor's system setting"),
    (Theme::Light, "light", "Light"),
    (Theme::Dark, "dark", "Dark"),
];

#[derive(Template)]
#[template(path = "console/portal/settings.html")]
struct SettingsPage<'a> {
    values: &'a Params,
    error: String,
    is_supported: bool,
    is_writable: bool,
    name_chars_max: usize,
    logo_bytes_max: usize,
    themes: Vec<Choice>,
    kinds: Vec<Choice>,
    /// The saved name, logo and accent color, which are shown in the preview.
    name: &'a str,
    logo: Option<String>,
    accent: Option<String>,
}

struct Choice {
    value: String,
    label: String,
    is_chosen: bool,
}

pub(super) async fn edit(visit: &Visit) -> Outcome {
    if visit.own_tenant().is_some() || !visit.writes() {
        return Err(Status::permission_denied("only an operator can open this page"));
    }
    let kinds = visit.call(ListKindsRequest {}).await?.kinds;
    let kinds: Vec<String> = kinds.into_iter().map(|kind| kind.kind).collect();
    let refusal = match visit.is_post() {
        true => match save(visit, &kinds).await {
            Ok(token) => return frame::done("/console/portal", "saved", &token),
            Err(refusal) => Some(refusal),
        },
        false => None,
    };
    let found = visit.call(GetPortalSettingsRequest::default()).await?;
    let settings = found.settings.unwrap_or_default();
    let stored = stored(&settings, &kinds);
    let values = if visit.is_post() { &visit.params } else { &stored };
    let is_supported = visit.console.backend.data_format() >= FORMAT_V3;
    let themes = THEMES.iter().map(|(_, value, label)| Choice {
        value: (*value).to_owned(),
        label: (*label).to_owned(),
        is_chosen: values.get("theme") == *value,
    });
    let kinds = kinds.iter().map(|kind| Choice {
        value: field_of(kind),
        label: type_names::of(kind).to_owned(),
        is_chosen: values.has(&field_of(kind)),
    });
    let page = SettingsPage {
        values,
        error: refusal.as_ref().map(explain).unwrap_or_default(),
        is_supported,
        is_writable: is_supported && visit.writes(),
        name_chars_max: NAME_CHARS_MAX,
        logo_bytes_max: LOGO_BYTES_MAX,
        themes: themes.collect(),
        kinds: kinds.collect(),
        name: &settings.name,
        logo: logo::href(&settings),
        accent: accent::href(&settings.accent),
    };
    Ok(Reply::Page {
        title: "Portal".to_owned(),
        html: page.to_string(),
        status: refusal.map_or(StatusCode::OK, |refusal| failure::http_status(refusal.code())),
    })
}

/// Returns the name of the checkbox for a destination type.
fn field_of(kind: &str) -> String {
    format!("kinds.{kind}")
}

fn stored(settings: &PortalSettings, kinds: &[String]) -> Params {
    let mut values = Params::default();
    let switch = |is_on: bool| if is_on { "on" } else { "" };
    let theme = THEMES.iter().find(|(theme, ..)| *theme == settings.theme());
    values.set("version", settings.version);
    values.set("name", &settings.name);
    values.set("accent", &settings.accent);
    values.set("theme", theme.map_or("", |(_, value, _)| *value));
    values.set("filters", switch(settings.filters));
    values.set("transforms", switch(settings.transforms));
    for kind in kinds {
        let is_offered = settings.kinds.is_empty() || settings.kinds.contains(kind);
        values.set(&field_of(kind), switch(is_offered));
    }
    values
}

/// Saves the submitted settings, and returns the change's consistency token.
async fn save(visit: &Visit, kinds: &[String]) -> Result<String, Status> {
    let form = &visit.params;
    let chosen = kinds.iter().filter(|kind| form.has(&field_of(kind)));
    let chosen: Vec<String> = chosen.cloned().collect();
    if chosen.is_empty() {
        return Err(invalid("destination types", "select at least one type"));
    }
    let logo = STANDARD.decode(form.get("logo"));
    let logo = logo.map_err(|_| invalid("logo", "could not be read; choose the file again"))?;
    let theme = THEMES.iter().find(|(_, value, _)| *value == form.get("theme"));
    // If all types are selected, store no list, so that types from later versions are offered too.
    let kinds_reset = chosen.len() == kinds.len();
    let request = UpdatePortalSettingsRequest {
        version: form.number("version")?,
        name: Some(form.text("name")),
        logo_reset: logo.is_empty() && form.has("logo_reset"),
        logo: logo.into(),
        accent: Some(form.text("accent")),
        theme: theme.map_or(Theme::Unspecified, |(theme, ..)| *theme).into(),
        kinds: if kinds_reset { Vec::new() } else { chosen },
        kinds_reset,
        filters: Some(form.has("filters")),
        transforms: Some(form.has("transforms")),
        request_id: String::new(),
    };
    Ok(visit.call(request).await?.token)
}

fn explain(refusal: &Status) -> String {
    let violations = failure::violations(refusal);
    if refusal.code() == Code::Aborted {
        return "Nothing was saved because someone else made a change after you opened this page. Open the page again."
            .to_owned();
    }
    if violations.is_empty() {
        return words::sentence(refusal.message());
    }
    let each = violations
        .iter()
        .map(|one| words::sentence(&format!("{}: {}", one.field, one.description)));
    format!("Nothing was saved. {}", each.collect::<Vec<_>>().join(" "))
}
