//! The display names of the destination types. The API identifies a type only by an ID such as `postgres`.

const NAMES: &[(&str, &str)] = &[
    ("amplitude", "Amplitude"),
    ("azure_blob", "Azure Blob Storage"),
    ("bigquery", "Google BigQuery"),
    ("clickhouse", "ClickHouse"),
    ("cloudevents", "CloudEvents"),
    ("gcs", "Google Cloud Storage"),
    ("kafka", "Apache Kafka"),
    ("mixpanel", "Mixpanel"),
    ("mongodb", "MongoDB"),
    ("mysql", "MySQL"),
    ("nats", "NATS JetStream"),
    ("postgres", "PostgreSQL"),
    ("rabbitmq", "RabbitMQ"),
    ("s3", "Amazon S3"),
    ("segment", "Twilio Segment"),
    ("snowflake", "Snowflake"),
    ("sqs", "Amazon SQS"),
    ("webhook", "Webhook"),
];

/// Returns the display name of a destination type, or its ID if the type is unknown.
pub(crate) fn display_name(kind: &str) -> &str {
    match NAMES.iter().find(|(id, _)| *id == kind) {
        Some(&(_, name)) => name,
        None => kind,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    // This crate cannot list the destination types, because it does not depend on the adapters. The test lists the
    // files in `adapters/pages` instead, which has one page for each type, named after the type's ID.
    #[test]
    fn every_kind_has_display_name() {
        let pages = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../adapters/pages")).unwrap();

        let mut kinds: Vec<String> = pages
            .map(|page| page.unwrap().file_name().into_string().unwrap())
            .filter_map(|file| file.strip_suffix(".md").map(str::to_owned))
            .collect();
        kinds.sort();

        assert_eq!(kinds, NAMES.iter().map(|(id, _)| *id).collect::<Vec<&str>>());
    }

    #[test]
    fn unknown_kind_falls_back_to_id() {
        assert_eq!(
            [display_name("postgres"), display_name("new_type")],
            ["PostgreSQL", "new_type"]
        );
    }
}
