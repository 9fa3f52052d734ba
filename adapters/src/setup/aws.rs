//! The setup steps that give a destination access to AWS or a compatible service, with an access key or without one.

use crate::quote::{json_string, shell_argument};
use crate::setup::{DraftSettingsReader, SetupStep};

/// The audience of the tokens for Amazon.
const AUDIENCE: &str = "sts.amazonaws.com";
/// The name of new roles and policies. At Amazon, the destination type is appended, so that S3 and SQS share neither.
const NAME: &str = "event-writer";
/// The placeholder for an unknown account. IAM rejects a policy that contains it.
pub(super) const ACCOUNT: &str = "<account ID>";

/// Returns the partition in the ARNs of an AWS region.
pub(super) fn arn_partition(region: &str) -> &'static str {
    let partitions = [
        ("cn-", "aws-cn"),
        ("us-gov-", "aws-us-gov"),
        ("eusc-", "aws-eusc"),
        ("us-iso-", "aws-iso"),
        ("us-isob-", "aws-iso-b"),
        ("eu-isoe-", "aws-iso-e"),
        ("us-isof-", "aws-iso-f"),
    ];
    let found = partitions.iter().find(|(prefix, _)| region.starts_with(prefix));
    found.map_or("aws", |(_, partition)| partition)
}

/// Returns the audience of the destination's tokens if it uses a web identity at a compatible service. `setting` is the
/// name of the setting with the service's URL.
pub(super) fn audience_for_non_aws_endpoint(
    names: &mut DraftSettingsReader<'_>,
    setting: &str,
) -> Option<String> {
    let url = names.setting(setting).filter(|_| is_keyless(names))?;
    audience_for_url(&url)
}

#[cfg(feature = "aws")]
fn audience_for_url(url: &str) -> Option<String> {
    crate::auth::aws::web_identity::audience_for_non_aws_endpoint(&url.parse().ok()?)
}

#[cfg(not(feature = "aws"))]
fn audience_for_url(_url: &str) -> Option<String> {
    None
}

/// Returns the steps that grant permissions to an IAM user or a role. Each entry of `allowed` is an action and the ARN
/// of the resource that it applies to.
pub(super) fn iam_access_steps(
    names: &mut DraftSettingsReader<'_>,
    allowed: &[(&str, String)],
) -> Vec<SetupStep> {
    if is_keyless(names) {
        return web_identity_steps(names, allowed);
    }
    let user = "Create an IAM user with this policy, and create an access key for that user.";
    let mut steps = match names.setting("role") {
        None => vec![permissions_step(user, allowed)],
        Some(role) => vec![
            permissions_step(user, &[("sts:AssumeRole", role)]),
            SetupStep::with_code(
                "Create the role with this trust policy, or add the statement to the role's existing trust policy. \
                 Replace the placeholder with the user's ARN.",
                "json",
                user_trust_policy(names.setting("external_id").as_deref()),
            ),
            permissions_step("Attach this permissions policy to the role.", allowed),
        ],
    };
    if names.principal.is_some() {
        steps.push(SetupStep::from_text(
            "To grant access without a stored key instead, set `authentication` to `web_identity`.",
        ));
    }
    steps
}

/// Returns the steps that make MinIO accept the tenant's tokens for these objects, such as `bucket/*`.
pub(super) fn minio_steps(names: &DraftSettingsReader<'_>, objects: &str, audience: &str) -> Vec<SetupStep> {
    let Some(principal) = names.principal else {
        return vec![no_issuer_step()];
    };
    let resource = json_string(&format!("arn:aws:s3:::{objects}"));
    let subject = json_string(principal.subject);
    let discovery = format!(
        "{}/.well-known/openid-configuration",
        principal.issuer.trim_end_matches('/')
    );
    let discovery = shell_argument(&discovery);
    let client = shell_argument(audience);
    vec![
        compatible_service_trust_step(names, audience),
        SetupStep::with_code(
            "For MinIO, save this policy as `policy.json`. Keep its condition: MinIO issues keys for every token of \
             the issuer, including those of other accounts, and only the condition denies them access. If you \
             followed these steps before, keep the existing statements in the file too.",
            "json",
            format!(
                r#"{{"Version": "2012-10-17", "Statement": [
  {{"Effect": "Allow", "Action": "s3:PutObject", "Resource": {resource},
   "Condition": {{"StringEquals": {{"jwt:sub": {subject}}}}}}}]}}"#
            ),
        ),
        // MinIO also accepts tokens that are signed with the client secret, so an empty one would let anyone in.
        SetupStep::with_code(
            "Add the policy and the issuer to MinIO, which restarts. Replace the placeholder with your server's \
             alias. Keep the random client secret, because MinIO also accepts tokens that are signed with it.",
            "sh",
            format!(
                "ALIAS=<alias> &&\n\
                 mc admin policy create \"$ALIAS\" {NAME} policy.json &&\n\
                 mc idp openid add \"$ALIAS\" {NAME} role_policy={NAME} \\\n  \
                 config_url={discovery} \\\n  \
                 client_id={client} client_secret=\"$(openssl rand -hex 32)\" &&\n\
                 mc admin service restart \"$ALIAS\" --json"
            ),
        ),
        SetupStep::with_code(
            "When MinIO is running again, print the ARN to enter as `role`.",
            "sh",
            format!("mc idp openid info \"$ALIAS\" {NAME}"),
        ),
    ]
}

/// Returns the step that shows what an AWS-compatible service must trust.
pub(super) fn compatible_service_trust_step(names: &DraftSettingsReader<'_>, audience: &str) -> SetupStep {
    names.principal.map_or_else(no_issuer_step, |principal| {
        SetupStep::with_code(
            "Your server must offer `AssumeRoleWithWebIdentity`, and grant access only to OpenID Connect tokens with \
             all of these values.",
            "text",
            format!(
                "Issuer:   {}\nSubject:  {}\nAudience: {audience}",
                principal.issuer, principal.subject
            ),
        )
    })
}

fn is_keyless(names: &mut DraftSettingsReader<'_>) -> bool {
    let authentication = names.setting_or("authentication", "");
    authentication.eq_ignore_ascii_case("web_identity")
}

fn no_issuer_step() -> SetupStep {
    SetupStep::from_text(
        "`web_identity` is not available until an operator turns on keyless access. Use an access key instead.",
    )
}

/// Returns the steps that create a role that trusts the tenant's tokens.
fn web_identity_steps(names: &mut DraftSettingsReader<'_>, allowed: &[(&str, String)]) -> Vec<SetupStep> {
    let Some(principal) = names.principal else {
        return vec![no_issuer_step()];
    };
    // An ARN has the form `arn:partition:service:region:account:resource`. That of a bucket has no account.
    let role = names.setting_or("role", "");
    let resource = allowed.first().map_or("", |(_, resource)| resource.as_str());
    let part = |index: usize| {
        let parts = [role.as_str(), resource].map(|arn| arn.split(':').nth(index).unwrap_or_default());
        parts.into_iter().find(|part| !part.is_empty())
    };
    let partition = part(1).unwrap_or("aws");
    let account = part(4).unwrap_or(ACCOUNT);
    let replace = placeholder_note(account);
    let default_name = format!("{NAME}-{}", names.spec.kind);
    let role_path = role
        .split_once(":role/")
        .map_or(default_name.as_str(), |(_, role_path)| role_path);
    let (path, name) = match role_path.rsplit_once('/') {
        Some((path, name)) => (
            format!(" --path {}", shell_argument(&format!("/{path}/"))),
            shell_argument(name),
        ),
        None => (String::new(), shell_argument(role_path)),
    };
    // IAM identifies a provider by its URL without the scheme.
    let provider = principal
        .issuer
        .split_once("://")
        .map_or(principal.issuer, |(_, rest)| rest);
    let federated = json_string(&format!(
        "arn:{partition}:iam::{account}:oidc-provider/{provider}"
    ));
    let [aud, sub] = ["aud", "sub"].map(|claim| json_string(&format!("{provider}:{claim}")));
    let issuer = shell_argument(principal.issuer);
    let subject = json_string(principal.subject);
    vec![
        SetupStep::with_code(
            "Add the issuer to your AWS account as an OpenID Connect provider, unless you have done so before.",
            "sh",
            format!(
                "aws iam create-open-id-connect-provider \\\n  --url {issuer} --client-id-list {AUDIENCE}"
            ),
        ),
        SetupStep::with_code(
            format!(
                "Save this trust policy as `trust.json`.{replace} Keep the condition on `sub`, which is your \
                 subject. Without it, other accounts of this issuer could assume the role."
            ),
            "json",
            format!(
                r#"{{"Version": "2012-10-17", "Statement": [
  {{"Effect": "Allow", "Action": "sts:AssumeRoleWithWebIdentity",
   "Principal": {{"Federated": {federated}}},
   "Condition": {{"StringEquals": {{
     {aud}: "{AUDIENCE}",
     {sub}: {subject}}}}}}}]}}"#
            ),
        ),
        permissions_step("Save this permissions policy as `policy.json`.", allowed),
        SetupStep::with_code(
            "Create the role. The first command prints the ARN to enter as `role`.",
            "sh",
            format!(
                "aws iam create-role --role-name {name}{path} \\\n  \
                 --assume-role-policy-document file://trust.json --query Role.Arn --output text &&\n\
                 aws iam put-role-policy --role-name {name} \\\n  \
                 --policy-name {default_name} --policy-document file://policy.json"
            ),
        ),
    ]
}

fn permissions_step(text: &str, allowed: &[(&str, String)]) -> SetupStep {
    let statements = allowed.iter().map(|(action, resource)| {
        let resource = json_string(resource);
        format!(r#"  {{"Effect": "Allow", "Action": "{action}", "Resource": {resource}}}"#)
    });
    let statements = statements.collect::<Vec<_>>().join(",\n");
    let policy = format!("{{\"Version\": \"2012-10-17\", \"Statement\": [\n{statements}]}}");
    SetupStep::with_code(format!("{text}{}", placeholder_note(&policy)), "json", policy)
}

/// Returns the sentence to add to a step if its code contains [`ACCOUNT`].
fn placeholder_note(code: &str) -> &'static str {
    if code.contains(ACCOUNT) {
        " Replace the placeholder with the ID of your AWS account."
    } else {
        ""
    }
}

/// Returns the policy that lets an IAM user assume a role.
fn user_trust_policy(external_id: Option<&str>) -> String {
    let condition = external_id.map_or_else(String::new, |id| {
        let id = json_string(id);
        format!(",\n   \"Condition\": {{\"StringEquals\": {{\"sts:ExternalId\": {id}}}}}")
    });
    format!(
        r#"{{"Version": "2012-10-17", "Statement": [
  {{"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {{"AWS": "<ARN of the user>"}}{condition}}}]}}"#
    )
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::identity::FederatedPrincipal;
    use crate::setup::{DestinationDraft, generate_steps};

    fn code_blocks(kind: &str, mut settings: Value) -> Vec<String> {
        settings["authentication"] = "web_identity".into();
        let draft = DestinationDraft {
            kind,
            settings: &settings.to_string(),
            credential: "{}",
            tenant: "acme",
            event_type: "order.paid",
            principal: Some(FederatedPrincipal {
                issuer: "https://id.example.com/a",
                subject: "sub_1",
            }),
        };
        let blocks = generate_steps(draft)
            .unwrap()
            .steps
            .into_iter()
            .map(|step| step.code);
        blocks.filter(|code| !code.is_empty()).collect()
    }

    #[test]
    fn trust_policy_requires_provider_and_subject() {
        let role = "arn:aws-cn:iam::42:role/team/writer";
        let queue = "https://sqs.us-gov-west-1.amazonaws.com/7/events";
        for (kind, settings, account) in [
            ("s3", json!({ "role": role }), "aws-cn:iam::42"),
            ("s3", json!({}), "aws:iam::<account ID>"),
            ("sqs", json!({ "url": queue }), "aws-us-gov:iam::7"),
        ] {
            let blocks = code_blocks(kind, settings);

            let trust = blocks.iter().find(|block| block.contains("Federated")).unwrap();
            let statement = &pushrail_model::json::parse(trust).unwrap()["Statement"][0];
            let provider = format!("arn:{account}:oidc-provider/id.example.com/a");
            assert_eq!(statement["Principal"]["Federated"], provider);
            assert_eq!(
                statement["Condition"]["StringEquals"],
                json!({ "id.example.com/a:aud": "sts.amazonaws.com", "id.example.com/a:sub": "sub_1" })
            );
        }
        let commands = code_blocks("s3", json!({ "role": role })).join("\n");
        assert!(
            commands.contains("--role-name writer --path /team/"),
            "{commands}"
        );
    }
}
