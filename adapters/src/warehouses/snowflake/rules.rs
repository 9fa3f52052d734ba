//! Classifies Snowflake's errors by their code, and otherwise by the class of their `sqlState`. The classes are those
//! of the SQL standard, as in `sqlstate.py` of Snowflake's Python connector, which has no list of transient codes.

use pushrail_model::outcome::Cause;

use crate::rules::{Class, On, Rule, rule};
use crate::warehouses::{permanent, throttled, transient};

/// Snowflake's code for a statement that is still running.
pub(super) const RUNNING: &str = "333334";
/// The code for a 2xx response whose body is not JSON, which probably comes from a proxy.
pub(super) const UNREADABLE: &str = "unreadable";

pub(super) const RULES: &[Rule] = &[
    transient(
        RUNNING,
        Cause::Timeout,
        "the statement is still running in Snowflake; if the table has a column for the event's ID, a retry \
         skips the rows that this statement inserts",
    ),
    transient(
        "000604",
        Cause::Timeout,
        "the statement was cancelled in Snowflake",
    ),
    throttled("000625", "too many statements are waiting for the table's lock"),
    transient("000630", Cause::Timeout, "the statement timed out in Snowflake"),
    // Snowflake reports this error with `sqlState` 22000 (data exception), although the cause is not an invalid value.
    throttled(
        "090073",
        "the warehouse has used up the credit quota of its resource monitor",
    ),
    transient(
        "390112",
        Cause::Server,
        "the Snowflake session expired; Pushrail signs a new token for the next request",
    ),
    transient(
        "390114",
        Cause::Server,
        "the authentication token expired; Pushrail signs a new token for the next request",
    ),
    transient(
        "390318",
        Cause::Server,
        "the authentication token expired; Pushrail signs a new token for the next request",
    ),
    transient(
        UNREADABLE,
        Cause::Server,
        "the response is not from Snowflake; it probably comes from a proxy",
    ),
    permanent(
        "000606",
        Cause::Missing,
        "no warehouse is selected to run the statement; set `warehouse` in the settings",
    ),
    permanent(
        "000904",
        Cause::Missing,
        "the table lacks a column that is listed in the `columns` setting",
    ),
    permanent(
        "001003",
        Cause::Missing,
        "Snowflake reported a SQL syntax error; check the table and column names in the settings",
    ),
    permanent(
        "002003",
        Cause::Missing,
        "the database, schema or table does not exist, or the role does not have permission to see it",
    ),
    permanent(
        "002023",
        Cause::Missing,
        "Pushrail sends values as text, but a column has a type that does not accept text, such as VARIANT",
    ),
    permanent(
        "002043",
        Cause::Missing,
        "a Snowflake object, such as the database or warehouse, does not exist, or the role does not have \
         permission to use it",
    ),
    permanent(
        "390201",
        Cause::Missing,
        "the warehouse does not exist, or the role does not have permission to use it",
    ),
    permanent(
        "003001",
        Cause::Auth,
        "the role does not have permission to insert into the table or to select from it",
    ),
    permanent("390100", Cause::Auth, "the user does not exist"),
    permanent(
        "390144",
        Cause::Auth,
        "the private key does not match the user's `RSA_PUBLIC_KEY`",
    ),
    permanent(
        "390189",
        Cause::Auth,
        "the role does not exist, or is not granted to the user",
    ),
    permanent("100078", Cause::TooLarge, "a value is too long for its column"),
    rule(
        On::Codes("3943"),
        Class::Permanent(Cause::Auth),
        "the private key does not match the user's `RSA_PUBLIC_KEY`",
    ),
    rule(
        On::Codes("sqlState 02"),
        Class::Permanent(Cause::Missing),
        "a Snowflake object, such as the database, schema or table, does not exist",
    ),
    rule(
        On::Codes("sqlState 08004"),
        Class::Permanent(Cause::Auth),
        "Snowflake rejected the connection",
    ),
    rule(
        On::Codes("sqlState 08"),
        Class::Transient(Cause::Network),
        "a connection inside Snowflake failed",
    ),
    rule(
        On::Codes("sqlState 0A"),
        Class::Permanent(Cause::Missing),
        "the table does not support the SQL statement that Pushrail uses to write rows",
    ),
    rule(
        On::Codes("sqlState 22001"),
        Class::Permanent(Cause::TooLarge),
        "a value is too long for its column",
    ),
    rule(
        On::Codes("sqlState 22"),
        Class::Permanent(Cause::Rejected),
        "a value does not fit its column",
    ),
    rule(
        On::Codes("sqlState 23"),
        Class::Permanent(Cause::Rejected),
        "a row violates a constraint of the table",
    ),
    rule(
        On::Codes("sqlState 28"),
        Class::Permanent(Cause::Auth),
        "Snowflake could not authenticate the user",
    ),
    rule(
        On::Codes("sqlState 40"),
        Class::Transient(Cause::Server),
        "Snowflake rolled back the transaction that writes the rows",
    ),
    rule(
        On::Codes("sqlState 42501"),
        Class::Permanent(Cause::Auth),
        "the role lacks a privilege that is needed to write to the table",
    ),
    rule(
        On::Codes("sqlState 42"),
        Class::Permanent(Cause::Missing),
        "Snowflake could not compile the SQL statement; check that the settings match the table and its columns",
    ),
    rule(
        On::Codes("sqlState 53"),
        Class::Transient(Cause::Server),
        "Snowflake is short of resources",
    ),
    rule(
        On::Codes("sqlState 54"),
        Class::Permanent(Cause::TooLarge),
        "the SQL statement that writes the batch exceeds one of Snowflake's limits",
    ),
    rule(
        On::Codes("sqlState 57"),
        Class::Transient(Cause::Server),
        "the statement was cancelled, or the warehouse is unavailable",
    ),
    rule(
        On::Codes("sqlState 58"),
        Class::Transient(Cause::Server),
        "a system error occurred inside Snowflake",
    ),
    // These rules apply only to a response without a `sqlState`.
    rule(
        On::Codes("1000"),
        Class::Permanent(Cause::Rejected),
        "a value does not fit its column",
    ),
    rule(
        On::Codes("1001"),
        Class::Permanent(Cause::Rejected),
        "a value does not fit its column",
    ),
];
