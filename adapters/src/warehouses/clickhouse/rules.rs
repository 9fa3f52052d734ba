//! Classifies ClickHouse's error codes. The numbers were checked against `errorCodeToName` of ClickHouse 26.11.

use pushrail_model::outcome::Cause;

use crate::rules::Rule;
use crate::warehouses::{permanent, throttled, transient};

/// The code for a 2xx response with an HTML page, which probably comes from a proxy.
pub(super) const UNREADABLE: &str = "unreadable";
/// The code for an insert that spans too many partitions. It needs its own name, because ClickHouse also returns 252 if
/// a table has too many parts.
pub(super) const PARTITIONS: &str = "252 (too many partitions)";
/// A query with the same id is running.
pub(super) const STILL_RUNNING: &str = "216";
/// The user lacks a grant.
pub(super) const ACCESS_DENIED: &str = "497";

/// The rules for ClickHouse's error codes. The HTTP status does not help, because it is 500 for most errors, including
/// permanent ones. Transient codes are listed too, because the node splits a batch that repeatedly fails with an
/// unlisted code.
pub(super) const RULES: &[Rule] = &[
    transient("159", Cause::Timeout, "the statement timed out"),
    transient("173", Cause::Server, "the server could not allocate memory"),
    throttled("201", "the user's quota is exhausted"),
    throttled("202", "too many statements are running"),
    transient("203", Cause::Server, "the server has no free connection"),
    transient("209", Cause::Timeout, "a socket of the server timed out"),
    transient(
        "210",
        Cause::Network,
        "the server lost one of its own connections",
    ),
    transient(
        STILL_RUNNING,
        Cause::Timeout,
        "an earlier insert that timed out is still running",
    ),
    transient("225", Cause::Server, "the server cannot reach Keeper"),
    transient("241", Cause::Server, "the server is out of memory"),
    transient(
        "242",
        Cause::Server,
        "the table is read-only because its Keeper session expired",
    ),
    transient("243", Cause::Server, "the server's disk is full"),
    throttled("252", "the table has too many parts; send larger batches"),
    permanent(
        PARTITIONS,
        Cause::TooLarge,
        "the batch spans more partitions than `max_partitions_per_insert_block` allows",
    ),
    transient("279", Cause::Server, "no replica could be reached"),
    transient("285", Cause::Server, "too few replicas are available"),
    transient(
        "286",
        Cause::Server,
        "too few replicas confirmed the previous insert",
    ),
    transient("319", Cause::Server, "the result of the insert is unknown"),
    throttled("364", "a service behind the server is throttling it"),
    transient("394", Cause::Server, "the statement was cancelled"),
    transient("425", Cause::Server, "a system call of the server failed"),
    throttled("439", "the server has no free thread"),
    transient("473", Cause::Timeout, "the table stayed locked for too long"),
    throttled("574", "the distributed table has too much data waiting"),
    throttled("700", "the user has too many sessions"),
    throttled("745", "the server is overloaded"),
    transient("999", Cause::Server, "Keeper failed"),
    transient(UNREADABLE, Cause::Server, "the response is not from ClickHouse"),
    permanent(
        "16",
        Cause::Missing,
        "the table lacks a column that `columns` names",
    ),
    permanent(
        "44",
        Cause::Missing,
        "`columns` names a column that cannot be written",
    ),
    permanent(
        "48",
        Cause::Missing,
        "the target does not accept rows, for example because it is a view",
    ),
    permanent("60", Cause::Missing, "the table does not exist"),
    permanent("81", Cause::Missing, "the database does not exist"),
    permanent(
        "115",
        Cause::Missing,
        "the server does not know a setting in the URL",
    ),
    permanent("164", Cause::Auth, "the user is read-only"),
    permanent("192", Cause::Auth, "the user does not exist"),
    permanent("193", Cause::Auth, "the password is wrong"),
    permanent("194", Cause::Auth, "the user needs a password"),
    permanent(
        "195",
        Cause::Auth,
        "the user may not connect from Pushrail's address",
    ),
    permanent("291", Cause::Auth, "the user may not use the database"),
    permanent("452", Cause::Auth, "the user may not change a setting in the URL"),
    permanent(
        ACCESS_DENIED,
        Cause::Auth,
        "the user may not insert into the table",
    ),
    permanent("516", Cause::Auth, "the user or the password is wrong"),
    permanent("720", Cause::Auth, "the user has expired"),
    permanent(
        "6",
        Cause::Rejected,
        "a value cannot be parsed as its column's type",
    ),
    permanent("25", Cause::Rejected, "a value has an invalid escape sequence"),
    permanent("26", Cause::Rejected, "a value is not a valid string"),
    permanent("27", Cause::Rejected, "a value does not fit its column"),
    permanent("38", Cause::Rejected, "a value is not a valid date"),
    permanent("41", Cause::Rejected, "a value is not a valid time"),
    permanent("53", Cause::Rejected, "a value does not have its column's type"),
    permanent("69", Cause::Rejected, "an argument is out of range"),
    permanent(
        "70",
        Cause::Rejected,
        "a value cannot be converted to its column's type",
    ),
    permanent("72", Cause::Rejected, "a value is not a valid number"),
    permanent(
        "117",
        Cause::Rejected,
        "a row has data that the table does not accept",
    ),
    permanent("128", Cause::TooLarge, "an array is too long"),
    permanent("130", Cause::Rejected, "a value is not a valid array"),
    permanent("131", Cause::TooLarge, "a value is too long for its column"),
    permanent("306", Cause::Rejected, "a value is nested too deeply"),
    permanent("321", Cause::Rejected, "a value is outside its column's range"),
    permanent("349", Cause::Rejected, "a column does not accept null"),
    permanent("376", Cause::Rejected, "a value is not a valid UUID"),
    permanent(
        "395",
        Cause::Rejected,
        "a `throwIf` of the table or of a view rejected a row",
    ),
    permanent(
        "407",
        Cause::Rejected,
        "a number has too many digits for its column",
    ),
    permanent(
        "441",
        Cause::Rejected,
        "a value is not valid for its column's domain",
    ),
    permanent("467", Cause::Rejected, "a value is not a valid boolean"),
    permanent("469", Cause::Rejected, "a row violates a constraint of the table"),
    permanent(
        "632",
        Cause::Rejected,
        "a value has unexpected characters at its end",
    ),
    permanent("675", Cause::Rejected, "a value is not a valid IPv4 address"),
    permanent("676", Cause::Rejected, "a value is not a valid IPv6 address"),
    permanent("691", Cause::Rejected, "a value is not in its column's enum"),
];
