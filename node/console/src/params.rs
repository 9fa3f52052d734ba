//! Parses the fields of a query string or a form, and builds URLs with query parameters. Pure.

use std::collections::BTreeMap;
use std::str::FromStr;

use pushrail_api::v1::Cause;
use pushrail_model::units::parse_duration;
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt as _};
use url::form_urlencoded;

/// Fields by name. An absent field reads as an empty one.
#[derive(Clone, Default)]
pub(super) struct Params(BTreeMap<String, String>);

impl Params {
    /// Reads a query or a form. Browsers send each line break as CRLF, which would change a script.
    pub(super) fn parse(encoded: &[u8]) -> Self {
        // `collect` would first hold every repetition of a name.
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

    pub(super) fn has(&self, name: &str) -> bool {
        !self.get(name).is_empty()
    }

    /// The field without spaces around it.
    pub(super) fn text(&self, name: &str) -> String {
        self.get(name).trim().to_owned()
    }

    /// A whole number; zero where the field is empty.
    pub(super) fn number<T: FromStr + Default>(&self, name: &str) -> Result<T, Status> {
        match self.get(name).trim() {
            "" => Ok(T::default()),
            text => text.parse().map_err(|_| invalid(name, "must be a whole number")),
        }
    }

    pub(super) fn duration(&self, name: &str) -> Result<Option<prost_types::Duration>, Status> {
        match self.get(name).trim() {
            "" => Ok(None),
            text => {
                let length = parse_duration(text).and_then(|length| length.try_into().ok());
                length
                    .map(Some)
                    .ok_or_else(|| invalid(name, "must be a length of time, such as 30m or 24h"))
            }
        }
    }

    /// A time, given in microseconds since 1970.
    pub(super) fn time(&self, name: &str) -> Result<Option<prost_types::Timestamp>, Status> {
        let micros = pushrail_model::time::Timestamp(self.number(name)?);
        Ok(pushrail_api::convert::moment(micros).filter(|_| self.has(name)))
    }

    /// The field `cause`. An unknown one is refused, since it would otherwise select all.
    pub(super) fn cause(&self) -> Result<Cause, Status> {
        match self.get("cause") {
            "" => Ok(Cause::Unspecified),
            name => Cause::from_str_name(&format!("CAUSE_{}", name.to_uppercase()))
                .ok_or_else(|| invalid("cause", "is not known")),
        }
    }

    /// The query of the same list at this page; empty where there is no such page.
    pub(super) fn at_page(&self, token: &str) -> String {
        if token.is_empty() {
            return String::new();
        }
        let kept = self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let kept = kept.filter(|(name, _)| !["page", "done", "unless"].contains(name));
        address("", &kept.chain([("page", token)]).collect::<Vec<_>>())
    }
}

/// A path with the fields that are not empty.
pub(super) fn address(path: &str, fields: &[(&str, &str)]) -> String {
    let given = fields.iter().filter(|(_, value)| !value.is_empty());
    match form_urlencoded::Serializer::new(String::new())
        .extend_pairs(given)
        .finish()
        .as_str()
    {
        "" => path.to_owned(),
        query => format!("{path}?{query}"),
    }
}

/// Refuses a field as the API would.
pub(super) fn invalid(field: &str, why: &str) -> Status {
    let details = ErrorDetails::with_bad_request_violation(field, why);
    Status::with_error_details(Code::InvalidArgument, format!("{field}: {why}"), details)
}
