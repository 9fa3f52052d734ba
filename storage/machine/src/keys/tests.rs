//! Tests that keys sort by their parts and survive a round trip.

use proptest::prelude::*;

use super::*;

/// Generates both small and large numbers, to exercise every byte of a part.
fn arb_number() -> impl Strategy<Value = u64> {
    prop_oneof![0..3u64, 250..260u64, any::<u64>()]
}

fn arb_due_key() -> impl Strategy<Value = DueKey> {
    (
        0..1024u16,
        arb_number(),
        arb_number(),
        arb_number(),
        arb_number(),
        arb_number(),
    )
        .prop_map(|(shard, tenant, destination, due, index, position)| DueKey {
            shard: ShardId::new(shard).unwrap(),
            tenant: TenantNo(low_32_bits(tenant)),
            destination: DestinationNo(low_32_bits(destination)),
            due: Timestamp(due),
            seq: EventSeq {
                index,
                position: low_32_bits(position),
            },
        })
}

fn arb_attempt_key() -> impl Strategy<Value = AttemptKey> {
    (
        arb_due_key(),
        arb_number(),
        arb_number(),
        arb_number(),
        arb_number(),
    )
        .prop_map(|(due, day, run, number, epoch)| AttemptKey {
            day: low_32_bits(day),
            partition: due.shard.partition(),
            tenant: due.tenant,
            destination: due.destination,
            start: due.due,
            seq: due.seq,
            run: Run(low_32_bits(run)),
            number: AttemptNumber(low_32_bits(number)),
            epoch: Epoch(epoch),
        })
}

fn low_32_bits(number: u64) -> u32 {
    u32::try_from(number & u64::from(u32::MAX)).unwrap()
}

fn assert_round_trip<K: TableKey + PartialEq + std::fmt::Debug>(key: &K) {
    let bytes = key.encode();
    assert_eq!(K::decode(&bytes).as_ref(), Some(key));
    assert_eq!(K::decode(&bytes[..bytes.len() - 1]), None);
    assert_eq!(K::decode(&[bytes.as_slice(), &[0]].concat()), None);
}

proptest! {
    #[test]
    fn keys_round_trip_and_sort_by_parts(
        one in arb_attempt_key(), other in arb_attempt_key(), due in arb_due_key(), later in arb_due_key(),
    ) {
        assert_round_trip(&one);
        assert_round_trip(&one.tenant_index_key());
        assert_round_trip(&due);

        prop_assert_eq!(one.cmp(&other), one.encode().cmp(&other.encode()));
        prop_assert_eq!(one.tenant_index_key().cmp(&other.tenant_index_key()), one.tenant_index_key().encode().cmp(&other.tenant_index_key().encode()));
        prop_assert_eq!(due.cmp(&later), due.encode().cmp(&later.encode()));
    }
}

#[test]
fn keys_start_with_partition_and_tenant() {
    let name = DestinationNameKey {
        partition: Partition::new(33).unwrap(),
        tenant: TenantNo(7),
        id: "hook".parse().unwrap(),
    };

    let bytes = name.encode();

    assert_eq!(bytes, [&[0, 33, 0, 0, 0, 7], b"hook".as_slice()].concat());
    assert_eq!(DestinationNameKey::decode(&bytes), Some(name));
    assert_eq!(DestinationNameKey::decode(&bytes[..6]), None, "no name is empty");
}

#[test]
fn rejects_out_of_range_partition_or_shard() {
    assert_eq!(AssignmentKey::decode(&[4, 0]), None);
    assert_eq!(TenantKey::decode(&[0, 64, 0, 0, 0, 1]), None);
    assert_eq!(ClockKey::decode(&[2]), None, "another row of the same table");
}

#[test]
fn request_key_round_trips_with_any_id() {
    for id in ["r1", "", "a\0b", "zwölf/7"] {
        let key = RequestKey {
            partition: Partition::new(33).unwrap(),
            tenant: TerminatedString("acme".parse().unwrap()),
            sort: 2,
            object: TerminatedString("hook".to_owned()),
            act: 6,
            id: id.to_owned(),
        };
        let expiry = key.expiry_key(Timestamp(0));

        assert_eq!(RequestKey::decode(&key.encode()), Some(key.clone()));
        assert_eq!(RequestExpiryKey::decode(&expiry.encode()), Some(expiry.clone()));
        assert_eq!(expiry.request_key(), key);
    }
}

#[test]
fn every_cause_is_encodable_in_key() {
    let causes = (1..=u8::MAX)
        .map_while(|number| Cause::read(&mut &[number][..]).map(|cause| (number, cause)))
        .inspect(|(number, cause)| assert_eq!(prefix(&[cause]), [*number]))
        .last();

    assert_eq!(causes, Some((13, Cause::Script)), "the newest one");
}

#[test]
fn seq_offsets_match_the_keys() {
    let (partition, tenant, destination) = (Partition::new(1).unwrap(), TenantNo(2), DestinationNo(3));
    let seq = EventSeq {
        index: u64::MAX,
        position: 0,
    };
    let (run, number, epoch) = (Run(1), AttemptNumber(1), Epoch(1));
    let transformed = TransformResultKey {
        partition,
        tenant,
        seq,
        destination,
        run,
        number,
        epoch,
    };

    for (table, key) in [
        (
            Table::Events,
            EventKey {
                partition,
                tenant,
                seq,
            }
            .encode(),
        ),
        (
            Table::Deliveries,
            DeliveryKey {
                partition,
                tenant,
                destination,
                seq,
            }
            .encode(),
        ),
        (Table::Transformed, transformed.encode()),
    ] {
        assert_eq!(table.seq_offset(), key.iter().position(|byte| *byte == u8::MAX));
    }
}
