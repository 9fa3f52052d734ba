//! Tests the import of OpenAPI documents and plain lists.

use pushrail_fuzzer::Fuzzer;
use serde_json::json;

use super::*;

const OPENAPI: &str = r#"
openapi: 3.1.0
webhooks:
  /folder.created:
    post:
      summary: Folder created
      description: Sent for each new folder.
      deprecated: true
      requestBody: { $ref: '#/components/requestBodies/Folder' }
      responses: { 200: { description: OK } }
  Files / deleted:
    put:
      operationId: file.deleted
      summary: file.deleted
      requestBody:
        content:
          application/cloudevents+json:
            schema: { $ref: '#/components/schemas/File' }
  file.moved:
    post:
      requestBody: { $ref: 'other.yaml#/Moved' }
components:
  requestBodies:
    Folder:
      content:
        application/json:
          schema: { $ref: '#/components/schemas/Folder' }
          examples:
            a: { value: { country: CH } }
            default: { $ref: '#/components/examples/Norway' }
  examples:
    Norway: { value: { country: NO, day: 2026-03-01 } }
  schemas:
    Folder:
      properties:
        parent: { $ref: '#/components/schemas/Folder' }
        default: { $ref: '#/components/schemas/File' }
    File:
      properties:
        copy: { $ref: '#/components/schemas/File' }
      examples: [{ $ref: kept }]
"#;

const CONSTANTS: &str = "
webhooks:
  paid: { post: { requestBody: { content: { application/json: { schema: { $ref: '#/Paid' } } } } } }
  Order sent: { post: { requestBody: { content: { application/json: { schema: { $ref: '#/Sent' } } } } } }
  other: { post: { requestBody: { content: { application/json: { schema: { $ref: '#/Base' } } } } } }
Base: { properties: { type: { const: event } } }
Sent: { allOf: [{ $ref: '#/Base' }], properties: { topic: { enum: [order.sent] } } }
Paid:
  allOf:
    - { $ref: '#/Base', example: { id: 7, topic: order.sent } }
    - required: [at, code]
      properties:
        topic: { allOf: [{ const: order.paid }] }
        at: { type: ['null', string], format: date }
        note: { type: string }
        code: { type: string, maxLength: 3 }
        tags: { items: {}, examples: [a, b] }
        parent: { $ref: '#/Paid' }
        lines: { items: { anyOf: [{ type: 'null' }, { properties: { example: { examples: [2, 3] } } }] } }
";

fn parse_document(document: &str) -> Result<ImportedTypes, String> {
    read_event_types(document.as_bytes().to_vec(), NameSource::Key)
}

fn get_definition(entries: &ImportedTypes, name: &str) -> EventTypeDefinition {
    entries.valid[&name.parse::<EventType>().unwrap()].clone()
}

#[test]
fn imports_webhook_with_standalone_schema() {
    let found = parse_document(OPENAPI).unwrap();

    let file =
        json!({ "properties": { "copy": { "$ref": "#/$defs/File" } }, "examples": [{ "$ref": "kept" }] });
    let schema = json!({
        "properties": { "parent": { "$ref": "#" }, "default": { "$ref": "#/$defs/File" } },
        "$defs": { "File": file },
    });
    let expected = EventTypeDefinition {
        description: "Folder created\n\nSent for each new folder.".to_owned(),
        schema: schema.to_string(),
        example: r#"{"country":"NO","day":"2026-03-01"}"#.to_owned(),
        deprecated: true,
    };
    assert_eq!(get_definition(&found, "folder.created"), expected);
    assert_eq!(
        get_definition(&found, "file.deleted").example,
        r#"{"$ref":"kept"}"#
    );
    assert_eq!(get_definition(&found, "file.deleted").description, "");
    assert_eq!(found.skipped.len(), 1);
    assert!(found.skipped[0].1.contains("in another file"), "{found:?}");
}

#[test]
fn accepts_large_and_infinite_yaml_numbers() {
    let numbers = "[-9223372036854776000, 18446744073709551616, -.inf, .nan, 12e456]";

    let found = parse_document(&format!("- name: a\n  example: {numbers}")).unwrap();

    let expected = json!([-(2.0_f64.powi(63)), 2.0_f64.powi(64), "-.inf", ".nan", ".inf"]);
    assert_eq!(get_definition(&found, "a").example, expected.to_string());
}

/// Imports a webhook with this media type, in a document with these shared schemas.
fn import_webhook(media: &Value, shared: &Value) -> EventTypeDefinition {
    let body = json!({ "content": { "application/json": media } });
    let document = json!({ "webhooks": { "a": { "post": { "requestBody": body } } }, "shared": shared });
    get_definition(&parse_document(&document.to_string()).unwrap(), "a")
}

#[test]
fn finds_example_past_external_or_wrapper() {
    let shared = json!({ "A": { "example": 1 }, "Loop": { "allOf": [{ "$ref": "#/shared/Loop" }] } });
    for (media, expected) in [
        (
            json!({ "examples": { "a": { "$ref": "other.yaml" }, "b": { "value": 2 } } }),
            "2",
        ),
        (
            json!({ "schema": { "allOf": [{ "oneOf": [{ "$ref": "#/shared/A" }] }] } }),
            "1",
        ),
        (
            json!({ "schema": { "allOf": [{ "$ref": "#/shared/A" }, { "required": ["b"] }] } }),
            "",
        ),
        (json!({ "schema": { "$ref": "#/shared/Loop" } }), ""),
    ] {
        assert_eq!(import_webhook(&media, &shared).example, expected, "{media}");
    }
}

#[test]
fn unique_constant_names_webhook_only_on_request() {
    let by_key = parse_document(CONSTANTS).unwrap();
    let by_schema = read_event_types(CONSTANTS.into(), NameSource::Schema).unwrap();

    let names = |found: &ImportedTypes| found.valid.keys().map(ToString::to_string).collect::<Vec<_>>();
    assert_eq!(names(&by_key), ["other", "paid"]);
    assert_eq!(by_key.notes["paid"], NameNote::Available("order.paid".to_owned()));
    assert_eq!(by_key.notes.get("other"), None);
    assert_eq!(names(&by_schema), ["order.paid", "order.sent", "other"]);
    assert_eq!(by_schema.notes["other"], NameNote::Unusable("event".to_owned()));
}

#[test]
fn builds_example_from_fields() {
    let found = parse_document(CONSTANTS).unwrap();

    let expected = json!({
        "at": "2026-01-01", "code": "str", "id": 7, "lines": [{ "example": 2 }], "tags": ["a"],
        "topic": "order.paid", "type": "event",
    });
    assert_eq!(get_definition(&found, "paid").example, expected.to_string());
    assert_eq!(get_definition(&found, "other").example, "");
}

#[test]
fn example_of_branching_schemas_is_shortened() {
    let level = |index: usize| {
        let next = json!({ "$ref": format!("#/shared/{}", (index + 1) % 40) });
        json!({ "properties": { "id": { "example": 1 }, "left": next, "right": next } })
    };

    let found = import_webhook(&json!({ "schema": level(0) }), &(0..40).map(level).collect());

    assert_eq!(found.example.matches("id").count(), 7, "{}", found.example);
}

#[test]
fn resolves_ref_relative_to_schema_id() {
    let shared = json!({
        "A": {
            "$id": "urn:a",
            "$defs": { "X": { "const": 1 }, "Y": { "$anchor": "y", "const": 2 } },
            "anyOf": [{ "$ref": "#/$defs/X" }, { "$ref": "#y" }, { "$ref": "#/shared/B" }, { "$ref": "urn:b" }],
        },
        "B": { "$id": "urn:b", "$defs": { "X": { "const": 3 } }, "items": { "$ref": "#/$defs/X" } },
    });

    let found = import_webhook(&json!({ "schema": { "$ref": "#/shared/A" } }), &shared);

    let parts = ["X", "y", "B", "B"].map(|name| json!({ "$ref": format!("#/$defs/{name}") }));
    let definitions = json!({
        "X": { "const": 1 },
        "y": { "const": 2 },
        "B": { "items": { "$ref": "#/$defs/X_3" } },
        "X_3": { "const": 3 },
    });
    assert_eq!(
        found.schema,
        json!({ "anyOf": parts, "$defs": definitions }).to_string()
    );
}

#[test]
fn copies_dynamic_ref_target() {
    let item = |kind: &str| json!({ "item": { "$dynamicAnchor": "item", "type": kind } });
    let shared = json!({
        "List": { "$id": "list", "$defs": item("null"), "items": { "$dynamicRef": "#item" } },
        "Names": { "$id": "names", "$defs": item("string"), "$ref": "list" },
    });
    for (reference, expected) in [("list", "null"), ("names", "string")] {
        let found = import_webhook(&json!({ "schema": { "$ref": reference } }), &shared);

        assert!(
            found.schema.contains(r##""$dynamicRef":"#/$defs/item""##),
            "{found:?}"
        );
        assert!(
            found
                .schema
                .contains(&format!(r#""item":{{"type":"{expected}"}}"#)),
            "{found:?}"
        );
    }
}

#[test]
fn ref_sibling_description_overrides_target() {
    let document = json!({
        "webhooks": {
            "a": { "$ref": "#/item", "summary": "Own" },
            "b": { "post": { "requestBody": { "$ref": "#/body", "description": "Own" } } },
        },
        "item": { "summary": "Shared", "description": "Kept", "post": {} },
        "body": { "description": "Shared" },
    });

    let found = parse_document(&document.to_string()).unwrap();

    assert_eq!(get_definition(&found, "a").description, "Own\n\nKept");
    assert_eq!(get_definition(&found, "b").description, "Own");
}

#[test]
fn list_skips_invalid_and_unregistered_types() {
    let list = json!({ "event_types": [
        "order.sent",
        { "event_type": "order.paid", "example": [1], "version": 3 },
        { "event_type": "seen", "registered": false },
        { "name": "brief", "has_schema": true },
        { "name": "typo", "exmaple": 1 },
        { "name": "a b" },
        7,
    ] });

    let found = parse_document(&list.to_string()).unwrap();

    assert_eq!(found.valid.len(), 2);
    assert_eq!(get_definition(&found, "order.paid").example, "[1]");
    let skipped: Vec<&str> = found.skipped.iter().map(|(name, _)| name.as_str()).collect();
    assert_eq!(skipped, ["brief", "typo", "a b", "entry-7"]);
}

#[test]
fn limit_ignores_unregistered_entries() {
    let entry = |index: usize| json!({ "event_type": format!("t{index}"), "registered": index > 0 });
    let list = |last: usize| (0..=last).map(entry).collect::<Value>().to_string();

    let full = parse_document(&list(EVENT_TYPES_MAX)).unwrap();
    let error = parse_document(&list(EVENT_TYPES_MAX + 1)).unwrap_err();

    assert_eq!(full.valid.len(), EVENT_TYPES_MAX);
    assert!(error.contains("has 2001 event types"), "{error}");
}

#[test]
fn shared_description_counts_toward_work_limit() {
    let webhooks: Map<String, Value> = (0..300)
        .map(|index| (format!("t{index}"), json!({ "$ref": "#/shared" })))
        .collect();
    let shared = json!({ "post": { "description": "x".repeat(1 << 20) } });

    let found = parse_document(&json!({ "webhooks": webhooks, "shared": shared }).to_string()).unwrap();

    let (_, reason) = found.skipped.last().unwrap();
    assert!(reason.contains("references expand to more than"), "{reason}");
}

#[test]
fn rejects_invalid_document_with_reason() {
    let deep: String = (0..100)
        .map(|level| format!("{}a:\n", " ".repeat(level)))
        .collect();
    let repeated = format!("a: &a {}\nb: [{}]", "x".repeat(1 << 20), "*a,".repeat(40));
    for (document, reason) in [
        ("", "is empty"),
        (" \n# Nothing yet.\n", "is empty"),
        ("a: 1", "must be an OpenAPI document"),
        ("// Types\n{\n\"event_types\": []\n}", "line 1 has a comment"),
        ("{\n/* Types */\n\"event_types\": []\n}", "line 2 has a comment"),
        (
            "a: 1\nb:\u{a0}2\nc: 3",
            "line 2 has the invisible character U+00A0",
        ),
        (
            "event_types\u{200b}: [a]",
            "line 1 has the invisible character U+200B",
        ),
        ("openapi: 3.0.0", "without `webhooks`"),
        (r#"{"event_types": ["#, "not valid JSON"),
        ("a: [", "cannot be read as YAML"),
        ("[a, a]", "more than once"),
        (deep.as_str(), "64 levels"),
        (repeated.as_str(), "aliases expanded"),
    ] {
        let error = parse_document(document).unwrap_err();

        assert!(error.contains(reason), "{reason}: {error}");
    }
}

#[test]
fn fuzz_parses_any_document_within_limits() {
    let list = r#"{"event_types":[{"event_type":"a.b","schema":{"type":"object"},"example":{"id":1}}]}"#;
    let aliases = "event_types:\n- &a { name: a, example: &b [1, 2] }\n- { <<: *a, name: b, example: *b }";

    Fuzzer::new([OPENAPI, CONSTANTS, list, aliases])
        .with_cases(300)
        .with_memory_limit(8 * 1024 * 1024, 1024)
        .run_text(|text| drop(parse_document(text)));
}
