//! The setup steps that make Google Cloud or Microsoft Entra ID trust the cluster's issuer.
//!
//! Invariant: the steps trust exactly one subject, and only the cloud's default audience.

use crate::auth::entra;
use crate::identity::FederatedPrincipal;
use crate::quote::{json_string, shell_argument};
use crate::setup::{DraftSettingsReader, SetupStep};

/// Returns the steps that give a destination access to a resource in Google Cloud. `grant` returns the command that
/// gives a member access. `key` is the step for a stored key, which is omitted if the settings name a provider.
pub(super) fn google_access_steps(
    names: &mut DraftSettingsReader<'_>,
    project: Option<&str>,
    grant: impl Fn(&str) -> String,
    mut key: SetupStep,
) -> Vec<SetupStep> {
    let Some(principal) = names.principal else {
        return vec![key];
    };
    let configured = names.setting("workload_identity_provider");
    let name = format!("events-{}", resource_name_suffix(principal));
    let parts: Vec<&str> = configured.as_deref().unwrap_or_default().rsplit('/').collect();
    let (project, pool, provider) = match parts.as_slice() {
        [provider, _, pool, _, _, _, number, ..] => {
            let id = format!("$(gcloud projects describe {number} --format 'value(projectId)')");
            (id, *pool, *provider)
        }
        _ => {
            let id = project.map_or_else(|| "$(gcloud config get-value project)".to_owned(), shell_argument);
            (id, name.as_str(), name.as_str())
        }
    };
    let issuer = shell_argument(principal.issuer);
    let subject = shell_argument(principal.subject);
    let condition = shell_argument(&format!("assertion.sub == {}", json_string(principal.subject)));
    let access = match names.setting("service_account") {
        Some(email) => format!(
            "gcloud iam service-accounts add-iam-policy-binding {email} \\\n  \
             --role roles/iam.workloadIdentityUser --member \"$MEMBER\"\n{}",
            grant(&format!("serviceAccount:{email}"))
        ),
        None => grant("\"$MEMBER\""),
    };
    let keyless = SetupStep::with_code(
        "To store no key, create a workload identity provider that trusts only your subject, and grant that subject \
         access. Set `workload_identity_provider` to the name that the last command prints, and leave the credential \
         empty. If you set `service_account`, that account must already exist. The changes take a few minutes to \
         apply.",
        "sh",
        format!(
            r#"PROJECT={project}
NUMBER=$(gcloud projects describe "$PROJECT" --format 'value(projectNumber)')
POOL={pool}
SUBJECT={subject}
MEMBER="principal://iam.googleapis.com/projects/$NUMBER/locations/global/workloadIdentityPools/$POOL/subject/$SUBJECT"
gcloud services enable iam.googleapis.com sts.googleapis.com iamcredentials.googleapis.com --project "$PROJECT"
gcloud iam workload-identity-pools create "$POOL" --location global --project "$PROJECT"
gcloud iam workload-identity-pools providers create-oidc {provider} \
  --workload-identity-pool "$POOL" --location global --project "$PROJECT" \
  --issuer-uri {issuer} --attribute-mapping google.subject=assertion.sub \
  --attribute-condition {condition}
{access}
gcloud iam workload-identity-pools providers describe {provider} \
  --workload-identity-pool "$POOL" --location global --project "$PROJECT" --format 'value(name)'"#
        ),
    );
    if configured.is_some() {
        return vec![keyless];
    }
    key.text = format!("Alternatively, use a stored key. {}", key.text);
    vec![keyless, key]
}

/// Returns the steps of `azure_blob`: one that creates the container, and one for each way to authenticate.
pub(super) fn azure_blob_steps(names: &mut DraftSettingsReader<'_>) -> Vec<SetupStep> {
    let container = names.setting_or("container", "events");
    let account = names.setting("account");
    let mut text = "Create the container. Run the commands of the next steps in the same shell.".to_owned();
    if account.is_none() {
        text.push_str(" Replace the placeholder with the name of your storage account.");
    }
    let account = account.as_deref().unwrap_or("<storage account>");
    let mut steps = vec![SetupStep::with_code(
        text,
        "sh",
        format!(
            r#"ACCOUNT={account} &&
az storage container-rm create --storage-account "$ACCOUNT" --name {container} &&
SCOPE=$(az storage account show --name "$ACCOUNT" --query id --output tsv)/blobServices/default/containers/{container}"#
        ),
    )];
    let endpoint = names.setting("endpoint").and_then(|url| url.parse().ok());
    let cloud = endpoint
        .as_ref()
        .and_then(entra::azure_cloud_for_blob_host)
        .unwrap_or(&entra::GLOBAL);
    steps.extend(
        names
            .principal
            .map(|principal| managed_identity_step(principal, cloud.audience)),
    );
    let start = if names.principal.is_some() {
        "Alternatively, to"
    } else {
        "To"
    };
    steps.push(SetupStep::with_code(
        format!(
            "{start} use a client secret, create an app registration that has access to this container only. Set \
             `account`, and copy `tenant_id`, `client_id` and `client_secret` from the output. The secret expires \
             after one year."
        ),
        "sh",
        format!(
            r#"az ad sp create-for-rbac --name "event-writer-$ACCOUNT-{container}" \
  --role 'Storage Blob Data Contributor' --scopes "${{SCOPE:?}}" \
  --query '{{tenant_id: tenant, client_id: appId, client_secret: password}}'"#
        ),
    ));
    if names.setting("client_id").is_none() {
        steps.push(SetupStep::with_code(
            "Alternatively, print the account's connection string, and use it as the destination's credential. To \
             grant less access, use a SAS URL for the container instead, with only the permission to create blobs.",
            "sh",
            r#"az storage account show-connection-string --name "$ACCOUNT" --output tsv"#.to_owned(),
        ));
    }
    steps
}

fn managed_identity_step(principal: FederatedPrincipal<'_>, audience: &str) -> SetupStep {
    let name = format!("event-writer-{}", resource_name_suffix(principal));
    let issuer = shell_argument(principal.issuer);
    let subject = shell_argument(principal.subject);
    SetupStep::with_code(
        "To store no key, create a managed identity that trusts only your subject, and grant it access to the \
         container. Set `account`, copy `tenant_id` and `client_id` from the last command's output, and leave the \
         credential empty. The changes take a few minutes to apply.",
        "sh",
        format!(
            r#"NAME={name} &&
GROUP=$(az storage account show --name "$ACCOUNT" --query resourceGroup --output tsv) &&
PRINCIPAL=$(az identity create --name "$NAME" --resource-group "$GROUP" --query principalId --output tsv) &&
az identity federated-credential create --name events --identity-name "$NAME" --resource-group "$GROUP" \
  --issuer {issuer} --subject {subject} \
  --audiences {audience} &&
az role assignment create --assignee-object-id "$PRINCIPAL" --assignee-principal-type ServicePrincipal \
  --role 'Storage Blob Data Contributor' --scope "${{SCOPE:?}}" &&
az identity show --name "$NAME" --resource-group "$GROUP" --query '{{tenant_id: tenantId, client_id: clientId}}'"#
        ),
    )
}

/// Returns the end of the subject, for the names of new resources. A customer with two tenants therefore gets a pool or
/// an identity for each, and the second tenant's commands do not change what the first one uses.
fn resource_name_suffix(principal: FederatedPrincipal<'_>) -> String {
    let characters: Vec<char> = principal
        .subject
        .chars()
        .filter(char::is_ascii_alphanumeric)
        .collect();
    let end = characters.iter().skip(characters.len().saturating_sub(8));
    end.map(char::to_ascii_lowercase).collect()
}
