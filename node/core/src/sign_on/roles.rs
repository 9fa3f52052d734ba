//! Maps a person's groups to a role. The functions are pure.
//!
//! Invariant: a session records groups and not a role, so the node's current mapping applies to every request.

use pushrail_model::api_key::Role;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::config::sign_on::SignOnConfig;
use crate::keyring::api_secret;

/// A person whom the provider has identified.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SsoUser {
    subject: String,
    /// The hashes of those of the person's groups that had a role at sign-in. All groups, or their full names, might
    /// not fit in a cookie.
    groups: Vec<u64>,
}

impl SsoUser {
    /// Returns the person's name in the change log. An API key's id cannot contain a colon, so no caller with a key can
    /// appear under such a name.
    pub(crate) fn change_log_name(&self) -> String {
        format!("sso:{}", self.subject)
    }
}

/// The configured mapping from groups to roles.
pub(crate) struct RoleMapping {
    /// A hash of the issuer and the client ID. It is part of each session's signature, so that sessions end when the
    /// provider is replaced by one whose groups may have the same names.
    pub(crate) provider_hash: u128,
    operators: Vec<u64>,
    readers: Vec<u64>,
}

impl RoleMapping {
    pub(crate) fn new(config: &SignOnConfig) -> Self {
        let issuer = config.issuer.as_str().trim_end_matches('/');
        Self {
            provider_hash: api_secret::hash(&format!("sign-on {issuer} {}", config.client_id)),
            operators: config
                .operator_groups
                .iter()
                .map(|group| hash_group(group))
                .collect(),
            readers: config
                .reader_groups
                .iter()
                .map(|group| hash_group(group))
                .collect(),
        }
    }

    /// Describes a person who is in these groups.
    pub(super) fn user_with_groups(&self, subject: &str, groups: &[String]) -> SsoUser {
        let group_hashes: Vec<u64> = groups.iter().map(|group| hash_group(group)).collect();
        let mapped = self.operators.iter().chain(&self.readers).copied();
        SsoUser {
            subject: subject.to_owned(),
            groups: mapped.filter(|group| group_hashes.contains(group)).collect(),
        }
    }

    /// Returns the highest role of the person's groups, if any has one.
    pub(crate) fn highest_role(&self, person: &SsoUser) -> Option<Role> {
        [(Role::Operator, &self.operators), (Role::Reader, &self.readers)]
            .into_iter()
            .find(|(_, groups)| groups.iter().any(|group| person.groups.contains(group)))
            .map(|(role, _)| role)
    }
}

fn hash_group(group: &str) -> u64 {
    u64::from_be_bytes(Sha256::digest(group).first_chunk().copied().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::sign_on::GROUPS_MAX;
    use crate::config::sign_on::tests::read_with_overrides;

    fn role_mapping(operators: &str, readers: &str) -> RoleMapping {
        let groups = [
            ("sign_on.operator_groups", operators),
            ("sign_on.reader_groups", readers),
        ];
        RoleMapping::new(&read_with_overrides(&groups).unwrap().unwrap())
    }

    #[test]
    fn role_follows_current_mapping() {
        let groups = ["ops", "staff", "chess"].map(str::to_owned);

        let person = role_mapping("ops", "staff").user_with_groups("ann", &groups);

        assert_eq!(
            role_mapping("ops", "staff").highest_role(&person),
            Some(Role::Operator)
        );
        assert_eq!(
            role_mapping("sre", "staff").highest_role(&person),
            Some(Role::Reader)
        );
        assert_eq!(
            role_mapping("staff", "").highest_role(&person),
            Some(Role::Operator)
        );
        assert_eq!(role_mapping("sre", "Staff").highest_role(&person), None);
    }

    #[test]
    fn largest_user_fits_in_cookie() {
        let groups: Vec<String> = (0..1000).map(|number| format!("{number:0500}")).collect();
        let mut lists = groups.chunks(GROUPS_MAX).map(|list| list.join(","));
        let roles = role_mapping(&lists.next().unwrap(), &lists.next().unwrap());

        let person = roles.user_with_groups(&"\"".repeat(255), &groups);

        assert_eq!(person.groups.len(), 2 * GROUPS_MAX);
        assert!(serde_json::to_vec(&person).unwrap().len() < 2048);
    }
}
