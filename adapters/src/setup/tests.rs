//! Tests that the setup steps follow the rules of each receiving system.

use serde_json::json;

use super::*;

/// Returns the code of each step that has any.
fn code_blocks(kind: &str, settings: &Value) -> Vec<String> {
    let draft = DestinationDraft {
        kind,
        settings: &settings.to_string(),
        credential: "{}",
        tenant: "acme",
        event_type: "order.paid",
        principal: None,
    };
    let blocks = generate_steps(draft)
        .unwrap()
        .steps
        .into_iter()
        .map(|step| step.code);
    blocks.filter(|code| !code.is_empty()).collect()
}

#[test]
fn role_trust_policy_requires_external_id() {
    let required = json!({ "StringEquals": { "sts:ExternalId": "acme-1" } });
    for kind in ["s3", "sqs"] {
        for (id, expected) in [("", &Value::Null), ("acme-1", &required)] {
            let blocks = code_blocks(
                kind,
                &json!({ "role": "arn:aws:iam::42:role/r", "external_id": id }),
            );

            let trust = blocks.iter().find(|block| block.contains("Principal")).unwrap();
            let trust = pushrail_model::json::parse(trust).unwrap();
            assert_eq!(&trust["Statement"][0]["Condition"], expected, "{kind}");
        }
    }
}

#[test]
fn snowflake_step_fails_if_role_exists() {
    let blocks = code_blocks("snowflake", &json!({ "role": "sysadmin" }));

    assert!(
        blocks.iter().any(|block| block == r#"CREATE ROLE "SYSADMIN";"#),
        "{blocks:?}"
    );
}

#[test]
fn every_kafka_command_authenticates() {
    let blocks = code_blocks("kafka", &json!({ "sasl": "scram-sha-256" }));

    assert_eq!(blocks.join("\n").matches("--command-config").count(), 3);
}

#[test]
fn service_account_email_handles_domain_project() {
    let commands = code_blocks("bigquery", &json!({ "project": "example.com:p1" })).join("\n");

    assert!(
        commands.contains("event-writer@p1.example.com.iam."),
        "{commands}"
    );
}

#[test]
fn verifier_does_not_decode_plain_secret() {
    assert!(code_blocks("webhook", &json!({}))[0].contains(r#"Buffer.from(secret.slice("plain:".length))"#));
}

#[test]
fn s3_policy_is_limited_to_tenant_folder() {
    for (key, resource) in [
        ("in/{tenant}/{digest}", ":::acme-events/in/acme/*\""),
        ("{date}/{tenant}/{digest}", ":::acme-events/*\""),
    ] {
        let policy = code_blocks("s3", &json!({ "key": key })).join("\n");

        assert!(policy.contains(resource), "{policy}");
    }
}

#[test]
fn new_gcs_bucket_accepts_federated_identity() {
    assert!(code_blocks("gcs", &json!({}))[0].ends_with(" --uniform-bucket-level-access"));
}

#[test]
fn upsert_key_becomes_unique_index() {
    let columns = json!({ "last": "id", "order": "payload.id", "shop": "tenant" });
    let table = json!({ "columns": columns, "upsert_key": "shop,order" });
    let collection = json!({ "fields": { "order": "payload.id" }, "upsert_key": "tenant,order" });

    for (kind, settings, expected) in [
        ("postgres", &table, r#"PRIMARY KEY ("shop", "order")"#),
        ("postgres", &table, "GRANT SELECT, INSERT, UPDATE ON"),
        (
            "mysql",
            &table,
            "`order` VARCHAR(256) COLLATE utf8mb4_bin NOT NULL",
        ),
        ("mongodb", &collection, r#""key": {"tenant": 1, "order": 1}"#),
    ] {
        let code = code_blocks(kind, settings).join("\n");

        assert!(code.contains(expected), "{code}");
        assert!(code.matches("PRIMARY KEY").count() <= 1, "{code}");
    }
}
