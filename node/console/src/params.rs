//! Parses the fields of a query string or a form, and builds URLs with query parameters. The functions are pure.

use std::collections::BTreeMap;
use std::str::FromStr;

use pushrail_api::duration;
use pushrail_api::v1::Cause;
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt as _};
use url::form_urlencoded;

/// The fields of a query string or a form, by name. A missing field is treated as empty.
#[derive(Clone, Default)]
pub(super) struct Params(BTreeMap<String, String>);

impl Params {
    /// Parses a query string or a form. Browsers send line breaks as CRLF, which is converted back to LF so that
    /// scripts are saved unchanged.
    pub(super) fn parse(encoded: &[u8]) -> Self {
        // Insert the fields one by one. `collect` would first buffer all pairs, including every repeat of a name, which
        // uses more memory.
        let mut fields = BTreeMap::new();
        for (name, value) in form_urlencoded::parse(encoded) {
            fields.insert(name.into_owned(), value.replace("\r\n", "\n"));
        }
        Self(fields)
    }

    pub(super) fn set(&mut self, name: &str, value: impl ToString) {
        self.0.insert(name.to_owned(), value.to_string());
    }

    pub(super) fn get(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    /// Returns the names of all fields, in alphabetical order.
    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    pub(super) fn has(&self, name: &str) -> bool {
        !self.get(name).is_empty()
    }

    /// Returns a field without leading and trailing whitespace.
    pub(super) fn get_trimmed(&self, name: &str) -> String {
        self.get(name).trim().to_owned()
    }

    /// Like `get_trimmed`, but returns `None` if the form does not have the field at all.
    pub(super) fn get_optional(&self, name: &str) -> Option<String> {
        self.0.contains_key(name).then(|| self.get_trimmed(name))
    }

    /// Parses a field as an integer. An empty field is zero.
    pub(super) fn parse_number<T: FromStr + Default>(&self, name: &str) -> Result<T, Status> {
        match self.get(name).trim() {
            "" => Ok(T::default()),
            text => text
                .parse()
                .map_err(|_| invalid_field_error(name, "must be a whole number")),
        }
    }

    pub(super) fn parse_duration(&self, name: &str) -> Result<Option<prost_types::Duration>, Status> {
        match self.get(name).trim() {
            "" => Ok(None),
            text => {
                let length = duration::parse(text).and_then(|length| length.try_into().ok());
                length
                    .map(Some)
                    .ok_or_else(|| invalid_field_error(name, "must be a duration, such as 30m or 24h"))
            }
        }
    }

    /// Parses a field as a time in microseconds since the Unix epoch.
    pub(super) fn parse_time(&self, name: &str) -> Result<Option<prost_types::Timestamp>, Status> {
        let micros = pushrail_model::time::Timestamp(self.parse_number(name)?);
        Ok(pushrail_api::convert::moment(micros).filter(|_| self.has(name)))
    }

    /// Parses the field `cause`. An unknown cause is rejected, because ignoring it would select all causes.
    pub(super) fn parse_cause(&self) -> Result<Cause, Status> {
        match self.get("cause") {
            "" => Ok(Cause::Unspecified),
            name => Cause::from_str_name(&format!("CAUSE_{}", name.to_uppercase())).ok_or_else(|| {
                invalid_field_error("cause", "must be a failure cause, such as `network` or `auth`")
            }),
        }
    }

    /// Returns the query string for another page of the same list, or an empty string if the page token is empty.
    pub(super) fn page_query(&self, token: &str) -> String {
        if token.is_empty() {
            return String::new();
        }
        let kept = self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let kept = kept.filter(|(name, _)| !["page", "done", "unless"].contains(name));
        build_url("", &kept.chain([("page", token)]).collect::<Vec<_>>())
    }
}

/// Builds a URL from a path and query parameters. Empty parameters are omitted.
pub(super) fn build_url(path: &str, fields: &[(&str, &str)]) -> String {
    let non_empty = fields.iter().filter(|(_, value)| !value.is_empty());
    match form_urlencoded::Serializer::new(String::new())
        .extend_pairs(non_empty)
        .finish()
        .as_str()
    {
        "" => path.to_owned(),
        query => format!("{path}?{query}"),
    }
}

/// Returns an error for an invalid field, in the same format as the API.
pub(super) fn invalid_field_error(field: &str, reason: &str) -> Status {
    let details = ErrorDetails::with_bad_request_violation(field, reason);
    Status::with_error_details(Code::InvalidArgument, format!("{field}: {reason}"), details)
}
