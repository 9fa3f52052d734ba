//! Golden tests for the features that data format 3 adds to tenants and API keys.

use std::collections::BTreeMap;

use pushrail_machine::codec::{decode_batch, encode_batch};
use pushrail_machine::command::{AdvanceTenantRemoval, Command, PutApiKey, PutTenant, StartTenantRemoval};
use pushrail_machine::store::{KeyRange, StoreReader, Table};
use pushrail_model::api_key::{ApiKey, Role};
use pushrail_model::change::Actor;
use pushrail_model::format;
use pushrail_model::ids::TenantNo;
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Profile;
use pushrail_model::time::Timestamp;

use super::{assert_golden, single_command_batch};
use crate::test_machine::TestMachine;

fn key_for_all_tenants(role: Role) -> Command {
    Command::PutApiKey(PutApiKey {
        key: ApiKey {
            id: "shop".parse().unwrap(),
            secret_hash: 7,
            role,
            tenant: None,
            description: String::new(),
            created: Timestamp::ZERO,
            expires: None,
        },
        actor: None,
    })
}

fn labelled_tenant() -> Command {
    Command::PutTenant(PutTenant {
        id: "acme".parse().unwrap(),
        description: String::new(),
        request_id: "r1".to_owned(),
        retention: Default::default(),
        quota: Default::default(),
        actor: None,
        recipients: Vec::new(),
        profile: Profile {
            display_name: "Acme Inc.".to_owned(),
            labels: BTreeMap::from([("plan".to_owned(), "pro".to_owned())]),
        },
    })
}

fn removal_command() -> Command {
    Command::StartTenantRemoval(StartTenantRemoval {
        id: "acme".parse().unwrap(),
        version: 1,
        erase_payloads: true,
        request_id: "r2".to_owned(),
        actor: Actor::default(),
    })
}

#[test]
fn format_v3_tenant_command_encoding_is_stable() {
    let step = Command::AdvanceTenantRemoval(AdvanceTenantRemoval {
        partition: Partition::new(5).unwrap(),
        tenant: TenantNo(2),
    });
    for (name, command) in [
        ("put_backend_key", key_for_all_tenants(Role::Backend)),
        ("put_metrics_key", key_for_all_tenants(Role::Metrics)),
        ("put_backup_key", key_for_all_tenants(Role::Backup)),
        ("put_publisher_key", key_for_all_tenants(Role::Publisher)),
        ("put_reader_key", key_for_all_tenants(Role::Reader)),
        ("put_tenant", labelled_tenant()),
        ("start_tenant_removal", removal_command()),
        ("advance_tenant_removal", step),
    ] {
        assert_eq!(command.required_format(), format::FORMAT_V3, "{name}");
        let batch = single_command_batch(command);

        let kept = assert_golden(&format!("tenants-{name}.bin"), &encode_batch(&batch));

        assert_eq!(decode_batch(kept).unwrap(), batch);
    }
}

#[test]
fn tenant_removal_row_encoding_is_stable() {
    let mut machine = TestMachine::new();
    machine.run(labelled_tenant());

    machine.run(removal_command());

    let mut rows = Vec::new();
    for (table, tag) in [(Table::Tenants, [].as_slice()), (Table::Meta, &[130])] {
        let mut add = |key: &[u8], value: &[u8]| {
            rows.push([key, value].concat());
            Ok(std::ops::ControlFlow::Continue(()))
        };
        machine
            .store
            .scan(table, KeyRange::prefix(tag), &mut add)
            .unwrap();
    }
    assert_eq!(rows.len(), 2);
    assert_golden("tenants-rows.bin", &rows.concat());
}
