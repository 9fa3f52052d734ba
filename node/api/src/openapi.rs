//! Generates the OpenAPI 3.1 document of the HTTP API from the `.proto` files and their comments.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use prost_reflect::FieldDescriptor;
use pushrail_model::limits::{IDEMPOTENCY_KEY_BYTES_MAX, REQUEST_ID_BYTES_MAX};
use serde_json::{Map, Value as Json, json};

use crate::access;
use crate::http::{Binding, bindings};
use crate::json::sole_oneof;
use crate::openapi::comments::{proto_comment, split_summary};
use crate::openapi::schemas::{SchemaDirection, SchemaRegistry, is_empty_message, string_schema_with_limits};

mod comments;
mod events;
mod schemas;

const PROBLEM: &str = "Problem";

static DOCUMENT: LazyLock<String> = LazyLock::new(|| build_document().to_string());

/// Returns the document as JSON.
pub fn text() -> &'static str {
    &DOCUMENT
}

fn build_document() -> Json {
    let mut schemas = SchemaRegistry::default();
    schemas.insert(PROBLEM, problem_schema());
    let mut paths: BTreeMap<String, Map<String, Json>> = BTreeMap::new();
    for binding in bindings() {
        let operation = build_operation(&mut schemas, binding);
        let methods = paths.entry(path_with_short_field_names(binding)).or_default();
        methods.insert(binding.method.to_lowercase(), operation);
    }
    let receipt = schemas.response_schema_ref("pushrail.v1.Receipt");
    for (path, operation) in [
        (
            "/v1/tenants/{tenant}/events",
            events::publish_raw_payload_operation(&receipt),
        ),
        (
            "/v1/tenants/{tenant}/events:batch",
            events::publish_batch_operation(),
        ),
    ] {
        let methods = paths.entry(path.to_owned()).or_default();
        methods.insert("post".to_owned(), operation);
    }
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Pushrail",
            "version": env!("CARGO_PKG_VERSION"),
            "description": "Delivers a product's events to its customers' systems.",
            "license": { "name": env!("CARGO_PKG_LICENSE"), "identifier": env!("CARGO_PKG_LICENSE") },
        },
        "servers": [{ "url": "/" }],
        "paths": paths,
        // The empty object in `security` makes the API key optional, because a node can be configured not to require a
        // key.
        "security": [{}, { "api_key": [] }],
        "components": {
            "schemas": schemas.into_schemas(),
            "securitySchemes": { "api_key": { "type": "http", "scheme": "bearer" } },
        },
    })
}

/// Returns the path with shortened field names, so that `{event.tenant}` becomes `{tenant}`.
fn path_with_short_field_names(binding: &Binding) -> String {
    let mut path = binding.path.clone();
    for field in binding.path_fields() {
        path = path.replace(
            &format!("{{{field}}}"),
            &format!("{{{}}}", last_name_segment(field)),
        );
    }
    path
}

fn last_name_segment(field: &str) -> &str {
    field.rsplit('.').next().unwrap_or(field)
}

fn build_operation(schemas: &mut SchemaRegistry, binding: &Binding) -> Json {
    let input = binding.input();
    let in_path: Vec<&str> = binding.path_fields().collect();
    let finds_by_id = access::method(&binding.grpc_path).is_some_and(|method| method.is_tenant_optional);
    let mut parameters: Vec<Json> = in_path
        .iter()
        .map(|field| {
            let schema = match input.get_field_by_name(field) {
                // Methods that find an event by its ID alone also accept the IDs of its deliveries and attempts.
                Some(field) if finds_by_id && field.name() == "event" => json!({
                    "type": "string",
                    "description": proto_comment(field.full_name()),
                    "examples": string_schema_with_limits("event")["examples"],
                }),
                Some(field) => schemas.field_schema(&field, SchemaDirection::Request),
                None => string_schema_with_limits(last_name_segment(field)),
            };
            json!({ "name": last_name_segment(field), "in": "path", "required": true, "schema": schema })
        })
        .collect();
    let service = binding.descriptor.parent_service().name().to_owned();
    let (first, rest) = split_summary(proto_comment(binding.descriptor.full_name()));
    let mut operation = json!({
        "operationId": operation_id(binding),
        "tags": [service],
        "summary": first,
        "responses": operation_responses(&schemas.message_schema_ref(&binding.descriptor.output(), SchemaDirection::Response)),
    });
    if !rest.is_empty() {
        operation["description"] = json!(rest);
    }
    if binding.has_body {
        if input.get_field_by_name("request_id").is_some() {
            parameters.push(idempotency_key_parameter(REQUEST_ID_BYTES_MAX));
        } else if input.get_field_by_name("event").is_some() {
            parameters.push(idempotency_key_parameter(IDEMPOTENCY_KEY_BYTES_MAX));
        }
        let body = schemas.request_body_schema(&input, &in_path);
        operation["requestBody"] = json!({ "content": { "application/json": { "schema": body } } });
    } else {
        for field in input.fields().filter(|field| !in_path.contains(&field.name())) {
            if binding.document.as_ref() != Some(&field) {
                parameters.extend(query_parameters(schemas, &field));
                continue;
            }
            // YAML is accepted too, but it is not listed, because some client generators fail on that media type.
            let content = json!({ "application/json": { "schema": { "type": "object" } } });
            let description = proto_comment(field.full_name());
            operation["requestBody"] =
                json!({ "description": description, "required": true, "content": content });
        }
    }
    operation["parameters"] = json!(parameters);
    operation
}

/// Returns the query parameters for a request field. Most fields have one parameter. A `oneof` has one parameter for
/// each variant that carries data. Its other variants share one parameter, whose value is the variant's name.
fn query_parameters(schemas: &mut SchemaRegistry, field: &FieldDescriptor) -> Vec<Json> {
    let parameter = |field: &FieldDescriptor, name: String, schema: Json| {
        let description = proto_comment(field.full_name());
        let mut parameter =
            json!({ "name": name, "in": "query", "description": description, "schema": schema });
        if field.is_map() {
            parameter["style"] = json!("deepObject");
            parameter["explode"] = json!(true);
        }
        parameter
    };
    let kind = field.kind();
    let Some(choice) = kind.as_message().and_then(sole_oneof) else {
        let schema = schemas.field_schema(field, SchemaDirection::Request);
        return vec![parameter(field, field.name().to_owned(), schema)];
    };
    let (named, valued): (Vec<_>, Vec<_>) = choice
        .fields()
        .partition(|option| is_empty_message(&option.kind()));
    let names: Vec<String> = named.iter().map(|option| option.name().to_owned()).collect();
    let names = json!({ "type": "string", "enum": names });
    let mut parameters = vec![parameter(field, field.name().to_owned(), names)];
    for option in valued {
        let schema = schemas.field_schema(&option, SchemaDirection::Request);
        parameters.push(parameter(
            &option,
            format!("{}.{}", field.name(), option.name()),
            schema,
        ));
    }
    parameters
}

fn tenant_parameter() -> Json {
    json!({ "name": "tenant", "in": "path", "required": true, "schema": string_schema_with_limits("tenant") })
}

/// Describes the `Idempotency-Key` header, whose value can be at most `bytes_max` bytes long. The limit varies, because
/// the header sets either a request ID or an event's idempotency key.
fn idempotency_key_parameter(bytes_max: usize) -> Json {
    json!({
        "name": "Idempotency-Key",
        "in": "header",
        "description": "Makes the request safe to retry. Send the same key with each retry.",
        "schema": { "type": "string", "pattern": format!("^[!-~]{{1,{bytes_max}}}$") },
    })
}

fn operation_responses(response: &Json) -> Json {
    let problem = json!({ "$ref": format!("#/components/schemas/{PROBLEM}") });
    json!({
        "200": { "description": "Success", "content": { "application/json": { "schema": response } } },
        "default": {
            "description": "An error",
            "content": { "application/problem+json": { "schema": problem } },
        },
    })
}

fn problem_schema() -> Json {
    let mut problem = schemas::event_error_schema();
    problem["description"] = json!("An error (RFC 9457).");
    problem["required"] = json!(["title", "status", "detail", "reason"]);
    problem["properties"]["title"] = json!({ "type": "string" });
    problem["properties"]["status"] = json!({ "type": "integer" });
    problem
}

/// Returns an endpoint's operation ID. If a method has several endpoints, the IDs of all but the first get a numeric
/// suffix.
fn operation_id(binding: &Binding) -> String {
    let service = binding.descriptor.parent_service();
    let method = binding.descriptor.name();
    match binding.index {
        0 => format!("{}_{method}", service.name()),
        index => format!("{}_{method}{}", service.name(), index + 1),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn document_has_all_methods_and_schemas() {
        let document = build_document();
        let operations: usize = document["paths"]
            .as_object()
            .unwrap()
            .values()
            .map(|methods| methods.as_object().unwrap().len())
            .sum();
        let schemas = document["components"]["schemas"].as_object().unwrap();

        assert_eq!(operations, bindings().len() + 2);
        assert!(schemas.values().all(|schema| !schema.is_null()));
        for named in document.to_string().split("#/components/schemas/").skip(1) {
            let name = named.split('"').next().unwrap();
            assert!(schemas.contains_key(name), "{name}");
        }
    }

    #[test]
    fn response_matches_its_schema() {
        let document = build_document();
        let destination = &document["components"]["schemas"]["Destination"]["properties"];

        assert_eq!(destination["version"]["type"], "integer");
        assert_eq!(
            destination["state"]["anyOf"][0]["$ref"],
            "#/components/schemas/DestinationState"
        );
        assert_eq!(destination["labels"]["additionalProperties"]["type"], "string");
        let pause = &document["paths"]["/v1/tenants/{tenant}/destinations/{destination}:pause"]["post"];
        assert_eq!(pause["parameters"][1]["name"], "destination");
    }

    #[test]
    fn every_enum_value_is_described() {
        let document = build_document();
        let schemas = document["components"]["schemas"].as_object().unwrap();

        assert!(schemas["DeliveryState"]["enum"].is_array());
        for (name, schema) in schemas {
            for value in schema["enum"].as_array().into_iter().flatten() {
                let start = format!("- `{}`: ", value.as_str().unwrap());
                let mut lines = schema["description"].as_str().unwrap().lines();
                let description = lines.find_map(|line| line.strip_prefix(&start));
                assert!(
                    description.is_some_and(|description| !description.is_empty()),
                    "{name}: {value}"
                );
            }
        }
    }

    #[test]
    fn parameter_limits_match_server_limits() {
        let document = build_document();
        let schema = |path: &str, name: &str| {
            let parameters = document["paths"][path]["post"]["parameters"].as_array().unwrap();
            let parameter = parameters.iter().find(|candidate| candidate["name"] == name);
            parameter.unwrap()["schema"].clone()
        };

        let event_type = schema("/v1/tenants/{tenant}/events", "type");
        assert_eq!(
            event_type["pattern"],
            r"^([A-Za-z0-9_-]+(\.[A-Za-z0-9_-]+){0,15})?$"
        );
        assert_eq!(event_type["maxLength"], 256);
        for (path, pattern) in [
            ("/v1/tenants/{tenant}/events", "^[!-~]{1,256}$"),
            ("/v1/tenants/{tenant}/events:batch", "^[!-~]{1,256}$"),
            ("/v1/tenants/{tenant}/events:publish", "^[!-~]{1,256}$"),
            ("/v1/tenants", "^[!-~]{1,128}$"),
        ] {
            assert_eq!(schema(path, "Idempotency-Key")["pattern"], pattern, "{path}");
        }
    }
}
