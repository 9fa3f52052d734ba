//! The setup steps of the destination types that write rows to a SQL table.

use crate::quote;
use crate::settings::columns::EventPart;
use crate::setup::{
    CHOOSE_PASSWORD, DraftSettingsReader, PASSWORD, SetupStep, federation, google_service_account_setup,
};

/// A dialect's column types.
struct DialectColumnTypes {
    /// The type of the first column that stores the event's id.
    key: &'static str,
    /// The type of a short string that every event has.
    name: &'static str,
    time: &'static str,
    json: &'static str,
    /// The type of a string that an event may lack.
    optional: &'static str,
}

/// Returns the column definitions of a `CREATE TABLE` statement, one on each line.
fn column_definitions(
    columns: &[(String, EventPart)],
    quote: fn(&str) -> String,
    types: &DialectColumnTypes,
) -> String {
    column_definitions_with_key(columns, quote, types, &[], "")
}

/// Like [`column_definitions`], but the columns of an upsert `key` are the primary key. Its strings have the type
/// `key_text`.
fn column_definitions_with_key(
    columns: &[(String, EventPart)],
    quote: fn(&str) -> String,
    types: &DialectColumnTypes,
    key: &[String],
    key_text: &str,
) -> String {
    let widths = columns.iter().map(|(name, _)| quote(name).chars().count());
    let width = widths.max().unwrap_or_default();
    let lines = columns.iter().enumerate().map(|(index, (name, part))| {
        let column_type = match part {
            EventPart::Id if index == 0 && key.is_empty() => types.key,
            _ if key.contains(name) && !matches!(part, EventPart::Time | EventPart::Accepted) => key_text,
            EventPart::Id | EventPart::Type | EventPart::Tenant => types.name,
            EventPart::Time | EventPart::Accepted => types.time,
            EventPart::Payload | EventPart::Attributes => types.json,
            EventPart::ContentType
            | EventPart::OrderingKey
            | EventPart::Attribute(_)
            | EventPart::Field(_) => types.optional,
        };
        format!("  {:width$} {column_type}", quote(name))
    });
    let names: Vec<String> = key.iter().map(|name| quote(name)).collect();
    let primary = (!key.is_empty()).then(|| format!("  PRIMARY KEY ({})", names.join(", ")));
    lines.chain(primary).collect::<Vec<_>>().join(",\n")
}

/// Returns the table's name and columns, and the sentences that end the step that creates the table.
fn table_name_columns_and_notes(
    names: &mut DraftSettingsReader<'_>,
) -> (String, Vec<(String, EventPart)>, String) {
    let (name, note) = names.table_name_and_note();
    let columns = names.columns();
    let types = if columns.iter().any(|(_, part)| part.path().is_some()) {
        " Each field of the payload has a text column. You can change its type, for example to a number or a timestamp."
    } else {
        ""
    };
    (name, columns, format!("{note}{types}"))
}

fn find_column<'a>(columns: &'a [(String, EventPart)], target: &EventPart) -> Option<&'a str> {
    let found = columns.iter().find(|(_, part)| part == target);
    found.map(|(name, _)| name.as_str())
}

pub(super) fn postgres_steps(names: &mut DraftSettingsReader<'_>) -> Vec<SetupStep> {
    let types = DialectColumnTypes {
        key: "text PRIMARY KEY",
        name: "text NOT NULL",
        time: "timestamptz NOT NULL",
        json: "json",
        optional: "text",
    };
    let (name, columns, note) = table_name_columns_and_notes(names);
    let table = quote::qualified_name(&name, quote::postgres_identifier);
    let user = quote::postgres_identifier(&names.user());
    let schema = name.rsplit('.').nth(1).filter(|schema| *schema != "public");
    let schema = schema.map(quote::postgres_identifier);
    let key = names.upsert_key();
    let definitions =
        column_definitions_with_key(&columns, quote::postgres_identifier, &types, &key, types.name);
    let (privileges, allowed) = if key.is_empty() {
        ("INSERT", "only insert rows and read their IDs")
    } else {
        ("SELECT, INSERT, UPDATE", "use only this table")
    };
    let statements = [
        schema
            .as_ref()
            .map(|schema| format!("CREATE SCHEMA IF NOT EXISTS {schema};")),
        Some(format!("CREATE TABLE {table} (\n{definitions}\n);")),
        Some(format!("CREATE USER {user} PASSWORD {PASSWORD};")),
        schema.map(|schema| format!("GRANT USAGE ON SCHEMA {schema} TO {user};")),
        Some(format!("GRANT {privileges} ON {table} TO {user};")),
        find_column(&columns, &EventPart::Id)
            .filter(|_| key.is_empty())
            .map(|id| {
                format!(
                    "GRANT SELECT ({}) ON {table} TO {user};",
                    quote::postgres_identifier(id)
                )
            }),
    ];
    let text =
        format!("In your database, create the table, and a user that can {allowed}. {CHOOSE_PASSWORD}{note}");
    let statements: Vec<String> = statements.into_iter().flatten().collect();
    vec![SetupStep::with_code(text, "sql", statements.join("\n"))]
}

pub(super) fn mysql_steps(names: &mut DraftSettingsReader<'_>) -> Vec<SetupStep> {
    let types = DialectColumnTypes {
        key: "VARCHAR(40) PRIMARY KEY",
        name: "VARCHAR(256) NOT NULL",
        time: "DATETIME(6) NOT NULL",
        json: "LONGTEXT",
        optional: "TEXT",
    };
    let (name, columns, note) = table_name_columns_and_notes(names);
    let table = match names.url_path().filter(|_| !name.contains('.')) {
        Some(database) => format!(
            "{}.{}",
            quote::mysql_identifier(&database),
            quote::mysql_identifier(&name)
        ),
        None => quote::qualified_name(&name, quote::mysql_identifier),
    };
    let user = quote::mysql_identifier(&names.user());
    let key = names.upsert_key();
    // An index holds at most 768 characters. The default collation would treat `a` and `A` as the same key.
    let characters = (768 / key.len().max(1)).min(256);
    let key_text = format!("VARCHAR({characters}) COLLATE utf8mb4_bin NOT NULL");
    let definitions = column_definitions_with_key(&columns, quote::mysql_identifier, &types, &key, &key_text);
    vec![SetupStep::with_code(
        format!(
            "In your database, create the table, and a user that can use only this table. {CHOOSE_PASSWORD}{note}"
        ),
        "sql",
        format!(
            "CREATE TABLE {table} (\n{definitions}\n) CHARACTER SET utf8mb4;\n\
             CREATE USER {user} IDENTIFIED BY {PASSWORD};\n\
             GRANT SELECT, INSERT, UPDATE ON {table} TO {user};"
        ),
    )]
}

pub(super) fn clickhouse_steps(names: &mut DraftSettingsReader<'_>) -> Vec<SetupStep> {
    let types = DialectColumnTypes {
        key: "String",
        name: "LowCardinality(String)",
        time: "DateTime64(6, 'UTC')",
        json: "String",
        optional: "Nullable(String)",
    };
    let (name, columns, note) = table_name_columns_and_notes(names);
    let database = quote::backtick_identifier(&names.setting_or("database", "default"));
    let table = format!("{database}.{}", quote::backtick_identifier(&name));
    let user = quote::backtick_identifier(&names.user());
    let engine = match find_column(&columns, &EventPart::Id) {
        Some(id) => format!("ReplacingMergeTree ORDER BY {}", quote::backtick_identifier(id)),
        None => "MergeTree ORDER BY tuple()".to_owned(),
    };
    let definitions = column_definitions(&columns, quote::backtick_identifier, &types);
    vec![SetupStep::with_code(
        format!("Create the table, and a user that can only insert into it. {CHOOSE_PASSWORD}{note}"),
        "sql",
        format!(
            "CREATE TABLE {table} (\n{definitions}\n) ENGINE = {engine};\n\
             CREATE USER {user} IDENTIFIED BY {PASSWORD};\n\
             GRANT INSERT ON {table} TO {user};"
        ),
    )]
}

pub(super) fn bigquery_steps(names: &mut DraftSettingsReader<'_>) -> Vec<SetupStep> {
    let types = DialectColumnTypes {
        key: "STRING NOT NULL",
        name: "STRING NOT NULL",
        time: "TIMESTAMP NOT NULL",
        json: "STRING",
        optional: "STRING",
    };
    let (name, columns, note) = table_name_columns_and_notes(names);
    let key_project = names.public_credential_field("project_id");
    let project = names.setting("project").or_else(|| key_project.clone());
    let path = format!("{}.{name}", names.setting_or("dataset", "shop"));
    let qualified = |separator: char| match &project {
        Some(project) => format!("{project}{separator}{path}"),
        None => path.clone(),
    };
    let partition = find_column(&columns, &EventPart::Accepted).map_or_else(String::new, |accepted| {
        format!(" PARTITION BY DATE({})", quote::backtick_identifier(accepted))
    });
    let definitions = column_definitions(&columns, quote::backtick_identifier, &types);
    let key_project = key_project.as_deref().or(project.as_deref());
    let (email, account) = google_service_account_setup(names, key_project);
    let grant = |member: &str| {
        let table = quote::shell_argument(&qualified(':'));
        format!("bq add-iam-policy-binding --member={member} \\\n  --role=roles/bigquery.dataEditor {table}")
    };
    let key = SetupStep::with_code(
        "Create a service account with access to this table only. The commands save its key as `key.json`. \
         Use that file as the destination's credential.",
        "sh",
        format!("{account}\n{}", grant(&format!("serviceAccount:{email}"))),
    );
    let mut steps = vec![SetupStep::with_code(
        format!(
            "Create the table in an existing dataset. The Google Cloud project needs a billing account.{note}"
        ),
        "sql",
        format!(
            "CREATE TABLE {} (\n{definitions}\n){partition};",
            quote::backtick_identifier(&qualified('.'))
        ),
    )];
    steps.extend(federation::google_access_steps(names, key_project, grant, key));
    steps
}

pub(super) fn snowflake_steps(names: &mut DraftSettingsReader<'_>) -> Vec<SetupStep> {
    let types = DialectColumnTypes {
        key: "VARCHAR NOT NULL",
        name: "VARCHAR NOT NULL",
        time: "TIMESTAMP_TZ NOT NULL",
        json: "VARCHAR",
        optional: "VARCHAR",
    };
    let (name, columns, note) = table_name_columns_and_notes(names);
    let user = names.user();
    let [database, schema, warehouse, role] = [
        ("database", "shop"),
        ("schema", "PUBLIC"),
        ("warehouse", "COMPUTE_WH"),
        ("role", user.as_str()),
    ]
    .map(|(setting, fallback)| quote::snowflake_identifier(&names.setting_or(setting, fallback)));
    let table = format!("{database}.{schema}.{}", quote::snowflake_identifier(&name));
    let user = quote::snowflake_identifier(&user);
    let definitions = column_definitions(&columns, quote::snowflake_identifier, &types);
    vec![
        SetupStep::with_code(
            "Create a key pair. The first command writes the file `key.pem`, which you use as the destination's \
             private key. The second command prints the public key.",
            "sh",
            "openssl genrsa 2048 | openssl pkcs8 -topk8 -nocrypt -out key.pem\nopenssl rsa -in key.pem -pubout"
                .to_owned(),
        ),
        SetupStep::with_code(
            format!("Create the table.{note}"),
            "sql",
            format!("CREATE TABLE {table} (\n{definitions}\n);"),
        ),
        SetupStep::with_code(
            "Create a new role. If the role already exists, do not continue: the user would get all of its privileges. \
             Enter an unused name as the destination's role instead.",
            "sql",
            format!("CREATE ROLE {role};"),
        ),
        SetupStep::with_code(
            "Give the role access to the table, and create a user with that role. Replace the placeholder with the \
             public key, without its first and last line.",
            "sql",
            format!(
                "GRANT USAGE ON WAREHOUSE {warehouse} TO ROLE {role};\n\
                 GRANT USAGE ON DATABASE {database} TO ROLE {role};\n\
                 GRANT USAGE ON SCHEMA {database}.{schema} TO ROLE {role};\n\
                 GRANT SELECT, INSERT ON TABLE {table} TO ROLE {role};\n\
                 CREATE USER {user} TYPE = SERVICE DEFAULT_ROLE = {role} DEFAULT_WAREHOUSE = {warehouse}\n  \
                 RSA_PUBLIC_KEY = <public key in quotes>;\n\
                 GRANT ROLE {role} TO USER {user};"
            ),
        ),
    ]
}
