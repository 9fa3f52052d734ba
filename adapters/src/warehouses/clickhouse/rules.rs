//! Classifies ClickHouse's error codes. The numbers were checked against `errorCodeToName` of ClickHouse 26.11.

use pushrail_model::outcome::Cause;

use crate::rules::OutcomeRule;
use crate::warehouses::{permanent_rule, throttle_rule, transient_rule};

/// The code for a 2xx response with an HTML page, which probably comes from a proxy.
pub(super) const UNREADABLE: &str = "unreadable";
/// The code for an insert that spans too many partitions. The number 252 alone is not enough, because ClickHouse also
/// returns it if a table has too many parts.
pub(super) const PARTITIONS: &str = "252 (too many partitions)";
/// A query with the same id is running.
pub(super) const STILL_RUNNING: &str = "216";
/// The user lacks a grant.
pub(super) const ACCESS_DENIED: &str = "497";

/// The rules for ClickHouse's error codes. The HTTP status does not help, because it is 500 for most errors, including
/// permanent ones. Transient codes are listed too, because the node splits a batch that repeatedly fails with an
/// unlisted code.
pub(super) const RULES: &[OutcomeRule] = &[
    transient_rule("159", Cause::Timeout, "the statement timed out in ClickHouse"),
    transient_rule("173", Cause::Server, "the server could not allocate memory"),
    throttle_rule("201", "the ClickHouse user's quota is exhausted"),
    throttle_rule("202", "ClickHouse is running too many queries at once"),
    transient_rule("203", Cause::Server, "the server has no free connection"),
    transient_rule(
        "209",
        Cause::Timeout,
        "a network connection timed out on the ClickHouse server",
    ),
    transient_rule(
        "210",
        Cause::Network,
        "the ClickHouse server lost a connection to another server",
    ),
    transient_rule(
        STILL_RUNNING,
        Cause::Timeout,
        "an earlier insert that timed out is still running, so ClickHouse did not start this insert",
    ),
    transient_rule(
        "225",
        Cause::Server,
        "the server cannot reach ClickHouse Keeper or ZooKeeper",
    ),
    transient_rule("241", Cause::Server, "the server is out of memory"),
    transient_rule(
        "242",
        Cause::Server,
        "the table is read-only because its session with ClickHouse Keeper expired",
    ),
    transient_rule("243", Cause::Server, "the server's disk is full"),
    throttle_rule(
        "252",
        "the table has too many parts waiting to be merged; use the `batch` setting to send larger batches",
    ),
    permanent_rule(
        PARTITIONS,
        Cause::TooLarge,
        "the batch spans more partitions than `max_partitions_per_insert_block` allows",
    ),
    transient_rule(
        "279",
        Cause::Server,
        "ClickHouse could not reach any replica of the table",
    ),
    transient_rule(
        "285",
        Cause::Server,
        "too few replicas of the table are available",
    ),
    transient_rule(
        "286",
        Cause::Server,
        "too few replicas of the table have confirmed the previous insert",
    ),
    transient_rule(
        "319",
        Cause::Server,
        "ClickHouse does not know whether the insert succeeded",
    ),
    throttle_rule(
        "364",
        "a service that ClickHouse depends on is throttling ClickHouse's requests",
    ),
    transient_rule("394", Cause::Server, "the statement was cancelled in ClickHouse"),
    transient_rule(
        "425",
        Cause::Server,
        "a system call failed on the ClickHouse server",
    ),
    throttle_rule("439", "the server has no free thread"),
    transient_rule("473", Cause::Timeout, "the table stayed locked for too long"),
    throttle_rule(
        "574",
        "the distributed table has too much data waiting to be sent to its shards",
    ),
    throttle_rule("700", "the ClickHouse user has too many sessions"),
    throttle_rule("745", "the server is overloaded"),
    transient_rule(
        "999",
        Cause::Server,
        "an operation in ClickHouse Keeper or ZooKeeper failed",
    ),
    transient_rule(
        UNREADABLE,
        Cause::Server,
        "the response is not from ClickHouse; it probably comes from a proxy",
    ),
    permanent_rule(
        "16",
        Cause::Missing,
        "the table lacks a column that is listed in the `columns` setting",
    ),
    permanent_rule(
        "44",
        Cause::Missing,
        "the `columns` setting lists a column that cannot be written",
    ),
    permanent_rule(
        "48",
        Cause::Missing,
        "the configured table does not accept inserts, for example because it is a view",
    ),
    permanent_rule("60", Cause::Missing, "the table does not exist"),
    permanent_rule("81", Cause::Missing, "the database does not exist"),
    permanent_rule(
        "115",
        Cause::Missing,
        "the request's URL has a ClickHouse setting that the server does not recognize",
    ),
    permanent_rule("164", Cause::Auth, "the user is read-only and cannot insert rows"),
    permanent_rule("192", Cause::Auth, "the user does not exist"),
    permanent_rule("193", Cause::Auth, "the password is wrong"),
    permanent_rule("194", Cause::Auth, "the user needs a password, but none was sent"),
    permanent_rule(
        "195",
        Cause::Auth,
        "the user is not allowed to connect from Pushrail's address",
    ),
    permanent_rule(
        "291",
        Cause::Auth,
        "the user does not have permission to use the database",
    ),
    permanent_rule(
        "452",
        Cause::Auth,
        "the request's URL has a ClickHouse setting that the user is not allowed to change",
    ),
    permanent_rule(
        ACCESS_DENIED,
        Cause::Auth,
        "the user does not have permission to insert into the table",
    ),
    permanent_rule(
        "516",
        Cause::Auth,
        "the user, the password or the client certificate is wrong",
    ),
    permanent_rule(
        "720",
        Cause::Auth,
        "the ClickHouse user's credentials have expired",
    ),
    permanent_rule(
        "6",
        Cause::Rejected,
        "a value cannot be parsed as its column's type",
    ),
    permanent_rule("25", Cause::Rejected, "a value has an invalid escape sequence"),
    permanent_rule("26", Cause::Rejected, "a value is not a valid string"),
    permanent_rule("27", Cause::Rejected, "a value does not fit its column"),
    permanent_rule("38", Cause::Rejected, "a value is not a valid date"),
    permanent_rule("41", Cause::Rejected, "a value is not a valid time"),
    permanent_rule(
        "53",
        Cause::Rejected,
        "a value's type does not match its column's type",
    ),
    permanent_rule(
        "69",
        Cause::Rejected,
        "a value is outside the range that ClickHouse accepts for a column or function",
    ),
    permanent_rule(
        "70",
        Cause::Rejected,
        "a value cannot be converted to its column's type",
    ),
    permanent_rule("72", Cause::Rejected, "a value is not a valid number"),
    permanent_rule(
        "117",
        Cause::Rejected,
        "a row has data that the table does not accept",
    ),
    permanent_rule(
        "128",
        Cause::TooLarge,
        "an array in a row has more elements than ClickHouse allows",
    ),
    permanent_rule("130", Cause::Rejected, "a value is not a valid array"),
    permanent_rule("131", Cause::TooLarge, "a value is too long for its column"),
    permanent_rule("306", Cause::Rejected, "a value is nested too deeply"),
    permanent_rule("321", Cause::Rejected, "a value is outside its column's range"),
    permanent_rule(
        "349",
        Cause::Rejected,
        "a row has null in a column that does not accept null",
    ),
    permanent_rule("376", Cause::Rejected, "a value is not a valid UUID"),
    permanent_rule(
        "395",
        Cause::Rejected,
        "a `throwIf` check in the definition of the table or of a view rejected a row",
    ),
    permanent_rule(
        "407",
        Cause::Rejected,
        "a number has too many digits for its column",
    ),
    permanent_rule(
        "441",
        Cause::Rejected,
        "a value is not valid for its column's type, such as `IPv4`",
    ),
    permanent_rule("467", Cause::Rejected, "a value is not a valid boolean"),
    permanent_rule("469", Cause::Rejected, "a row violates a constraint of the table"),
    permanent_rule(
        "632",
        Cause::Rejected,
        "a value has unexpected characters at its end",
    ),
    permanent_rule("675", Cause::Rejected, "a value is not a valid IPv4 address"),
    permanent_rule("676", Cause::Rejected, "a value is not a valid IPv6 address"),
    permanent_rule("691", Cause::Rejected, "a value is not in its column's enum"),
];
