//! The setup steps of webhooks, object stores, MongoDB and analytics services.

use crate::quote::{json_string, shell_argument};
use crate::settings::template::tenant_folder;
use crate::setup::{
    CHOOSE_PASSWORD, DraftSettingsReader, PASSWORD, SetupStep, aws, federation, google_service_account_setup,
};
use crate::webhooks::chat::ChatService;

const ENDPOINT: &str =
    "Respond with a 2xx status as soon as you have stored the event, and process the event afterwards.";

pub(super) fn webhook_steps(names: &mut DraftSettingsReader<'_>) -> Vec<SetupStep> {
    if let Some(service) = ChatService::from_name(&names.setting_or("format", "")) {
        let step = match service {
            ChatService::Slack => {
                "In Slack, create an app, turn on Incoming Webhooks, and add a webhook for the channel."
            }
            ChatService::Teams => {
                "In Teams, open the channel's Workflows, and add one that posts webhook alerts to it."
            }
            ChatService::Discord => {
                "In Discord, open the channel's settings, and create a webhook under Integrations."
            }
        };
        return vec![SetupStep::from_text(format!("{step} Copy its URL into `url`."))];
    }
    let method = names.setting_or("method", "POST");
    let prefix = names.setting_or("header_prefix", "webhook-").to_lowercase();
    let [id, timestamp, signature] =
        ["id", "timestamp", "signature"].map(|name| json_string(&format!("{prefix}{name}")));
    vec![
        SetupStep::from_text(format!(
            "Add an endpoint to your server that accepts `{method}` requests. {ENDPOINT}"
        )),
        SetupStep::with_code(
            "Verify each request with the signing secret, which is shown only once, when the destination is \
             created. Use any Standard Webhooks library, or this function for Node.js. Pass it the request body \
             exactly as it arrived.",
            "js",
            format!(
                r#"import {{ createHmac, timingSafeEqual }} from "node:crypto";

export function verify(secret, headers, body) {{
  const id = headers[{id}];
  const time = headers[{timestamp}];
  const signatures = headers[{signature}] ?? "";
  const key = secret.startsWith("plain:")
    ? Buffer.from(secret.slice("plain:".length))
    : Buffer.from(secret.replace("whsec_", ""), "base64");
  const mac = createHmac("sha256", key).update(`${{id}}.${{time}}.`);
  const expected = Buffer.from(`v1,${{mac.update(body).digest("base64")}}`);
  const isRecent = Math.abs(Date.now() / 1000 - Number(time)) < 300;
  return isRecent && signatures.split(" ").some((signature) => {{
    const given = Buffer.from(signature);
    return given.length === expected.length && timingSafeEqual(given, expected);
  }});
}}"#
            ),
        ),
    ]
}

pub(super) fn cloudevents_steps() -> Vec<SetupStep> {
    vec![SetupStep::from_text(format!(
        "Get the URL of your event broker, or add an endpoint to your server that reads `POST` requests with a \
         CloudEvents library. {ENDPOINT}"
    ))]
}

/// Returns the advice for an object store that writes `ndjson.gz`, or an empty string.
pub(super) fn object_format_note(names: &mut DraftSettingsReader<'_>) -> &'static str {
    let is_gzip = names
        .setting_or("format", "ndjson.gz")
        .eq_ignore_ascii_case("ndjson.gz");
    if !is_gzip || names.setting_or("objects", "").eq_ignore_ascii_case("event") {
        return "";
    }
    " If you will query the objects with DuckDB, set `format` to `ndjson` or `parquet`. With `ndjson.gz`, one payload \
     with half an emoji (an unpaired surrogate) fails the query."
}

pub(super) fn s3_steps(names: &mut DraftSettingsReader<'_>) -> Vec<SetupStep> {
    let partition = aws::arn_partition(&names.setting_or("region", ""));
    let bucket = names.setting_or("bucket", "acme-events");
    let folder = tenant_folder(&names.setting_or("key", ""), names.tenant).unwrap_or_default();
    let mut allowed = vec![("s3:PutObject", format!("arn:{partition}:s3:::{bucket}/{folder}*"))];
    let mut text = "Create the bucket. The destination needs no permission to read or list it.".to_owned();
    match names.setting("kms_key_id") {
        Some(key) if key.starts_with("arn:") && key.contains(":key/") => {
            allowed.push(("kms:GenerateDataKey", key));
        }
        Some(_) => text.push_str(
            " However, the destination needs the `kms:GenerateDataKey` permission on your KMS key.",
        ),
        None => {}
    }
    let mut steps = vec![SetupStep::from_text(text)];
    steps.extend(match aws::audience_for_non_aws_endpoint(names, "endpoint") {
        Some(audience) => aws::minio_steps(names, &format!("{bucket}/{folder}*"), &audience),
        None => aws::iam_access_steps(names, &allowed),
    });
    steps
}

pub(super) fn gcs_steps(names: &mut DraftSettingsReader<'_>) -> Vec<SetupStep> {
    let bucket = shell_argument(&format!("gs://{}", names.setting_or("bucket", "acme-events")));
    let project = names.public_credential_field("project_id");
    let (email, account) = google_service_account_setup(names, project.as_deref());
    let grant = |member: &str| {
        format!(
            "gcloud storage buckets add-iam-policy-binding {bucket} --role roles/storage.objectCreator \\\n  \
             --member {member}"
        )
    };
    let key = SetupStep::with_code(
        "Create a service account that can only create objects in the bucket. The commands save its key as \
         `key.json`. Use that file as the destination's credential.",
        "sh",
        format!("{account}\n{}", grant(&format!("serviceAccount:{email}"))),
    );
    let mut steps = vec![SetupStep::with_code(
        "Create the bucket. To choose where it is stored, add `--location`. A federated identity can write to an \
         existing bucket only if that bucket has uniform bucket-level access too.",
        "sh",
        format!("gcloud storage buckets create {bucket} --uniform-bucket-level-access"),
    )];
    steps.extend(federation::google_access_steps(
        names,
        project.as_deref(),
        grant,
        key,
    ));
    steps
}

pub(super) fn mongodb_steps(names: &mut DraftSettingsReader<'_>) -> Vec<SetupStep> {
    let (path, query) = names.url_path_and_query();
    let database = json_string(if path.is_empty() { "shop" } else { &path });
    let source = url::form_urlencoded::parse(query.as_bytes())
        .find(|(name, _)| name.eq_ignore_ascii_case("authSource"))
        .map_or_else(|| database.clone(), |(_, source)| json_string(&source));
    let user = json_string(&names.user());
    let key = names.upsert_key();
    let (allowed, actions) = if key.is_empty() {
        ("insert documents", r#""insert""#)
    } else {
        (
            "read, insert and update documents",
            r#""insert", "update", "find", "listIndexes""#,
        )
    };
    let mut steps = vec![
        SetupStep::with_code(
            format!("In `mongosh`, create a user that can only {allowed}. {CHOOSE_PASSWORD}"),
            "js",
            format!(
                r#"db.getSiblingDB({database}).runCommand({{"createRole": {user}, "roles": [],
  "privileges": [{{"resource": {{"db": {database}, "collection": ""}}, "actions": [{actions}]}}]}})
db.getSiblingDB({source}).runCommand({{"createUser": {user}, "pwd": {PASSWORD},
  "roles": [{{"role": {user}, "db": {database}}}]}})"#
            ),
        ),
        SetupStep::from_text(
            "If you use MongoDB Atlas, create the user in the Atlas console instead, with the role `readWrite`. \
             Then add `authSource=admin` to the connection string.",
        ),
    ];
    if !key.is_empty() {
        let (collection, note) = names.table_and_note_from_setting("collection");
        let fields: Vec<String> = key
            .iter()
            .map(|name| format!("{}: 1", json_string(name)))
            .collect();
        steps.push(SetupStep::with_code(
            format!("Create a unique index on the key.{note}"),
            "js",
            format!(
                r#"db.getSiblingDB({database}).runCommand({{"createIndexes": {},
  "indexes": [{{"key": {{{}}}, "name": "upsert_key", "unique": true}}]}})"#,
                json_string(&collection),
                fields.join(", ")
            ),
        ));
    }
    steps
}

pub(super) fn segment_steps() -> Vec<SetupStep> {
    vec![
        SetupStep::from_text("In Segment, create a source of the type HTTP API, and copy its write key."),
        SetupStep::from_text(
            "After you send a test event, check that it appears in the source's debugger in Segment. If the \
             write key is wrong, Segment still responds with 200, but drops the events.",
        ),
    ]
}

pub(super) fn mixpanel_steps() -> Vec<SetupStep> {
    vec![
        SetupStep::from_text(
            "In the settings of your Mixpanel project, create a service account with the admin or owner role. \
             Copy the service account's user name and secret.",
        ),
        SetupStep::from_text(
            "Copy the project's ID from the same settings, and note the region in which its data is stored.",
        ),
    ]
}

pub(super) fn amplitude_steps() -> Vec<SetupStep> {
    vec![SetupStep::from_text(
        "In the settings of your Amplitude project, copy the API key, and note the region in which the \
         project's data is stored.",
    )]
}
