//! The setup steps of the queues and streams.

use crate::quote::{json_string, shell_argument};
use crate::setup::{CHOOSE_PASSWORD, DraftSettingsReader, PASSWORD, SetupStep, aws};

pub(super) fn kafka_steps(names: &mut DraftSettingsReader<'_>) -> Vec<SetupStep> {
    let brokers = shell_argument(&names.setting_or("brokers", "kafka-1:9092").replace(' ', ""));
    let connection = format!("--bootstrap-server {brokers} --command-config admin.properties \\\n ");
    let template = names.setting_or("topic", "events");
    let topic = shell_argument(&names.expand_template(&template));
    let is_oauth = names
        .setting("sasl")
        .is_some_and(|sasl| sasl.eq_ignore_ascii_case("oauthbearer"));
    let client = names.public_credential_field("client_id").filter(|_| is_oauth);
    let user = client.unwrap_or_else(|| names.user());
    let note = if template.contains("{type}") {
        " Each event type has its own topic, so repeat this for every type that you receive."
    } else {
        ""
    };
    let account = match names.setting("sasl").filter(|sasl| sasl.starts_with("scram")) {
        Some(sasl) => SetupStep::with_code(
            format!("Create a user. {CHOOSE_PASSWORD}"),
            "sh",
            format!(
                "PASSWORD={PASSWORD} &&\n\
                 kafka-configs.sh {connection} --alter --entity-type users --entity-name {} \\\n  \
                 --add-config \"{}=[password=$PASSWORD]\"",
                shell_argument(&user),
                sasl.to_uppercase()
            ),
        ),
        None if is_oauth => SetupStep::from_text(
            "In the identity provider that the brokers trust, create an OAuth client that may use the client \
             credentials grant. Enter its id, secret and token endpoint in the destination. By default, Kafka takes \
             the user's name from the token's `sub` claim, so use that value after `User:` in the next step. In \
             Confluent Cloud, create an identity pool for the client, give the pool write access to the topic, and \
             enter `logicalCluster` and `identityPoolId` as SASL extensions.",
        ),
        None => SetupStep::from_text(
            "Create a Kafka user for the destination. In Confluent Cloud, create an API key instead, and enter \
             the key as the destination's user name and the key's secret as its password.",
        ),
    };
    vec![
        SetupStep::from_text(
            "Put an administrator's client settings, such as `security.protocol`, `sasl.mechanism` and \
             `sasl.jaas.config`, in the file `admin.properties`. If the brokers use neither TLS nor a login, leave the \
             file empty.",
        ),
        SetupStep::with_code(
            format!(
                "Create the topic.{note} Keep `LogAppendTime`: without it, retention counts from the event's own \
                 time, so Kafka may delete an old or replayed event within minutes."
            ),
            "sh",
            format!(
                "kafka-topics.sh {connection} --create --topic {topic} --partitions 12 \
                 --config message.timestamp.type=LogAppendTime"
            ),
        ),
        account,
        SetupStep::with_code(
            "Allow the user to write to the topic.",
            "sh",
            format!(
                "kafka-acls.sh {connection} --add --allow-principal {} \\\n  \
                 --operation Write --operation Describe --topic {topic}",
                shell_argument(&format!("User:{user}"))
            ),
        ),
    ]
}

/// Returns a wildcard pattern for the subjects or routing keys that a template produces, and whether that pattern
/// covers every event type. `rest` is the wildcard for any number of segments.
fn wildcard_pattern(names: &DraftSettingsReader<'_>, template: &str, rest: &str) -> (String, bool) {
    let Some((before, _)) = template.split_once("{type}") else {
        return (names.expand_template(template), true);
    };
    if let Some((prefix, _)) = before.rsplit_once('.') {
        return (format!("{}.{rest}", names.expand_template(prefix)), true);
    }
    // A pattern that starts with a wildcard would also capture other publishers' messages.
    let name = names.expand_template(template);
    match name.split_once('.') {
        Some((first, _)) => (format!("{first}.{rest}"), false),
        None => (name, false),
    }
}

pub(super) fn nats_steps(names: &mut DraftSettingsReader<'_>) -> Vec<SetupStep> {
    let template = names.setting_or("subject", "{type}");
    let (subjects, is_complete) = wildcard_pattern(names, &template, ">");
    let note = if is_complete {
        ""
    } else {
        " The command does not cover every event type. Add the subjects of the other event types that you receive, or give the destination's subject a prefix, such as `events.{type}`."
    };
    vec![
        SetupStep::with_code(
            format!(
                "Create a stream for the subjects that the destination publishes to. In a NATS cluster, add \
                 `--replicas 3`. Keep the default retention policy, because an `interest` stream discards the \
                 messages for which it has no consumer.{note}"
            ),
            "sh",
            format!(
                "nats stream add EVENTS --subjects {} --storage file --dupe-window 24h --defaults",
                shell_argument(&subjects)
            ),
        ),
        SetupStep::with_code(
            "If you restrict the permissions of the destination's user, allow at least the following.",
            "text",
            format!(
                "permissions: {{\n  publish: [{}, \"$JS.API.STREAM.NAMES\"]\n  subscribe: \"_INBOX.>\"\n}}",
                json_string(&subjects)
            ),
        ),
    ]
}

pub(super) fn rabbitmq_steps(names: &mut DraftSettingsReader<'_>) -> Vec<SetupStep> {
    let host = names.url_path().unwrap_or_else(|| "/".to_owned());
    let vhost = json_string(&host);
    let user = shell_argument(&names.user());
    let queue = |name: &str| {
        format!(
            r#"  "queues": [{{"vhost": {vhost}, "name": {}, "durable": true, "auto_delete": false,
              "arguments": {{"x-queue-type": "quorum"}}}}]"#,
            json_string(name)
        )
    };
    let (text, definitions, exchange) = match (names.setting("exchange"), names.setting("routing_key")) {
        (None, Some(key)) => (
            "Create a queue with the same name as the routing key, and a user that can only write to the \
             default exchange."
                .to_owned(),
            queue(&names.expand_template(&key)),
            "amq.default".to_owned(),
        ),
        (exchange, key) => {
            let enter = match exchange {
                Some(_) => "",
                None => " Then enter `events` as the destination's exchange.",
            };
            let exchange = exchange.unwrap_or_else(|| "events".to_owned());
            let (binding, is_complete) = wildcard_pattern(names, key.as_deref().unwrap_or("{type}"), "#");
            let note = if is_complete {
                ""
            } else {
                " The binding below does not cover every event type. Add bindings for the other event types that you receive, or bind `#` to get all of them."
            };
            let name = json_string(&exchange);
            let binding = json_string(&binding);
            let queue = queue("orders");
            let definitions = format!(
                r#"  "exchanges": [{{"vhost": {vhost}, "name": {name}, "type": "topic", "durable": true,
                 "auto_delete": false, "arguments": {{}}}}],
{queue},
  "bindings": [{{"vhost": {vhost}, "source": {name}, "routing_key": {binding},
                "destination_type": "queue", "destination": "orders", "arguments": {{}}}}]"#
            );
            let text = format!(
                "Create an exchange, a queue that is bound to it, and a user that can only write to that \
                 exchange.{enter}{note}"
            );
            (text, definitions, exchange)
        }
    };
    vec![SetupStep::with_code(
        format!("{text} {CHOOSE_PASSWORD}"),
        "sh",
        format!(
            "rabbitmqctl import_definitions <<'EOF'\n{{\n{definitions}\n}}\nEOF\n\
             rabbitmqctl add_user {user} {PASSWORD}\n\
             rabbitmqctl set_permissions -p {} {user} '^$' {} '^$'",
            shell_argument(&host),
            shell_argument(&exact_match_regex(&exchange))
        ),
    )]
}

/// Returns a regular expression that matches only this name.
fn exact_match_regex(name: &str) -> String {
    let mut expression = "^".to_owned();
    for character in name.chars() {
        if r"\.+*?()|[]{}^$".contains(character) {
            expression.push('\\');
        }
        expression.push(character);
    }
    expression + "$"
}

pub(super) fn sqs_steps(names: &mut DraftSettingsReader<'_>) -> Vec<SetupStep> {
    let url = names.setting("url").unwrap_or_default();
    let mut labels = url
        .split(['/', '.'])
        .skip_while(|label| !matches!(*label, "sqs" | "sqs-fips"));
    let region = names
        .setting("region")
        .or_else(|| labels.nth(1).map(str::to_owned));
    let command = |name: &str| {
        let fifo = if name.ends_with(".fifo") {
            " --attributes FifoQueue=true"
        } else {
            ""
        };
        let region = region.as_ref().map_or_else(String::new, |region| {
            format!(" --region {}", shell_argument(region))
        });
        format!(
            "aws sqs create-queue --queue-name {}{fifo}{region}",
            shell_argument(name)
        )
    };
    let path = names.url_path().unwrap_or_default();
    let queue = path.split_once('/').filter(|(_, name)| !name.is_empty());
    let create = match queue {
        Some((_, name)) => {
            SetupStep::with_code("Create the queue if it does not exist yet.", "sh", command(name))
        }
        None => SetupStep::with_code(
            "Create a standard queue, or a FIFO queue if order matters. Either command prints the queue's URL. The \
             permissions policy below must name the same queue.",
            "sh",
            format!("{}\n{}", command("events"), command("events.fifo")),
        ),
    };
    let (account, name) = queue.unwrap_or((aws::ACCOUNT, "events"));
    let region = region.as_deref().unwrap_or("*");
    let arn = format!("arn:{}:sqs:{region}:{account}:{name}", aws::arn_partition(region));
    let mut steps = vec![create];
    steps.extend(match aws::audience_for_non_aws_endpoint(names, "url") {
        Some(audience) => vec![aws::compatible_service_trust_step(names, &audience)],
        None => aws::iam_access_steps(names, &[("sqs:SendMessage", arn)]),
    });
    steps
}
