//! Golden tests for data format 2.

use pushrail_machine::codec::{decode_batch, encode_batch};
use pushrail_machine::command::{
    ChangeMembers, Command, InitCluster, MemberChange, PutApiKey, RaiseFormat, RecordDenied, RemoveApiKey,
    ResumeCluster, VerifyState,
};
use pushrail_machine::digest::digest;
use pushrail_machine::memory::MemoryStore;
use pushrail_machine::store::{Change, Changes, Table};
use pushrail_model::api_key::{ApiKey, DenialSummary, Role};
use pushrail_model::change::Actor;
use pushrail_model::format;
use pushrail_model::ids::{ApiKeyId, LogIndex, NodeId, TenantId};
use pushrail_model::member::NodeAddresses;
use pushrail_model::time::Timestamp;

use super::{batch_of, golden};

fn api_key(role: Role, tenant: Option<TenantId>) -> Command {
    Command::PutApiKey(PutApiKey {
        key: ApiKey {
            id: "backend".parse().unwrap(),
            secret_hash: 0x0123_4567_89ab_cdef_0123_4567_89ab_cdef,
            role,
            expires: tenant.is_some().then_some(Timestamp(1_800_000_000_000_000)),
            tenant,
            description: "the shop's backend".to_owned(),
            created: Timestamp::ZERO,
        },
        actor: Some(Actor::default()),
    })
}

fn denied(key: Option<ApiKeyId>) -> DenialSummary {
    DenialSummary {
        key,
        count: 12,
        method: "pushrail.v1.Events/Get".to_owned(),
        address: "192.0.2.7:40000".to_owned(),
        reason: "it is for another tenant".to_owned(),
    }
}

#[test]
fn commands_of_the_second_format_are_written_as_they_were() {
    let cluster = |format| {
        Command::InitCluster(InitCluster {
            cluster: 0x0123_4567_89ab_cdef_0123_4567_89ab_cdef,
            hash_key: 77,
            format,
        })
    };
    let raise = Command::RaiseFormat(RaiseFormat {
        format: format::FORMAT_V2,
    });
    let change = |change| {
        Command::ChangeMembers(ChangeMembers {
            change,
            seen: LogIndex(40),
            actor: Some(Actor {
                name: "ann".to_owned(),
                address: "192.0.2.7:40000".to_owned(),
                received_by: NodeId(1),
            }),
        })
    };
    let (node, successor) = (NodeId(2), NodeId(4));
    let addresses = NodeAddresses {
        peer: "10.0.0.4:7401".to_owned(),
        client: "10.0.0.4:7400".to_owned(),
        http: "10.0.0.4:7402".to_owned(),
    };
    let add = MemberChange::Add {
        node: successor,
        addresses: addresses.clone(),
    };
    let moves = MemberChange::Move {
        node: successor,
        addresses: addresses.clone(),
    };
    let replace = MemberChange::Replace {
        node,
        successor,
        addresses,
    };
    for (name, command) in [
        ("command-change_members-0.bin", change(add)),
        ("command-change_members-1.bin", change(moves)),
        (
            "command-change_members-2.bin",
            change(MemberChange::Remove { node }),
        ),
        ("command-change_members-3.bin", change(replace)),
        ("command-init_cluster-0.bin", cluster(format::FORMAT_V1)),
        ("command-found_cluster-0.bin", cluster(format::FORMAT_V2)),
        ("command-raise_format-0.bin", raise),
        ("command-put_api_key-0.bin", api_key(Role::Admin, None)),
        (
            "command-put_api_key-1.bin",
            api_key(Role::Publisher, Some("cus_9s6XKzk".parse().unwrap())),
        ),
        (
            "command-remove_api_key-0.bin",
            Command::RemoveApiKey(RemoveApiKey {
                id: "backend".parse().unwrap(),
                actor: None,
            }),
        ),
        (
            "command-record_denied-0.bin",
            Command::RecordDenied(RecordDenied {
                node,
                minute: 29_000_000,
                denied: vec![denied(None), denied(Some("backend".parse().unwrap()))],
            }),
        ),
    ] {
        let batch = batch_of(command);
        let kept = golden(name, &encode_batch(&batch));
        assert_eq!(decode_batch(kept).unwrap(), batch);
    }
}

#[test]
fn an_update_of_the_portal_is_written_as_it_was() {
    let command = Command::UpdatePortal(crate::portal::branding());
    assert_eq!(command.format(), format::FORMAT_V3);
    let batch = batch_of(command);

    let kept = golden("command-update_portal.bin", &encode_batch(&batch));

    assert_eq!(decode_batch(kept).unwrap(), batch);
}

#[test]
fn the_commands_for_client_certificates_are_written_as_they_were() {
    use crate::certificates::{creation, rotation, warning};

    let expires = pushrail_model::time::Timestamp(1_800_000_000_000_000);
    for (name, command) in [
        ("put_destination", creation("secure", expires)),
        ("rotate_credential", rotation("secure", Some(expires))),
        ("record_certificate_warning", warning(3, expires)),
    ] {
        assert_eq!(command.format(), format::FORMAT_V3);
        let batch = batch_of(command);

        let kept = golden(&format!("certificates-{name}.bin"), &encode_batch(&batch));

        assert_eq!(decode_batch(kept).unwrap(), batch);
    }
}

#[test]
fn a_format_of_tomorrow_stops_the_node() {
    let batch = batch_of(Command::RaiseFormat(RaiseFormat {
        format: format::NEWEST + 1,
    }));

    let error = decode_batch(encode_batch(&batch)).unwrap_err();

    assert_eq!(
        error.to_string(),
        "the data format has a value that this version does not support"
    );
}

#[test]
fn commands_of_maintenance_are_written_as_they_were() {
    let resume = Command::ResumeCluster(ResumeCluster {
        actor: Some(Actor::default()),
    });
    for (name, command) in [
        ("resume_cluster", resume),
        ("verify_state", Command::VerifyState(VerifyState)),
    ] {
        assert_eq!(command.format(), format::FORMAT_V2);
        let batch = batch_of(command);

        let kept = golden(&format!("command-{name}.bin"), &encode_batch(&batch));

        assert_eq!(decode_batch(kept).unwrap(), batch);
    }
}

/// The digest must never change, because backups store it and nodes of different versions compare their digests. New
/// tables must therefore be added after the first forty in `Table::ALL`.
#[test]
fn the_digest_of_a_state_stays_as_it_was() {
    let rows = Table::ALL.into_iter().take(40).map(|table| Change::Put {
        table,
        key: format!("{table:?}").into(),
        value: "value".into(),
    });
    let mut store = MemoryStore::default();
    store.commit(&Changes(rows.collect()));

    let found = digest(&store).unwrap().0.to_be_bytes();

    assert_eq!(golden("digest.bin", &found), found[..]);
}
