//! Golden files for the features that data format 3 adds to routes, replays and attempts.

use pushrail_machine::codec::{decode_batch, encode_batch};
use pushrail_machine::command::{Batch, Command, PutDestination, PutRoute, Subscription};
use pushrail_machine::digest::digest;
use pushrail_model::format::FORMAT_V3;

use crate::golden::{assert_golden, single_command_batch};
use crate::health::publish;
use crate::refilter::machine_with_refiltered_replay;
use crate::samples;

#[test]
fn format_v3_routing_encoding_is_stable() {
    let mut machine = machine_with_refiltered_replay();
    let (Command::PutRoute(route), Command::PutDestination(destination)) = (
        samples::route("acme", "off", "order.*", "hook", "r4"),
        samples::destination("acme", "shop", "r5"),
    ) else {
        panic!("the samples are other commands")
    };
    let subscription = Subscription {
        route: "billing".parse().unwrap(),
        patterns: "invoice.sent,invoice.voided".parse().unwrap(),
        filter: "data.total > 1".to_owned(),
    };
    let list = samples::route("acme", "list", "user.made,user.gone", "hook", "r6");
    let disabled = Command::PutRoute(PutRoute {
        disabled: true,
        ..route
    });
    let subscribed = Command::PutDestination(PutDestination {
        subscription: Some(subscription),
        ..destination
    });
    for command in [list.clone(), disabled, subscribed] {
        assert_eq!(command.required_format(), FORMAT_V3, "{command:?}");
        machine.run(command);
    }
    // Publish an event, so that a routing decision for the disabled route is stored.
    publish(&mut machine);
    let batches = machine.entries.iter().flat_map(|entry| &entry.batches);
    let batch = Batch {
        commands: batches.flat_map(|batch| batch.commands.clone()).collect(),
        ..single_command_batch(list)
    };

    let kept = assert_golden("routing-commands.bin", &encode_batch(&batch));

    assert_eq!(decode_batch(kept).unwrap(), batch);
    assert_golden(
        "routing-digest.bin",
        &digest(&machine.store).unwrap().0.to_be_bytes(),
    );
}
