//! Maps HTTP requests to API methods, using the `google.api.http` options in the `.proto` files. A new method that has
//! such an option is served over HTTP without further code.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use bytes::Bytes;
use percent_encoding::percent_decode_str;
use prost::Message as _;
use prost_reflect::{DynamicMessage, FieldDescriptor, MessageDescriptor, MethodDescriptor, Value};
use pushrail_model::limits::{QUERY_NAME_PARTS_MAX, QUERY_PARAMETERS_MAX};
use serde_json::{Map, Value as Json};

use crate::json::read::{self, Unreadable};
use crate::json::{descriptor_pool, message_to_json};

/// An HTTP endpoint of a method.
#[derive(Debug)]
pub struct Binding {
    /// The HTTP method, such as `GET`.
    pub method: &'static str,
    /// The path template, such as `/v1/tenants/{tenant}/destinations/{destination}:pause`.
    pub path: String,
    /// Whether the request's fields are in its body instead of the query string.
    pub has_body: bool,
    /// The `bytes` field that receives the whole body, if the body is a document instead of the request's fields.
    pub document: Option<FieldDescriptor>,
    /// The method's path over gRPC.
    pub grpc_path: String,
    /// The protobuf descriptor of the API method.
    pub descriptor: MethodDescriptor,
    /// The index of this endpoint in the list of the method's endpoints. A method can have several.
    pub(crate) index: usize,
    segments: Vec<PathSegment>,
    verb: String,
}

#[derive(Debug)]
enum PathSegment {
    Literal(String),
    Field(String),
}

/// The result of looking up an HTTP method and path.
pub enum Found<'a> {
    /// The matching endpoint, with the name and value of each request field that appears in the path.
    Method(&'static Binding, Vec<(&'static str, String)>),
    /// The path exists, but only for these HTTP methods.
    Others(Vec<&'a str>),
    /// The path does not exist.
    Nothing,
}

static BINDINGS: LazyLock<Vec<Binding>> = LazyLock::new(|| {
    let pool = descriptor_pool();
    let option = pool.get_extension_by_name("google.api.http");
    let option = option.expect("the descriptor set should include annotations.proto");
    let methods = pool
        .services()
        .flat_map(|service| service.methods().collect::<Vec<_>>());
    let bindings = methods.flat_map(|method| {
        let options = method.options();
        let rule = options
            .has_extension(&option)
            .then(|| options.get_extension(&option).into_owned());
        let rules = rule.iter().filter_map(Value::as_message).flat_map(|rule| {
            let more = rule.get_field_by_name("additional_bindings");
            let more = more.map(|more| more.as_list().unwrap_or_default().to_vec());
            let more = more.into_iter().flatten();
            let more = more.filter_map(|rule| rule.as_message().cloned());
            std::iter::once(rule.clone()).chain(more)
        });
        let indexed_rules = rules.enumerate();
        let bindings =
            indexed_rules.filter_map(|(index, rule)| Binding::from_rule(method.clone(), &rule, index));
        bindings.collect::<Vec<_>>()
    });
    bindings.collect()
});

/// Returns all endpoints.
pub fn bindings() -> &'static [Binding] {
    &BINDINGS
}

impl Binding {
    fn from_rule(method: MethodDescriptor, rule: &DynamicMessage, index: usize) -> Option<Self> {
        let text = |name: &str| {
            let value = rule.get_field_by_name(name)?;
            value.as_str().filter(|text| !text.is_empty()).map(str::to_owned)
        };
        let methods = [
            ("GET", "get"),
            ("PUT", "put"),
            ("POST", "post"),
            ("DELETE", "delete"),
            ("PATCH", "patch"),
        ];
        let (http, path) = methods
            .iter()
            .find_map(|(http, name)| Some((*http, text(name)?)))?;
        let (bare, verb) = path.rsplit_once(':').unwrap_or((&path, ""));
        let segments = bare
            .split('/')
            .filter(|segment| !segment.is_empty())
            .map(|segment| {
                let field = segment
                    .strip_prefix('{')
                    .and_then(|field| field.strip_suffix('}'));
                field.map_or_else(
                    || PathSegment::Literal(segment.to_owned()),
                    |field| PathSegment::Field(field.to_owned()),
                )
            });
        Some(Self {
            method: http,
            has_body: text("body").is_some_and(|body| body == "*"),
            document: text("body").and_then(|name| method.input().get_field_by_name(&name)),
            grpc_path: format!("/{}/{}", method.parent_service().full_name(), method.name()),
            segments: segments.collect(),
            verb: verb.to_owned(),
            path,
            index,
            descriptor: method,
        })
    }

    fn match_path(&'static self, segments: &[String], verb: &str) -> Option<Vec<(&'static str, String)>> {
        if segments.len() != self.segments.len() || verb != self.verb {
            return None;
        }
        let mut fields = Vec::new();
        for (known, actual) in self.segments.iter().zip(segments) {
            match known {
                PathSegment::Literal(literal) if literal == actual => {}
                PathSegment::Literal(_) => return None,
                PathSegment::Field(field) => fields.push((field.as_str(), actual.clone())),
            }
        }
        Some(fields)
    }

    /// Returns the names of the request fields that appear in this endpoint's path.
    pub(crate) fn path_fields(&self) -> impl Iterator<Item = &str> {
        self.segments.iter().filter_map(|segment| match segment {
            PathSegment::Field(field) => Some(field.as_str()),
            PathSegment::Literal(_) => None,
        })
    }

    /// The method's request message.
    pub fn input(&self) -> MessageDescriptor {
        self.descriptor.input()
    }

    /// Builds the encoded request from the body, the query, and the fields from the path and headers. A name with dots
    /// refers to a nested field.
    pub fn request<'a>(
        &self,
        body: Map<String, Json>,
        query: &[(String, String)],
        fields: impl IntoIterator<Item = (&'a str, String)>,
    ) -> Result<Bytes, Unreadable> {
        check_query(query)?;
        let mut all = Json::Object(body);
        for (name, text) in query {
            append_parameter_value(
                json_entry_for_parameter(&mut all, &self.field_name_for_parameter(name))?,
                text.clone(),
            );
        }
        for (name, text) in fields {
            let slot = json_entry_for_parameter(&mut all, name)?;
            // A field from the path or a header may also be in the body or the query. If both values are equal, keep
            // only one copy of the value.
            if *slot != text {
                append_parameter_value(slot, text);
            }
        }
        let message = read::message(&self.input(), &all)?;
        Ok(message.encode_to_vec().into())
    }

    /// Adds the HTTP body to an encoded request, if this endpoint's body is a document.
    pub fn with_document(&self, request: Bytes, body: &Bytes) -> Bytes {
        let Some(field) = &self.document else {
            return request;
        };
        let mut request = Vec::from(request);
        prost::encoding::bytes::encode(field.number(), body, &mut request);
        request.into()
    }

    /// Maps a query parameter's name to the name of the request's field. Every list endpoint accepts `type` and
    /// `attribute[…]`, the names that are used for publishing. The singular form of any list or map field is also
    /// accepted.
    fn field_name_for_parameter(&self, name: &str) -> String {
        let (actual, rest) = name.split_at(name.find(['[', '.']).unwrap_or(name.len()));
        let singular = if actual == "type" { "event_type" } else { actual };
        let input = self.input();
        let plural = format!("{singular}s");
        let field = input.get_field_by_name(actual);
        let field = field.or_else(|| input.get_field_by_name(singular)).or_else(|| {
            let field = input.get_field_by_name(&plural);
            field.filter(|field| field.is_list() || field.is_map())
        });
        format!("{}{rest}", field.as_ref().map_or(actual, |field| field.name()))
    }

    /// Converts an encoded response to JSON.
    pub fn response(&self, encoded: &[u8]) -> Option<Json> {
        let message = DynamicMessage::decode(self.descriptor.output(), encoded).ok()?;
        Some(message_to_json(&message))
    }
}

/// Checks that a query string does not have too many parameters, and that no parameter's name is nested too deeply.
pub fn check_query(query: &[(String, String)]) -> Result<(), Unreadable> {
    if query.len() > QUERY_PARAMETERS_MAX {
        return Err(Unreadable {
            field: String::new(),
            why: format!(
                "the query has {} parameters; the limit is {QUERY_PARAMETERS_MAX}",
                query.len()
            ),
        });
    }
    query
        .iter()
        .try_for_each(|(name, _)| split_parameter_name(name).map(drop))
}

fn split_parameter_name(name: &str) -> Result<Vec<&str>, Unreadable> {
    let parts: Vec<&str> = match name.strip_suffix(']') {
        Some(name) => name.split('[').map(|part| part.trim_end_matches(']')).collect(),
        None => name.split('.').collect(),
    };
    // Invariant: a name has a limited number of parts. Each part becomes one nesting level of a JSON value, and
    // dropping or printing that value recurses once for each level. Without the limit, a long name could overflow the
    // stack.
    if parts.len() > QUERY_NAME_PARTS_MAX {
        return Err(Unreadable {
            field: name.to_owned(),
            why: format!(
                "the name has {} parts; the limit is {QUERY_NAME_PARTS_MAX}",
                parts.len()
            ),
        });
    }
    Ok(parts)
}

/// Returns the JSON value that a parameter name refers to within `all`, and creates it if necessary. `labels[team]` is
/// the same as `labels.team`.
fn json_entry_for_parameter<'a>(all: &'a mut Json, name: &str) -> Result<&'a mut Json, Unreadable> {
    let mut slot = all;
    for part in split_parameter_name(name)? {
        if slot.is_null() {
            *slot = Json::Object(Map::new());
        }
        let Json::Object(object) = slot else {
            return Err(Unreadable {
                field: name.to_owned(),
                why: "cannot be set, because its parent field already has a value".to_owned(),
            });
        };
        slot = object.entry(part).or_insert(Json::Null);
    }
    Ok(slot)
}

/// Adds a parameter's value to `slot`. If a parameter is repeated, its values become a JSON array, which is rejected
/// later unless the field is a list.
fn append_parameter_value(slot: &mut Json, text: String) {
    match slot {
        Json::Null => *slot = Json::String(text),
        Json::Array(items) => items.push(Json::String(text)),
        Json::Bool(_) | Json::Number(_) | Json::String(_) | Json::Object(_) => {
            let first = slot.take();
            *slot = Json::Array(vec![first, Json::String(text)]);
        }
    }
}

/// Finds the method for a request.
pub fn find(method: &str, path: &str) -> Found<'static> {
    let decoded = |segment: &str| {
        percent_decode_str(segment)
            .decode_utf8()
            .map(|text| text.into_owned())
    };
    // Split off a custom verb, such as `:pause`, before percent-decoding. A percent-encoded colon is part of an ID and
    // does not start a verb.
    let (bare, verb) = path.rsplit_once(':').unwrap_or((path, ""));
    let segments = bare
        .trim_matches('/')
        .split('/')
        .map(decoded)
        .collect::<Result<Vec<_>, _>>();
    let Ok(segments) = segments else {
        return Found::Nothing;
    };
    let mut others = BTreeMap::new();
    for binding in bindings() {
        if let Some(fields) = binding.match_path(&segments, verb) {
            if binding.method == method {
                return Found::Method(binding, fields);
            }
            others.insert(binding.method, ());
        }
    }
    if others.is_empty() {
        Found::Nothing
    } else {
        Found::Others(others.into_keys().collect())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_method_has_unique_valid_endpoint() {
        let methods = descriptor_pool()
            .services()
            .flat_map(|service| service.methods().collect::<Vec<_>>())
            .count();
        let endpoints: BTreeSet<(&str, &str)> = bindings()
            .iter()
            .map(|binding| (binding.method, binding.path.as_str()))
            .collect();

        let reached: BTreeSet<&str> = bindings()
            .iter()
            .map(|binding| binding.grpc_path.as_str())
            .collect();

        assert_eq!(reached.len(), methods);
        assert_eq!(
            endpoints.len(),
            bindings().len(),
            "no endpoint maps to two methods"
        );
        for binding in bindings() {
            for segment in &binding.segments {
                if let PathSegment::Field(field) = segment {
                    let mut message = binding.input();
                    let (parents, last) = field.rsplit_once('.').unwrap_or(("", field));
                    for parent in parents.split('.').filter(|parent| !parent.is_empty()) {
                        message = message
                            .get_field_by_name(parent)
                            .unwrap()
                            .kind()
                            .as_message()
                            .unwrap()
                            .clone();
                    }
                    assert!(
                        message.get_field_by_name(last).is_some(),
                        "{}: {field}",
                        binding.path
                    );
                }
            }
        }
    }

    #[test]
    fn routes_path_to_method() {
        let Found::Method(binding, fields) = find("POST", "/v1/tenants/acme/destinations/my%2Ehook:pause")
        else {
            panic!("not found");
        };
        assert_eq!(binding.grpc_path, "/pushrail.v1.Destinations/Pause");
        assert_eq!(
            fields,
            [
                ("tenant", "acme".to_owned()),
                ("destination", "my.hook".to_owned())
            ]
        );

        assert!(
            matches!(find("PUT", "/v1/tenants/acme"), Found::Others(methods) if methods.contains(&"GET"))
        );
        assert!(matches!(find("GET", "/v1/colours"), Found::Nothing));
    }

    #[test]
    fn parses_nested_and_repeated_query_fields() {
        let Found::Method(binding, fields) = find("GET", "/v1/tenants/acme/deliveries") else {
            panic!("not found");
        };
        let query = [("page_size", "5"), ("consistency.at_least", "tok_1")];
        let query = query.map(|(name, text)| (name.to_owned(), text.to_owned()));

        let request = binding.request(Map::new(), &query, fields).unwrap();

        let request = crate::v1::ListDeliveriesRequest::decode(request).unwrap();
        assert_eq!((request.tenant.as_str(), request.page_size), ("acme", 5));
        assert!(request.consistency.is_some());
    }

    #[test]
    fn rejects_too_deep_or_long_query() {
        let Found::Method(binding, _) = find("GET", "/v1/kinds") else {
            panic!("not found");
        };
        let reason = |name: &str, times: usize| {
            let query = vec![(name.to_owned(), "1".to_owned()); times];
            binding.request(Map::new(), &query, []).unwrap_err().why
        };

        assert_eq!(
            reason(&".".repeat(16_000), 1),
            "the name has 16001 parts; the limit is 16"
        );
        assert_eq!(
            reason(&"[]".repeat(16_000), 1),
            "the name has 16001 parts; the limit is 16"
        );
        assert_eq!(reason("a", 513), "the query has 513 parameters; the limit is 512");
    }

    #[test]
    fn parses_bracketed_map_keys_in_query() {
        let Found::Method(binding, fields) = find("GET", "/v1/tenants/acme/destinations") else {
            panic!("not found");
        };
        let query = [("labels[team.name]", "pay"), ("labels.tier", "1")];
        let query = query.map(|(name, text)| (name.to_owned(), text.to_owned()));

        let request = binding.request(Map::new(), &query, fields).unwrap();

        let request = crate::v1::ListDestinationsRequest::decode(request).unwrap();
        assert_eq!(
            (
                request.labels["team.name"].as_str(),
                request.labels["tier"].as_str()
            ),
            ("pay", "1")
        );
    }
    #[test]
    fn rejects_repeated_scalar_parameter() {
        let build_request = |path: &str, query: &[(&str, &str)]| {
            let Found::Method(binding, fields) = find("GET", path) else {
                panic!("{path}");
            };
            let owned = |(name, text): &(&str, &str)| ((*name).to_owned(), (*text).to_owned());
            let query: Vec<_> = query.iter().map(owned).collect();
            let read = binding.request(Map::new(), &query, fields);
            read.map(drop).map_err(|error| error.field)
        };
        let deliveries = "/v1/tenants/acme/deliveries";

        for (name, first, second) in [
            ("destination", "a", "b"),
            ("page_size", "5", "5"),
            ("state", "dead", "dead"),
            ("since", "2026-03-01T09:30:00Z", "2026-03-01T09:30:00Z"),
            ("consistency", "local", "linearizable"),
            ("consistency.at_least", "a", "a"),
        ] {
            assert_eq!(build_request(deliveries, &[(name, first)]), Ok(()), "{name}");
            let twice = build_request(deliveries, &[(name, first), (name, second)]);
            assert_eq!(twice, Err(name.to_owned()));
        }
        let parts = [("consistency", "local"), ("consistency.at_least", "a")];
        assert_eq!(
            build_request(deliveries, &parts),
            Err("consistency.at_least".to_owned())
        );
        assert_eq!(build_request(deliveries, &[("tenant", "acme")]), Ok(()));
        assert_eq!(
            build_request(deliveries, &[("tenant", "globex")]),
            Err("tenant".to_owned())
        );
        let types = [("event_types", "a"), ("event_types", "b")];
        assert_eq!(build_request("/v1/tenants/acme/events", &types), Ok(()));
        let labels = [("labels[team]", "a"), ("labels.team", "a")];
        assert_eq!(
            build_request("/v1/tenants/acme/destinations", &labels),
            Err("labels.team".to_owned())
        );
    }
}
