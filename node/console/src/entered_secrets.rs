//! Keeps pages from showing a secret that a visitor typed, even if the visitor typed it into a field that is not meant
//! for secrets.

use pushrail_api::v1::{FieldType, Kind};
use tonic::Status;

use crate::kind_fields;
use crate::page_layout::PageResult;
use crate::params::{Params, invalid_field_error};
use crate::view::form::Form;

const PRIVATE_KEY: &str = "private key-----";
/// Lowercase substrings that are typical of connection strings, headers and key files. A value that contains one of
/// them may hold a secret.
const SECRET_MARKERS: [&str; 10] = [
    "password=",
    "pwd=",
    "secret=",
    "token=",
    "accountkey=",
    "sig=",
    "authorization",
    "cookie",
    "bearer ",
    PRIVATE_KEY,
];

/// Shows a submitted form again. If a field may contain a secret, the form shows its `stored` value instead of the
/// value that the visitor typed.
pub(super) fn redisplay_form_without_secrets(
    mut form: Form,
    kind: &Kind,
    entered: &Params,
    stored: &Params,
    rejection: Option<Status>,
) -> PageResult {
    let (values, notice) = strip_secrets(kind, entered, stored);
    form.notice = notice;
    form.into_page(&values, rejection)
}

/// Returns the values that the visitor entered, but resets each field that may contain a secret to its `stored` value.
/// Also returns a notice, which is empty unless a field was reset.
pub(super) fn strip_secrets(kind: &Kind, entered: &Params, stored: &Params) -> (Params, &'static str) {
    let mut values = entered.clone();
    let mut is_reset = false;
    let has_secret_url =
        entered.get("settings.secret_url") == "true" || kind_fields::selects_chat_format(entered);
    for (section, fields) in [("settings", &kind.settings), ("credential", &kind.credential)] {
        for field in fields {
            let name = format!("{section}.{}", field.name);
            let is_secret = (section == "credential"
                && matches!(field.r#type(), FieldType::Secret | FieldType::Map))
                || (has_secret_url && name == "settings.url");
            if entered.get(&name) != stored.get(&name) && (is_secret || may_have_secret(entered.get(&name))) {
                values.set(&name, stored.get(&name));
                is_reset = true;
            }
        }
    }
    let notice =
        "Fields that may contain a secret were reset. Re-enter their values before you submit the form.";
    (values, if is_reset { notice } else { "" })
}

/// Rejects a private key that was typed into a setting, for example by pasting a file with a certificate and its key.
pub(super) fn reject_private_key_in_settings(
    kind: &Kind,
    entered: &Params,
    stored: &Params,
) -> Result<(), Status> {
    for field in &kind.settings {
        let name = format!("settings.{}", field.name);
        let value = entered.get(&name);
        if value != stored.get(&name) && value.to_lowercase().contains(PRIVATE_KEY) {
            return Err(invalid_field_error(
                &name,
                "must not contain a private key, because settings are not secret",
            ));
        }
    }
    Ok(())
}

fn may_have_secret(value: &str) -> bool {
    let has_user = value
        .split_once('@')
        .is_some_and(|(before, _)| before.contains(':'));
    let value = value.to_lowercase();
    has_user || SECRET_MARKERS.iter().any(|mark| value.contains(mark))
}
