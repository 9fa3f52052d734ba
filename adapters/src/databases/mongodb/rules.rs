//! Classifies MongoDB's error labels and codes. They were checked against `error_codes.yml` of the server and the
//! retryable codes of the Rust driver 3.10. Codes that are not listed are transient.

use mongodb::error::{
    RETRYABLE_ERROR, RETRYABLE_WRITE_ERROR, SYSTEM_OVERLOADED_ERROR, TRANSIENT_TRANSACTION_ERROR,
};
use pushrail_model::outcome::Cause;

use crate::rules::{
    OutcomeClass, OutcomeRule, RuleCondition, permanent_rule, rule_without_effect, throttle_rule,
};

pub(super) const NOT_AUTHENTICATED: &str = "18";
/// The code for an insert that the primary has stored, but that a majority of the replica set may not have.
pub(super) const NOT_REPLICATED: &str = "64";
/// The error labels that make an error transient regardless of its code. If an error has any of these labels, the first
/// match is reported in place of the error's code.
pub(super) const LABELS: [&str; 4] = [
    SYSTEM_OVERLOADED_ERROR,
    RETRYABLE_ERROR,
    RETRYABLE_WRITE_ERROR,
    TRANSIENT_TRANSACTION_ERROR,
];

const RETRYABLE: &str = "the server labeled the error as retryable";
const OVERLOADED: &str = "the server is overloaded or is limiting the request rate";
const FAILOVER: &str = "the server is not the primary or is shutting down, probably during a failover";
const NETWORK: &str = "the server lost its connection to another server in the MongoDB cluster";
const INVALID: &str = "the document has a value or a key that the server does not accept";
const NOT_INDEXABLE: &str = "an index of the collection cannot hold one of the document's values";

const fn transient_rule(code: &'static str, cause: Cause, reason: &'static str) -> OutcomeRule {
    rule_without_effect(RuleCondition::Code(code), OutcomeClass::Transient(cause), reason)
}

#[rustfmt::skip]
pub(super) const RULES: &[OutcomeRule] = &[
    throttle_rule(SYSTEM_OVERLOADED_ERROR, OVERLOADED),
    transient_rule(RETRYABLE_ERROR, Cause::Server, RETRYABLE),
    transient_rule(RETRYABLE_WRITE_ERROR, Cause::Server, RETRYABLE),
    transient_rule(TRANSIENT_TRANSACTION_ERROR, Cause::Server, RETRYABLE),
    transient_rule("91", Cause::Server, FAILOVER),
    transient_rule("189", Cause::Server, FAILOVER),
    transient_rule("10058", Cause::Server, FAILOVER),
    transient_rule("10107", Cause::Server, FAILOVER),
    transient_rule("11600", Cause::Server, FAILOVER),
    transient_rule("11602", Cause::Server, FAILOVER),
    transient_rule("13435", Cause::Server, FAILOVER),
    transient_rule("13436", Cause::Server, FAILOVER),
    transient_rule("133", Cause::Server, "a MongoDB shard has no primary, probably during a failover"),
    transient_rule("134", Cause::Server, "a majority of the replica set is not available yet"),
    transient_rule(NOT_REPLICATED, Cause::Server, "a majority of the replica set has not confirmed the insert"),
    transient_rule("112", Cause::Server, "the insert conflicted with another write"),
    transient_rule("365", Cause::Server, "the server's cache is full"),
    transient_rule("371", Cause::Server, "the MongoDB cluster is blocking writes, for example during a migration"),
    transient_rule("11601", Cause::Server, "the insert was interrupted, for example by `killOp`"),
    transient_rule("6", Cause::Network, NETWORK),
    transient_rule("7", Cause::Network, NETWORK),
    transient_rule("89", Cause::Network, NETWORK),
    transient_rule("9001", Cause::Network, NETWORK),
    transient_rule("24", Cause::Timeout, "the insert timed out waiting for a lock"),
    transient_rule("50", Cause::Timeout, "the server stopped the insert at its time limit"),
    transient_rule("202", Cause::Timeout, "another server in the MongoDB cluster did not respond in time"),
    transient_rule("262", Cause::Timeout, "the server stopped the insert at its time limit"),
    transient_rule("407", Cause::Timeout, "the server timed out waiting for a connection to a MongoDB shard"),
    throttle_rule("402", OVERLOADED),
    throttle_rule("433", OVERLOADED),
    throttle_rule("449", OVERLOADED),
    throttle_rule("462", OVERLOADED),
    throttle_rule("14031", "the server's disk is full"),
    throttle_rule("16500", "the request rate exceeds the throughput of the Cosmos DB account"),
    permanent_rule("11", Cause::Auth, "the user does not exist"),
    permanent_rule("13", Cause::Auth, "the user does not have permission to insert into the collection; an upsert also needs `update` and `listIndexes`"),
    permanent_rule(NOT_AUTHENTICATED, Cause::Auth, "the server rejected the user, the password or the client certificate"),
    permanent_rule("334", Cause::Auth, "the server does not offer the requested `authMechanism` for the user"),
    permanent_rule("8000", Cause::Auth, "the user or the password is wrong, or Atlas does not allow the insert"),
    permanent_rule("26", Cause::Missing, "the collection does not exist, and the server does not create it automatically"),
    permanent_rule("73", Cause::Missing, "the name of the database or the collection is invalid"),
    permanent_rule("166", Cause::Missing, "the collection is a view, which does not accept inserts"),
    permanent_rule("13297", Cause::Missing, "the database's name differs from an existing one only in letter case"),
    permanent_rule("11000", Cause::Rejected, "another document has the same value in a unique index"),
    permanent_rule("121", Cause::Rejected, "the collection's validator rejected the document"),
    permanent_rule("61", Cause::Rejected, "the document has no valid shard key"),
    permanent_rule("2", Cause::Rejected, INVALID),
    permanent_rule("14", Cause::Rejected, INVALID),
    permanent_rule("15", Cause::Rejected, "the document is nested too deeply"),
    permanent_rule("22", Cause::Rejected, INVALID),
    permanent_rule("52", Cause::Rejected, INVALID),
    permanent_rule("55", Cause::Rejected, INVALID),
    permanent_rule("56", Cause::Rejected, INVALID),
    permanent_rule("57", Cause::Rejected, INVALID),
    permanent_rule("171", Cause::Rejected, NOT_INDEXABLE),
    permanent_rule("16746", Cause::Rejected, NOT_INDEXABLE),
    permanent_rule("16755", Cause::Rejected, NOT_INDEXABLE),
    permanent_rule("16766", Cause::Rejected, NOT_INDEXABLE),
    permanent_rule("17261", Cause::Rejected, NOT_INDEXABLE),
    permanent_rule("17262", Cause::Rejected, NOT_INDEXABLE),
    permanent_rule("116", Cause::TooLarge, "the document is larger than the capped collection"),
    permanent_rule("201", Cause::TooLarge, "the document would create too many entries in an index"),
    permanent_rule("388", Cause::TooLarge, "the document and its index entries do not fit in the server's cache"),
    permanent_rule("10334", Cause::TooLarge, "the document exceeds MongoDB's size limit"),
    rule_without_effect(RuleCondition::Done, OutcomeClass::Delivered, "the collection contains a document with the event's id or, for an upsert, with a later event for its key"),
];
