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

fn entries(document: &str) -> Result<Entries, String> {
    read(document.as_bytes().to_vec())
}

fn definition_of(entries: &Entries, name: &str) -> Definition {
    entries.valid[&name.parse::<EventType>().unwrap()].clone()
}

#[test]
fn a_webhook_becomes_a_type_whose_schema_stands_alone() {
    let found = entries(OPENAPI).unwrap();

    let file =
        json!({ "properties": { "copy": { "$ref": "#/$defs/File" } }, "examples": [{ "$ref": "kept" }] });
    let schema = json!({
        "properties": { "parent": { "$ref": "#" }, "default": { "$ref": "#/$defs/File" } },
        "$defs": { "File": file },
    });
    let expected = Definition {
        description: "Folder created\n\nSent for each new folder.".to_owned(),
        schema: schema.to_string(),
        example: r#"{"country":"NO","day":"2026-03-01"}"#.to_owned(),
        deprecated: true,
    };
    assert_eq!(definition_of(&found, "folder.created"), expected);
    assert_eq!(
        definition_of(&found, "file.deleted").example,
        r#"{"$ref":"kept"}"#
    );
    assert_eq!(definition_of(&found, "file.deleted").description, "");
    assert_eq!(found.skipped.len(), 1);
    assert!(found.skipped[0].1.contains("in another file"), "{found:?}");
}

#[test]
fn yaml_numbers_may_be_large_or_infinite() {
    let numbers = "[-9223372036854776000, 18446744073709551616, -.inf, .nan, 12e456]";

    let found = entries(&format!("- name: a\n  example: {numbers}")).unwrap();

    let expected = json!([-(2.0_f64.powi(63)), 2.0_f64.powi(64), "-.inf", ".nan", ".inf"]);
    assert_eq!(definition_of(&found, "a").example, expected.to_string());
}

/// Imports a webhook with this media type, in a document with these shared schemas.
fn imported(media: &Value, shared: &Value) -> Definition {
    let body = json!({ "content": { "application/json": media } });
    let document = json!({ "webhooks": { "a": { "post": { "requestBody": body } } }, "shared": shared });
    definition_of(&entries(&document.to_string()).unwrap(), "a")
}

#[test]
fn an_example_is_found_after_an_external_one_and_inside_a_wrapper() {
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
        assert_eq!(imported(&media, &shared).example, expected, "{media}");
    }
}

#[test]
fn a_reference_is_resolved_in_the_schema_that_has_an_id() {
    let shared = json!({
        "A": {
            "$id": "urn:a",
            "$defs": { "X": { "const": 1 }, "Y": { "$anchor": "y", "const": 2 } },
            "anyOf": [{ "$ref": "#/$defs/X" }, { "$ref": "#y" }, { "$ref": "#/shared/B" }, { "$ref": "urn:b" }],
        },
        "B": { "$id": "urn:b", "$defs": { "X": { "const": 3 } }, "items": { "$ref": "#/$defs/X" } },
    });

    let found = imported(&json!({ "schema": { "$ref": "#/shared/A" } }), &shared);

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
fn the_target_of_a_dynamic_reference_is_copied() {
    let item = |kind: &str| json!({ "item": { "$dynamicAnchor": "item", "type": kind } });
    let shared = json!({
        "List": { "$id": "list", "$defs": item("null"), "items": { "$dynamicRef": "#item" } },
        "Names": { "$id": "names", "$defs": item("string"), "$ref": "list" },
    });
    for (reference, expected) in [("list", "null"), ("names", "string")] {
        let found = imported(&json!({ "schema": { "$ref": reference } }), &shared);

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
fn text_next_to_a_reference_overrides_that_of_its_target() {
    let document = json!({
        "webhooks": {
            "a": { "$ref": "#/item", "summary": "Own" },
            "b": { "post": { "requestBody": { "$ref": "#/body", "description": "Own" } } },
        },
        "item": { "summary": "Shared", "description": "Kept", "post": {} },
        "body": { "description": "Shared" },
    });

    let found = entries(&document.to_string()).unwrap();

    assert_eq!(definition_of(&found, "a").description, "Own\n\nKept");
    assert_eq!(definition_of(&found, "b").description, "Own");
}

#[test]
fn a_plain_list_skips_invalid_entries_and_ignores_unregistered_ones() {
    let list = json!({ "event_types": [
        "order.sent",
        { "event_type": "order.paid", "example": [1], "version": 3 },
        { "event_type": "seen", "registered": false },
        { "name": "brief", "has_schema": true },
        { "name": "typo", "exmaple": 1 },
        { "name": "a b" },
        7,
    ] });

    let found = entries(&list.to_string()).unwrap();

    assert_eq!(found.valid.len(), 2);
    assert_eq!(definition_of(&found, "order.paid").example, "[1]");
    let skipped: Vec<&str> = found.skipped.iter().map(|(name, _)| name.as_str()).collect();
    assert_eq!(skipped, ["brief", "typo", "a b", "entry-7"]);
}

#[test]
fn unregistered_entries_do_not_count_towards_the_limit() {
    let entry = |index: usize| json!({ "event_type": format!("t{index}"), "registered": index > 0 });
    let list = |last: usize| (0..=last).map(entry).collect::<Value>().to_string();

    let full = entries(&list(EVENT_TYPES_MAX)).unwrap();
    let error = entries(&list(EVENT_TYPES_MAX + 1)).unwrap_err();

    assert_eq!(full.valid.len(), EVENT_TYPES_MAX);
    assert!(error.contains("has 2001 event types"), "{error}");
}

#[test]
fn a_description_that_many_webhooks_share_counts_as_work() {
    let webhooks: Map<String, Value> = (0..300)
        .map(|index| (format!("t{index}"), json!({ "$ref": "#/shared" })))
        .collect();
    let shared = json!({ "post": { "description": "x".repeat(1 << 20) } });

    let found = entries(&json!({ "webhooks": webhooks, "shared": shared }).to_string()).unwrap();

    let (_, why) = found.skipped.last().unwrap();
    assert!(why.contains("references expand to more than"), "{why}");
}

#[test]
fn an_unusable_document_is_rejected_with_the_reason() {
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
        let error = entries(document).unwrap_err();

        assert!(error.contains(reason), "{reason}: {error}");
    }
}

#[test]
fn fuzz_any_document_is_read_within_limits() {
    let list = r#"{"event_types":[{"event_type":"a.b","schema":{"type":"object"},"example":{"id":1}}]}"#;
    let aliases = "event_types:\n- &a { name: a, example: &b [1, 2] }\n- { <<: *a, name: b, example: *b }";

    Fuzzer::new([OPENAPI, list, aliases])
        .cases(300)
        .memory(8 * 1024 * 1024, 1024)
        .run_text(|text| drop(entries(text)));
}
