//! Declares the type and limits of a settings or credential field. The field's validation, description and input form
//! are all derived from this declaration.

use std::fmt;
use std::time::Duration;

use pushrail_model::units::{format_duration, format_size};
use serde_json::{Map, Value};

use crate::settings::InvalidField;
use crate::spec::FieldSpec;

/// A field's type, with its limits.
#[derive(Clone, Copy, Debug)]
pub enum ValueType {
    /// A string.
    Text(TextFormat),
    /// A string that is never shown.
    Secret(TextFormat),
    /// An http or https URL.
    Url,
    /// A server's URL in the format of its own clients, such as `postgres://host:5432/database`. The user and password
    /// belong in the credential, and are moved there if the URL contains them.
    Server {
        /// The allowed URL schemes.
        schemes: &'static [&'static str],
        /// The default port.
        port: u16,
    },
    /// Like `Server`, but a comma-separated list of equivalent servers, such as `nats://host-1:4222,host-2:4222`.
    Servers {
        /// The allowed URL schemes.
        schemes: &'static [&'static str],
        /// The default port.
        port: u16,
    },
    /// A whole number.
    Number {
        /// The minimum value.
        min: u64,
        /// The maximum value.
        max: u64,
    },
    /// One of these strings.
    Choice(&'static [&'static str]),
    /// A boolean.
    Flag,
    /// A duration.
    Duration {
        /// The maximum duration.
        max: Duration,
    },
    /// A number of bytes.
    Size {
        /// The maximum size.
        max: usize,
    },
    /// An object with arbitrary keys.
    Map(MapFormat),
    /// An object of declared fields.
    Group(&'static [FieldSpec]),
}

/// The constraints on a string field.
#[derive(Clone, Copy, Debug)]
pub struct TextFormat {
    /// A description of the valid values, for users.
    pub description: &'static str,
    /// Validates a value. The error never contains the value.
    pub check: fn(&str) -> Result<(), String>,
}

/// The constraints on the entries of a map field.
#[derive(Clone, Copy, Debug)]
pub struct MapFormat {
    /// A description of the valid entries, for users.
    pub description: &'static str,
    /// Validates the entries.
    pub check: MapValidator,
}

/// A function that validates a map, and returns an error for each invalid entry.
pub type MapValidator = fn(&Map<String, Value>) -> Result<(), Vec<InvalidField>>;

impl ValueType {
    /// The format of identifiers and tokens: visible ASCII without spaces.
    pub const TOKEN: TextFormat = TextFormat {
        description: "1 to 256 visible ASCII characters, without spaces",
        check: validate_token,
    };
    /// The format of user names, passwords and other free text: up to 1,024 bytes without control characters.
    pub const FREE_TEXT: TextFormat = TextFormat {
        description: "a string of up to 1,024 bytes, without control characters",
        check: validate_free_text,
    };
    /// The format of the name of a database, table or similar object.
    pub const NAME: TextFormat = TextFormat {
        description: "a name of at most 200 bytes",
        check: validate_name,
    };
}

fn validate_token(text: &str) -> Result<(), String> {
    let is_valid = (1..=256).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_graphic());
    let error = || "must be 1 to 256 visible ASCII characters, without spaces".to_owned();
    is_valid.then_some(()).ok_or_else(error)
}

fn validate_free_text(text: &str) -> Result<(), String> {
    let is_valid = text.len() <= 1024 && !text.chars().any(char::is_control);
    let error = || "must have at most 1,024 bytes and no control characters".to_owned();
    is_valid.then_some(()).ok_or_else(error)
}

fn validate_name(text: &str) -> Result<(), String> {
    let is_valid = (1..=200).contains(&text.len()) && !text.chars().any(char::is_control);
    let error = || "must be a name of 1 to 200 bytes, without control characters".to_owned();
    is_valid.then_some(()).ok_or_else(error)
}

impl fmt::Display for ValueType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text(text) | Self::Secret(text) => f.write_str(text.description),
            Self::Url => f.write_str(
                "an http or https URL of up to 2,048 bytes, without a user name, password or fragment",
            ),
            Self::Server { schemes, port } => {
                write!(f, "a URL such as {}", example_server_urls(schemes, *port))
            }
            Self::Servers { schemes, port } => write!(
                f,
                "a URL such as {}, with multiple hosts separated by commas",
                example_server_urls(schemes, *port)
            ),
            Self::Number { min, max } => write!(f, "a whole number from {min} to {max}"),
            Self::Choice(choices) => write!(f, "`{}`", choices.join("` or `")),
            Self::Flag => f.write_str("`true` or `false`"),
            Self::Duration { max } => {
                write!(
                    f,
                    "a duration such as 500ms, 2s or 1m, up to {}",
                    format_duration(*max)
                )
            }
            Self::Size { max } => write!(f, "a size such as 512KiB or 4MiB, up to {}", format_size(*max)),
            Self::Map(members) => f.write_str(members.description),
            Self::Group(fields) => {
                let names: Vec<String> = fields
                    .iter()
                    .map(|field| format!("`{}` ({})", field.name, field.form))
                    .collect();
                write!(f, "an object with the fields {}", names.join(", "))
            }
        }
    }
}

/// Returns an example URL for each scheme.
fn example_server_urls(schemes: &[&str], port: u16) -> String {
    let examples = schemes.iter().map(|scheme| format!("`{scheme}://host:{port}`"));
    examples.collect::<Vec<_>>().join(" or ")
}
