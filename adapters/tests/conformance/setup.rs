//! Tests the setup steps, and generates the section that shows them on each destination type's page in the manual.

use std::fmt::Write as _;

use pushrail_adapters::identity::FederatedPrincipal;
use pushrail_adapters::registry;
use pushrail_adapters::setup::{self, DestinationDraft, SetupGuide};
use serde_json::{Value, json};

use crate::doc_pages::check_between_markers;

/// The example issuer and subject of the manual's pages.
const PRINCIPAL: FederatedPrincipal<'static> = FederatedPrincipal {
    issuer: "https://events.example.com",
    subject: "sub_6f1c0b7e52a94d38b1e07c9a44d2f583",
};

fn setup_guide(kind: &str, settings: &Value, credential: &Value) -> SetupGuide {
    let draft = DestinationDraft {
        kind,
        settings: &settings.to_string(),
        credential: &credential.to_string(),
        tenant: "acme",
        event_type: "order.paid",
        principal: Some(PRINCIPAL),
    };
    setup::generate_steps(draft).unwrap()
}

fn render_markdown(setup: &SetupGuide) -> String {
    let mut out = String::new();
    for step in &setup.steps {
        writeln!(out, "\n{}", step.text).unwrap();
        if !step.code.is_empty() {
            writeln!(out, "\n```{}\n{}\n```", step.language, step.code).unwrap();
        }
    }
    out + "\n"
}

#[test]
fn doc_pages_match_setup_steps() {
    let credential =
        json!({"user": "pushrail", "client_email": "pushrail@acme-prod.iam.gserviceaccount.com"});
    for adapter in registry::all_adapters() {
        let kind = adapter.spec().kind;
        let settings = match kind {
            "kafka" => json!({"topic": "orders", "sasl": "scram-sha-512"}),
            "mysql" => json!({"url": "mysql://db.example.com/shop"}),
            _ => json!({}),
        };

        let setup = setup_guide(kind, &settings, &credential);

        assert!(!setup.steps.is_empty() && setup.warnings.is_empty(), "{kind}");
        let markers = (
            "<!-- setup steps, made from the code: -->\n",
            "<!-- end of setup steps -->\n",
        );
        check_between_markers(&format!("pages/{kind}.md"), markers, &render_markdown(&setup));
    }
}

#[test]
fn doc_pages_match_aws_web_identity_steps() {
    for (kind, service, endpoint) in [
        ("s3", "Amazon", None),
        ("s3", "MinIO", Some("https://minio.example.com")),
        ("sqs", "Amazon", None),
    ] {
        let settings = json!({"authentication": "web_identity", "endpoint": endpoint});

        let mut setup = setup_guide(kind, &settings, &json!({}));

        // The first step creates the bucket or queue, which the top of the page already shows.
        setup.steps.remove(0);
        let begin = format!("<!-- steps for {service}, made from the code: -->\n");
        let markers = (begin.as_str(), "<!-- end of steps -->\n");
        check_between_markers(&format!("pages/{kind}.md"), markers, &render_markdown(&setup));
    }
}

#[test]
fn names_are_filled_in_and_quoted() {
    let columns = json!({"order": "attribute.order", "Key": "id"});
    for (kind, settings, expected) in [
        (
            "postgres",
            json!({"table": "a b.c\"d"}),
            r#"CREATE TABLE "a b"."c""d" ("#,
        ),
        (
            "postgres",
            json!({"table": "x.t"}),
            r#"GRANT USAGE ON SCHEMA "x" TO "o'neil""#,
        ),
        (
            "postgres",
            json!({"columns": columns}),
            "\"Key\"   text PRIMARY KEY,\n  \"order\" text\n",
        ),
        (
            "clickhouse",
            json!({"columns": {"id": "id", "total": "payload.order.total"}}),
            "`total` Nullable(String)\n",
        ),
        (
            "clickhouse",
            json!({"columns": {"total": "payload.order.total"}}),
            "You can change its type",
        ),
        (
            "postgres",
            json!({"table": "{tenant}_{type}"}),
            r#""acme_order_paid""#,
        ),
        (
            "mysql",
            json!({"url": "mysql://h/my%20db", "table": "a`b"}),
            "`my db`.`a``b`",
        ),
        (
            "clickhouse",
            json!({"database": "d", "table": "a`b\\"}),
            r"`d`.`a\`b\\`",
        ),
        (
            "snowflake",
            json!({"database": "d", "table": "\"Mixed\""}),
            r#""D"."PUBLIC"."Mixed""#,
        ),
        (
            "bigquery",
            json!({"project": "p-1", "dataset": "d", "table": "t"}),
            "`p-1.d.t`",
        ),
        (
            "mongodb",
            json!({"url": "mongodb://h/d?authSource=admin"}),
            r#"("admin").runCommand({"createUser"#,
        ),
        ("kafka", json!({"topic": "t.{type}"}), "--topic t.order.paid"),
        ("kafka", json!({}), r"'User:o'\''neil'"),
        (
            "nats",
            json!({"subject": "{tenant}.in.{type}"}),
            "--subjects 'acme.in.>'",
        ),
        (
            "rabbitmq",
            json!({"url": "amqp://h/v%201", "exchange": "a.b"}),
            r"-p 'v 1' 'o'\''neil' '^$' '^a\.b$'",
        ),
        ("rabbitmq", json!({"routing_key": "jobs"}), r#""name": "jobs""#),
        (
            "sqs",
            json!({"url": "https://sqs.eu-west-1.amazonaws.com/42/q.fifo"}),
            "arn:aws:sqs:eu-west-1:42:q.fifo",
        ),
        (
            "s3",
            json!({"bucket": "mine", "region": "cn-north-1"}),
            "arn:aws-cn:s3:::mine/*",
        ),
        ("gcs", json!({"bucket": "mine"}), "create gs://mine"),
        ("azure_blob", json!({"container": "mine"}), "--name mine"),
        (
            "webhook",
            json!({"header_prefix": "X-Shop-"}),
            r#"headers["x-shop-id"]"#,
        ),
    ] {
        let steps = render_markdown(&setup_guide(kind, &settings, &json!({"user": "o'neil"})));

        assert!(steps.contains(expected), "{kind} lacks {expected}: {steps}");
    }
}

#[test]
fn federation_steps_trust_only_one_subject() {
    let provider =
        "//iam.googleapis.com/projects/42/locations/global/workloadIdentityPools/pool/providers/oidc";
    let google =
        json!({"workload_identity_provider": provider, "service_account": "a@b.iam.gserviceaccount.com"});
    let azure = json!({"account": "shop", "endpoint": "https://shop.blob.core.usgovcloudapi.net"});
    let condition = format!(
        r#"--attribute-condition 'assertion.sub == "{}"'"#,
        PRINCIPAL.subject
    );
    let trust = format!("--issuer {} --subject {} ", PRINCIPAL.issuer, PRINCIPAL.subject);
    for (kind, settings, expected) in [
        (
            "gcs",
            &google,
            [condition.as_str(), "POOL=pool\n", "--member serviceAccount:a@b."],
        ),
        (
            "bigquery",
            &google,
            [condition.as_str(), "describe 42 ", "create-oidc oidc "],
        ),
        (
            "azure_blob",
            &azure,
            [trust.as_str(), "ACCOUNT=shop ", "api://AzureADTokenExchangeUSGov"],
        ),
    ] {
        let steps = render_markdown(&setup_guide(kind, settings, &json!({})));

        assert!(expected.iter().all(|part| steps.contains(part)), "{steps}");
        assert!(!steps.contains("key.json"), "{steps}");
    }
}

#[test]
fn invalid_name_warns_and_uses_example() {
    let setup = setup_guide("postgres", &json!({"table": "a\nb"}), &json!({}));

    assert!(render_markdown(&setup).contains(r#"CREATE TABLE "events""#));
    assert_eq!(setup.warnings[0].field, "settings.table");
}

#[test]
fn steps_omit_secrets_and_product_name() {
    for adapter in registry::all_adapters() {
        let spec = adapter.spec();
        let scheme = if spec.kind == "rabbitmq" {
            "amqp"
        } else {
            spec.kind
        };
        for location in ["ann:hunter2@h/d", "ann:1/hunter2@h/d", "h/d?password=hunter2"] {
            let settings = json!({ "url": format!("{scheme}://{location}") });
            let credential = json!({"password": "hunter2", "secret": "hunter2", "private_key": "hunter2"});

            let shown = format!("{:?}", setup_guide(spec.kind, &settings, &credential).steps).to_lowercase();

            assert!(
                !shown.contains("hunter2") && !shown.contains("pushrail"),
                "{shown}"
            );
        }
    }
}
