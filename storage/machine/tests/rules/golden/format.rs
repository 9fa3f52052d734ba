//! Golden tests for data format 2.

use pushrail_machine::codec::{decode_batch, encode_batch};
use pushrail_machine::command::{
    ChangeMembers, Command, InitCluster, MemberChange, PutApiKey, RaiseFormat, RecordDenied, RemoveApiKey,
    ResumeCluster, VerifyState,
};
use pushrail_machine::digest::digest;
use pushrail_machine::memory::MemoryStore;
use pushrail_machine::store::{Table, WriteOp, WriteSet};
use pushrail_model::api_key::{ApiKey, DenialSummary, Role};
use pushrail_model::change::Actor;
use pushrail_model::format;
use pushrail_model::ids::{ApiKeyId, LogIndex, NodeId, TenantId};
use pushrail_model::member::NodeAddresses;
use pushrail_model::time::Timestamp;

use super::{assert_golden, single_command_batch};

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

fn sample_denial(key: Option<ApiKeyId>) -> DenialSummary {
    DenialSummary {
        key,
        count: 12,
        method: "pushrail.v1.Events/Get".to_owned(),
        address: "192.0.2.7:40000".to_owned(),
        reason: "it is for another tenant".to_owned(),
    }
}

#[test]
fn format_v2_command_encoding_is_stable() {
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
    let node = NodeId(2);
    let successor = NodeId(4);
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
                denied: vec![
                    sample_denial(None),
                    sample_denial(Some("backend".parse().unwrap())),
                ],
            }),
        ),
    ] {
        let batch = single_command_batch(command);
        let kept = assert_golden(name, &encode_batch(&batch));
        assert_eq!(decode_batch(kept).unwrap(), batch);
    }
}

#[test]
fn portal_update_encoding_is_stable() {
    let command = Command::UpdatePortal(crate::portal::full_portal_update());
    assert_eq!(command.required_format(), format::FORMAT_V3);
    let batch = single_command_batch(command);

    let kept = assert_golden("command-update_portal.bin", &encode_batch(&batch));

    assert_eq!(decode_batch(kept).unwrap(), batch);
}

#[test]
fn certificate_command_encoding_is_stable() {
    use crate::certificates::{create_command, rotate_command, warning_command};

    let expires = pushrail_model::time::Timestamp(1_800_000_000_000_000);
    for (name, command) in [
        ("put_destination", create_command("secure", expires)),
        ("rotate_credential", rotate_command("secure", Some(expires))),
        ("record_certificate_warning", warning_command(3, expires)),
    ] {
        assert_eq!(command.required_format(), format::FORMAT_V3);
        let batch = single_command_batch(command);

        let kept = assert_golden(&format!("certificates-{name}.bin"), &encode_batch(&batch));

        assert_eq!(decode_batch(kept).unwrap(), batch);
    }
}

#[test]
fn rotation_that_keeps_secret_needs_format_4() {
    let mut command = crate::certificates::rotate_command("secure", None);
    if let Command::RotateCredential(rotation) = &mut command {
        rotation.keeps_secret = true;
    }
    assert_eq!(command.required_format(), format::FORMAT_V4);
    let batch = single_command_batch(command);

    let kept = assert_golden("certificates-keep_secret.bin", &encode_batch(&batch));

    assert_eq!(decode_batch(kept).unwrap(), batch);
}

#[test]
fn unknown_format_stops_node() {
    let batch = single_command_batch(Command::RaiseFormat(RaiseFormat {
        format: format::NEWEST + 1,
    }));

    let error = decode_batch(encode_batch(&batch)).unwrap_err();

    assert_eq!(
        error.to_string(),
        "the data format has a value that this version does not support"
    );
}

#[test]
fn maintenance_command_encoding_is_stable() {
    let resume = Command::ResumeCluster(ResumeCluster {
        actor: Some(Actor::default()),
    });
    for (name, command) in [
        ("resume_cluster", resume),
        ("verify_state", Command::VerifyState(VerifyState)),
    ] {
        assert_eq!(command.required_format(), format::FORMAT_V2);
        let batch = single_command_batch(command);

        let kept = assert_golden(&format!("command-{name}.bin"), &encode_batch(&batch));

        assert_eq!(decode_batch(kept).unwrap(), batch);
    }
}

/// The digest must never change, because backups store it and nodes of different versions compare their digests. New
/// tables must therefore be added after the first forty in `Table::ALL`.
#[test]
fn state_digest_is_stable() {
    let rows = Table::ALL.into_iter().take(40).map(|table| WriteOp::Put {
        table,
        key: format!("{table:?}").into(),
        value: "value".into(),
    });
    let mut store = MemoryStore::default();
    store.commit(&WriteSet(rows.collect()));

    let found = digest(&store).unwrap().0.to_be_bytes();

    assert_eq!(assert_golden("digest.bin", &found), found[..]);
}
