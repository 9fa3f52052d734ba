//! Validates and changes the portal's settings.

mod logo;
pub(crate) mod offer;

use pushrail_adapters::registry;
use pushrail_api::v1::{self, UpdatePortalSettingsRequest};
use pushrail_machine::command::{Command, UpdatePortal};
use pushrail_machine::query::portal;
use pushrail_model::change::Actor;
use pushrail_model::portal::{NAME_CHARS_MAX, PortalSettings, Theme};
use pushrail_model::response::Response;
use pushrail_model::token::ConsistencyToken;
use pushrail_raft::state::view::Freshness;
use tokio::time::Instant;

use crate::operations::ApiOperations;
use crate::operations::error::{ApiError, read_back_error};
use crate::operations::settings::validator::FieldValidator;

impl ApiOperations {
    /// Changes the portal's settings, and returns them.
    pub(crate) async fn update_portal(
        &self,
        request: UpdatePortalSettingsRequest,
        actor: Actor,
        deadline: Instant,
    ) -> Result<(PortalSettings, ConsistencyToken), ApiError> {
        let command = Command::UpdatePortal(build_update_command(request, actor)?);
        let proposed = self.propose(command, deadline).await?;
        if proposed.response != Response::Done {
            return Err(ApiError::from_unexpected_response(&proposed.response));
        }
        let read = self.query_until(Freshness::AtLeast(proposed.token), deadline, portal::settings);
        Ok((read.await.map_err(read_back_error)?.value, proposed.token))
    }
}

/// Converts the settings to their API message.
pub(crate) fn to_proto(settings: PortalSettings) -> v1::PortalSettings {
    let theme = match settings.theme {
        Theme::System => v1::Theme::System,
        Theme::Light => v1::Theme::Light,
        Theme::Dark => v1::Theme::Dark,
    };
    v1::PortalSettings {
        name: settings.name,
        logo: settings.logo.map(|logo| v1::PortalLogo {
            content_type: logo.content_type,
            size: logo.size,
            digest: logo.digest,
        }),
        accent: settings.accent,
        theme: theme.into(),
        kinds: settings.kinds,
        filters: settings.filters,
        transforms: settings.transforms,
        version: settings.version,
    }
}

/// Reads the field `theme` of a request. Returns `None` if the request specifies no theme.
pub(crate) fn parse_theme(number: i32) -> Result<Option<Theme>, &'static str> {
    match v1::Theme::try_from(number) {
        Ok(v1::Theme::Unspecified) => Ok(None),
        Ok(v1::Theme::System) => Ok(Some(Theme::System)),
        Ok(v1::Theme::Light) => Ok(Some(Theme::Light)),
        Ok(v1::Theme::Dark) => Ok(Some(Theme::Dark)),
        Err(_) => Err("must be `light`, `dark` or `system`"),
    }
}

fn build_update_command(
    request: UpdatePortalSettingsRequest,
    actor: Actor,
) -> Result<UpdatePortal, ApiError> {
    let mut validator = FieldValidator::default();
    let logo = (!request.logo.is_empty()).then(|| logo::validate_logo_image(&request.logo));
    if logo.is_some() && request.logo_reset {
        validator.add_error("logo_reset", "cannot be combined with `logo`");
    }
    if !request.kinds.is_empty() && request.kinds_reset {
        validator.add_error("kinds_reset", "cannot be combined with `kinds`");
    }
    let theme = parse_theme(request.theme).map_err(str::to_owned);
    let changes = UpdatePortal {
        name: validate_optional(&mut validator, "name", request.name.as_deref().map(validate_name)),
        logo: validate_optional(&mut validator, "logo", logo),
        image: request.logo,
        logo_reset: request.logo_reset,
        accent: validate_optional(
            &mut validator,
            "accent",
            request.accent.as_deref().map(normalize_accent_color),
        ),
        theme: validate_optional(&mut validator, "theme", theme.transpose()),
        kinds: validate_optional(
            &mut validator,
            "kinds",
            Some(validate_destination_kinds(request.kinds)),
        )
        .unwrap_or_default(),
        kinds_reset: request.kinds_reset,
        filters: request.filters,
        transforms: request.transforms,
        ..UpdatePortal::default()
    };
    let request_id = validator.request_id_or_new(request.request_id);
    let changes = validator.into_result(Some(changes))?;
    if changes == UpdatePortal::default() {
        let reason = "nothing to update: specify at least one field";
        return Err(ApiError::invalid("name", reason));
    }
    Ok(UpdatePortal {
        version: request.version,
        request_id,
        actor: Some(actor),
        ..changes
    })
}

/// Returns the value of an optional field, or records why it is invalid.
fn validate_optional<T>(
    validator: &mut FieldValidator,
    field: &str,
    value: Option<Result<T, String>>,
) -> Option<T> {
    value?.map_err(|reason| validator.add_error(field, reason)).ok()
}

fn validate_name(text: &str) -> Result<String, String> {
    let name = text.trim();
    let length = name.chars().count();
    if length > NAME_CHARS_MAX {
        return Err(format!(
            "must be at most {NAME_CHARS_MAX} characters, got {length}"
        ));
    }
    // The name is inserted into sentences. There, a backtick would start a code span, and a bidirectional control
    // character could reverse the text that follows.
    let is_forbidden =
        |character: char| matches!(character, '`' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    if name.contains(char::is_control) || name.contains(is_forbidden) {
        Err("must not contain control characters or backticks".to_owned())
    } else {
        Ok(name.to_owned())
    }
}

/// Normalizes a color to the form `#rrggbb`. The `#` is optional, because a shell treats it as the start of a comment.
fn normalize_accent_color(text: &str) -> Result<String, String> {
    let text = text.trim();
    let digits = text.strip_prefix('#').unwrap_or(text).to_ascii_lowercase();
    let is_hex = digits.bytes().all(|digit| digit.is_ascii_hexdigit());
    match digits.len() {
        0 if text.is_empty() => Ok(String::new()),
        6 if is_hex => Ok(format!("#{digits}")),
        3 if is_hex => {
            let doubled: String = digits.chars().flat_map(|digit| [digit, digit]).collect();
            Ok(format!("#{doubled}"))
        }
        _ => Err(format!(
            "must be a hexadecimal color such as #0a7d55 or #07f, got {text:?}"
        )),
    }
}

fn validate_destination_kinds(mut kinds: Vec<String>) -> Result<Vec<String>, String> {
    kinds.sort_unstable();
    kinds.dedup();
    let Some(unknown) = kinds.iter().find(|kind| registry::find_adapter(kind).is_none()) else {
        return Ok(kinds);
    };
    let known: Vec<&str> = registry::all_adapters()
        .iter()
        .map(|adapter| adapter.spec().kind)
        .collect();
    Err(format!(
        "{unknown:?} is not a destination type; the types are {}",
        known.join(", ")
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn normalizes_accent_to_six_hex_digits() {
        for (input, stored) in [("#0A7D55", "#0a7d55"), ("07f", "#0077ff"), (" ", "")] {
            assert_eq!(normalize_accent_color(input).as_deref(), Ok(stored));
        }
        for invalid in ["#", "red", "#12345", "#+12345", "#fff;}*{", "#ééé", "#11223344"] {
            assert!(normalize_accent_color(invalid).is_err(), "{invalid}");
        }
    }
}
