//! Tests which expressions are read-only. `node/server/tests/scripts.rs` mutates the same samples, and checks that their
//! results do not depend on freezing.

use super::*;
use crate::runtime::new_context;

#[test]
fn accepts_only_expressions_that_cannot_write() {
    let hidden_by_comment = "1 <!-- `\n + (Math.seen = 1) <!-- `";

    for source in include_str!("accepted.txt").lines() {
        assert!(read_only_expression(source).is_some(), "{source}");
    }
    for source in include_str!("rejected.txt").lines().chain([hidden_by_comment]) {
        assert_eq!(read_only_expression(source), None, "{source}");
    }
}

/// If this fails after an upgrade of QuickJS, check whether the new names are read-only before you add them.
#[test]
fn every_reachable_built_in_was_reviewed() {
    const NAMES: &str = r"
        const values = [{}, [], '', 0, 0n, true, /./, () => 0, new Date(), [].values(), ''.matchAll(/./g),
            [].values().drop(0), BigInt, Boolean, Date, JSON, Math, Number, String];
        const names = new Set(Object.getOwnPropertyNames(globalThis).filter(name => /^[^A-Z]/.test(name)));
        for (let value of values)
            for (value = Object(value); value; value = Object.getPrototypeOf(value))
                Object.getOwnPropertyNames(value).forEach(name => names.add(name));
        [...names].sort()";
    let reviewed: Vec<&str> = include_str!("reviewed.txt").split_whitespace().collect();

    let mut names: Vec<String> = new_context(0).unwrap().with(|ctx| ctx.eval(NAMES).unwrap());

    let known = [&reviewed[..], UNSAFE_PROPERTIES, UNSAFE_WORDS].concat();
    names.retain(|name| !known.contains(&name.as_str()));
    assert_eq!(names.join(" "), "");
}
