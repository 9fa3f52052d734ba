//! Parses the cluster members in a request and validates their node ids and addresses field by field.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv6Addr;

use pushrail_api::v1::MemberAddresses;
use pushrail_model::ids::NodeId;
use pushrail_raft::types::NodeAddresses;

use crate::operations::error::{ApiError, FieldError};

/// Largest number of members.
pub(in crate::grpc) const MEMBERS_MAX: usize = 7;

/// Validates the members of a new cluster. `node`, which received the request, must be one of them.
pub(super) fn validate_initial_members(
    requested: &[MemberAddresses],
    node: NodeId,
) -> Result<BTreeMap<NodeId, NodeAddresses>, ApiError> {
    let (members, mut errors) = parse_members(requested);
    if requested.is_empty() || requested.len() > MEMBERS_MAX {
        let reason = format!("must have 1 to {MEMBERS_MAX} members, got {}", requested.len());
        errors.push(FieldError::new("members", reason));
    }
    if !members.contains_key(&node) {
        errors.push(FieldError::new(
            "members",
            format!("must include node {node}, which received this request"),
        ));
    }
    if errors.is_empty() {
        Ok(members)
    } else {
        Err(ApiError::Invalid(errors))
    }
}

/// Returns the members and the errors in their ids and addresses.
fn parse_members(requested: &[MemberAddresses]) -> (BTreeMap<NodeId, NodeAddresses>, Vec<FieldError>) {
    let mut errors = Vec::new();
    let mut seen = BTreeSet::new();
    let mut members = BTreeMap::new();
    for (at, member) in requested.iter().enumerate() {
        let field = |name: &str| format!("members[{at}].{name}");
        if member.node == 0 {
            errors.push(FieldError::new(&field("node"), "must be greater than 0"));
        }
        for (name, address) in [
            ("peer", &member.peer),
            ("client", &member.client),
            ("http", &member.http),
        ] {
            if !is_address(address) {
                let reason = format!("must be host:port, such as 10.0.0.1:7400, got `{address}`");
                errors.push(FieldError::new(&field(name), reason));
            } else if !seen.insert(address) {
                errors.push(FieldError::new(
                    &field(name),
                    format!("{address} is listed twice"),
                ));
            }
        }
        let addresses = NodeAddresses {
            peer: member.peer.clone(),
            client: member.client.clone(),
            http: member.http.clone(),
        };
        if members.insert(NodeId(member.node), addresses).is_some() {
            errors.push(FieldError::new(
                &field("node"),
                format!("{} is listed twice", member.node),
            ));
        }
    }
    (members, errors)
}

/// Validates a member that is being added or whose addresses are being changed.
pub(crate) fn validate_member(
    name: &str,
    requested: Option<MemberAddresses>,
) -> Result<(NodeId, NodeAddresses), ApiError> {
    let requested =
        requested.ok_or_else(|| ApiError::invalid(name, "a node id and its addresses are required"))?;
    let node = NodeId(requested.node);
    let (mut found, mut errors) = parse_members(&[requested]);
    for error in &mut errors {
        error.field = error.field.replace("members[0]", name);
    }
    match found.remove(&node) {
        Some(addresses) if errors.is_empty() => Ok((node, addresses)),
        Some(_) | None => Err(ApiError::Invalid(errors)),
    }
}

fn is_address(text: &str) -> bool {
    text.rsplit_once(':')
        .is_some_and(|(host, port)| is_host(host) && port.parse::<u16>().is_ok_and(|port| port > 0))
}

/// Whether a string is a host name or an IP address, without a scheme or a path. An IPv6 address must be in brackets.
fn is_host(text: &str) -> bool {
    let bare = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
    match bare {
        Some(address) => address.parse::<Ipv6Addr>().is_ok(),
        None => {
            let is_allowed =
                |character: char| character.is_ascii_alphanumeric() || matches!(character, '.' | '-' | '_');
            !text.is_empty() && text.chars().all(is_allowed)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(node: u64, port: u16) -> MemberAddresses {
        let at = |port| format!("127.0.0.1:{port}");
        MemberAddresses {
            node,
            peer: at(port),
            client: at(port + 1),
            http: at(port + 2),
        }
    }

    fn invalid_fields(requested: &[MemberAddresses]) -> Vec<String> {
        match validate_initial_members(requested, NodeId(1)) {
            Err(ApiError::Invalid(errors)) => errors.into_iter().map(|error| error.field).collect(),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn members_are_valid_unique_and_include_self() {
        assert_eq!(
            validate_initial_members(&[member(1, 10), member(2, 20)], NodeId(1))
                .unwrap()
                .len(),
            2
        );
        assert_eq!(invalid_fields(&[]), ["members", "members"]);
        assert_eq!(invalid_fields(&[member(2, 20)]), ["members"]);
        assert_eq!(
            invalid_fields(&[member(1, 10), member(1, 20)]),
            ["members[1].node"]
        );
        assert_eq!(
            invalid_fields(&[member(1, 10), member(2, 12)]),
            ["members[1].peer"]
        );
        for errors in [
            "localhost",
            "http://a:1",
            "a b:1",
            "::1:7400",
            ":7400",
            "a:0",
            "[a]:1",
        ] {
            let nowhere = MemberAddresses {
                client: errors.to_owned(),
                ..member(1, 10)
            };
            assert_eq!(invalid_fields(&[nowhere]), ["members[0].client"], "{errors}");
        }
        let ipv6 = MemberAddresses {
            client: "[::1]:7400".to_owned(),
            ..member(1, 10)
        };
        assert!(validate_initial_members(&[ipv6], NodeId(1)).is_ok());
    }
}
