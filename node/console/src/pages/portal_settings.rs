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

use crate::page_layout::{self, PageReply, PageResult};
use crate::params::{Params, invalid_field_error};
use crate::portal::{accent, logo};
use crate::request::ConsoleRequest;
use crate::view::{display, type_names};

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
    themes: Vec<SettingOption>,
    kinds: Vec<SettingOption>,
    /// The saved name, logo and accent color, which are shown in the preview.
    name: &'a str,
    logo: Option<String>,
    accent: Option<String>,
}

struct SettingOption {
    value: String,
    label: String,
    is_chosen: bool,
}

pub(super) async fn edit(request: &ConsoleRequest) -> PageResult {
    if request.own_tenant().is_some() || !request.can_write() {
        return Err(Status::permission_denied("only an operator can open this page"));
    }
    let kinds = request.call_api(ListKindsRequest {}).await?.kinds;
    let kinds: Vec<String> = kinds.into_iter().map(|kind| kind.kind).collect();
    let rejection = if request.is_post() {
        match save(request, &kinds).await {
            Ok(token) => return page_layout::redirect_after_change("/console/portal", "saved", &token),
            Err(rejection) => Some(rejection),
        }
    } else {
        None
    };
    let found = request.call_api(GetPortalSettingsRequest::default()).await?;
    let settings = found.settings.unwrap_or_default();
    let stored = stored_form_values(&settings, &kinds);
    let values = if request.is_post() {
        &request.params
    } else {
        &stored
    };
    let is_supported = request.console.backend.data_format() >= FORMAT_V3;
    let themes = THEMES.iter().map(|(_, value, label)| SettingOption {
        value: (*value).to_owned(),
        label: (*label).to_owned(),
        is_chosen: values.get("theme") == *value,
    });
    let kinds = kinds.iter().map(|kind| SettingOption {
        value: checkbox_name(kind),
        label: type_names::display_name(kind).to_owned(),
        is_chosen: values.has(&checkbox_name(kind)),
    });
    let page = SettingsPage {
        values,
        error: rejection.as_ref().map(describe_rejection).unwrap_or_default(),
        is_supported,
        is_writable: is_supported && request.can_write(),
        name_chars_max: NAME_CHARS_MAX,
        logo_bytes_max: LOGO_BYTES_MAX,
        themes: themes.collect(),
        kinds: kinds.collect(),
        name: &settings.name,
        logo: logo::logo_url(&settings),
        accent: accent::style_sheet_url(&settings.accent),
    };
    Ok(PageReply::Page {
        title: "Portal".to_owned(),
        html: page.to_string(),
        status: rejection.map_or(StatusCode::OK, |rejection| failure::http_status(rejection.code())),
    })
}

/// Returns the name of the checkbox for a destination type.
fn checkbox_name(kind: &str) -> String {
    format!("kinds.{kind}")
}

fn stored_form_values(settings: &PortalSettings, kinds: &[String]) -> Params {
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
        values.set(&checkbox_name(kind), switch(is_offered));
    }
    values
}

/// Saves the submitted settings, and returns the change's consistency token.
async fn save(request: &ConsoleRequest, kinds: &[String]) -> Result<String, Status> {
    let form = &request.params;
    let chosen = kinds.iter().filter(|kind| form.has(&checkbox_name(kind)));
    let chosen: Vec<String> = chosen.cloned().collect();
    if chosen.is_empty() {
        return Err(invalid_field_error(
            "destination types",
            "select at least one type",
        ));
    }
    let logo = STANDARD.decode(form.get("logo"));
    let logo = logo.map_err(|_| invalid_field_error("logo", "could not be read; choose the file again"))?;
    let theme = THEMES.iter().find(|(_, value, _)| *value == form.get("theme"));
    // If all types are selected, store no list, so that types from later versions are offered too.
    let kinds_reset = chosen.len() == kinds.len();
    let api_request = UpdatePortalSettingsRequest {
        version: form.parse_number("version")?,
        name: Some(form.get_trimmed("name")),
        logo_reset: logo.is_empty() && form.has("logo_reset"),
        logo: logo.into(),
        accent: Some(form.get_trimmed("accent")),
        theme: theme.map_or(Theme::Unspecified, |(theme, ..)| *theme).into(),
        kinds: if kinds_reset { Vec::new() } else { chosen },
        kinds_reset,
        filters: Some(form.has("filters")),
        transforms: Some(form.has("transforms")),
        request_id: String::new(),
    };
    Ok(request.call_api(api_request).await?.token)
}

fn describe_rejection(rejection: &Status) -> String {
    let violations = failure::violations(rejection);
    if rejection.code() == Code::Aborted {
        return "Nothing was saved because someone else made a change after you opened this page. Open the page again."
            .to_owned();
    }
    if violations.is_empty() {
        return display::to_sentence(rejection.message());
    }
    let each = violations
        .iter()
        .map(|violation| display::to_sentence(&format!("{}: {}", violation.field, violation.description)));
    format!("Nothing was saved. {}", each.collect::<Vec<_>>().join(" "))
}
