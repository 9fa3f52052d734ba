//! Tests the encoding and the data format of an event's trace context.

use std::sync::Arc;

use pushrail_machine::codec::{decode_batch, encode_batch};
use pushrail_machine::query;
use pushrail_model::format::FORMAT_V3;
use pushrail_model::trace::TraceContext;

use crate::golden::single_command_batch;
use crate::health::{machine_in_format, tenant};
use crate::samples;

#[test]
fn trace_context_has_stable_format_v3_encoding() {
    let mut machine = machine_in_format(FORMAT_V3);
    let tenant = tenant(&machine);
    let trace = Some(Arc::new(TraceContext {
        trace_id: (1 << 64) | 2,
        span_id: 3,
        flags: 1,
        state: "a=b".to_owned(),
    }));
    let mut event = samples::event(&machine.store, &tenant, &"order.paid".parse().unwrap(), "x", None);
    event.details.trace.clone_from(&trace);
    let command = samples::accept_events(&tenant, vec![event]);
    let batch = single_command_batch(command.clone());

    let encoded = encode_batch(&batch);
    machine.run(command.clone());

    assert_eq!(command.required_format(), FORMAT_V3);
    let field =
        b"\x9a\x01\x22\x09\x01\0\0\0\0\0\0\0\x11\x02\0\0\0\0\0\0\0\x19\x03\0\0\0\0\0\0\0\x20\x01\x2a\x03a=b";
    assert!(encoded.windows(field.len()).any(|bytes| bytes == field));
    assert_eq!(decode_batch(encoded).unwrap(), batch);
    let &(tenant, id) = machine.events.last().unwrap();
    let stored = query::event::event(&machine.store, tenant, id).unwrap().unwrap();
    assert_eq!(stored.new.details.trace, trace);
}
