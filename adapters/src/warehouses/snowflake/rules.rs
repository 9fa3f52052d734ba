//! Classifies Snowflake's errors by their code, and otherwise by the class of their `sqlState`. The classes are those
//! of the SQL standard, as in `sqlstate.py` of Snowflake's Python connector, which has no list of transient codes.

use pushrail_model::outcome::Cause;

use crate::rules::{OutcomeClass, OutcomeRule, RuleCondition, rule_without_effect};
use crate::warehouses::{permanent_rule, throttle_rule, transient_rule};

/// Snowflake's code for a statement that is still running.
pub(super) const RUNNING: &str = "333334";
/// The code for a 2xx response whose body is not JSON, which probably comes from a proxy.
pub(super) const UNREADABLE: &str = "unreadable";

pub(super) const RULES: &[OutcomeRule] = &[
    transient_rule(
        RUNNING,
        Cause::Timeout,
        "the statement is still running in Snowflake; if the table has a column for the event's ID, a retry \
         skips the rows that this statement inserts",
    ),
    transient_rule(
        "000604",
        Cause::Timeout,
        "the statement was cancelled in Snowflake",
    ),
    throttle_rule("000625", "too many statements are waiting for the table's lock"),
    transient_rule("000630", Cause::Timeout, "the statement timed out in Snowflake"),
    // Snowflake reports this error with `sqlState` 22000 (data exception), although the cause is not an invalid value.
    throttle_rule(
        "090073",
        "the warehouse has used up the credit quota of its resource monitor",
    ),
    transient_rule(
        "390112",
        Cause::Server,
        "the Snowflake session expired; Pushrail signs a new token for the next request",
    ),
    transient_rule(
        "390114",
        Cause::Server,
        "the authentication token expired; Pushrail signs a new token for the next request",
    ),
    transient_rule(
        "390318",
        Cause::Server,
        "the authentication token expired; Pushrail signs a new token for the next request",
    ),
    transient_rule(
        UNREADABLE,
        Cause::Server,
        "the response is not from Snowflake; it probably comes from a proxy",
    ),
    permanent_rule(
        "000606",
        Cause::Missing,
        "no warehouse is selected to run the statement; set `warehouse` in the settings",
    ),
    permanent_rule(
        "000904",
        Cause::Missing,
        "the table lacks a column that is listed in the `columns` setting",
    ),
    permanent_rule(
        "001003",
        Cause::Missing,
        "Snowflake reported a SQL syntax error; check the table and column names in the settings",
    ),
    permanent_rule(
        "002003",
        Cause::Missing,
        "the database, schema or table does not exist, or the role does not have permission to see it",
    ),
    permanent_rule(
        "002023",
        Cause::Missing,
        "Pushrail sends values as text, but a column has a type that does not accept text, such as VARIANT",
    ),
    permanent_rule(
        "002043",
        Cause::Missing,
        "a Snowflake object, such as the database or warehouse, does not exist, or the role does not have \
         permission to use it",
    ),
    permanent_rule(
        "390201",
        Cause::Missing,
        "the warehouse does not exist, or the role does not have permission to use it",
    ),
    permanent_rule(
        "003001",
        Cause::Auth,
        "the role does not have permission to insert into the table or to select from it",
    ),
    permanent_rule("390100", Cause::Auth, "the user does not exist"),
    permanent_rule(
        "390144",
        Cause::Auth,
        "the private key does not match the user's `RSA_PUBLIC_KEY`",
    ),
    permanent_rule(
        "390189",
        Cause::Auth,
        "the role does not exist, or is not granted to the user",
    ),
    permanent_rule("100078", Cause::TooLarge, "a value is too long for its column"),
    rule_without_effect(
        RuleCondition::CodePrefix("3943"),
        OutcomeClass::Permanent(Cause::Auth),
        "the private key does not match the user's `RSA_PUBLIC_KEY`",
    ),
    rule_without_effect(
        RuleCondition::CodePrefix("sqlState 02"),
        OutcomeClass::Permanent(Cause::Missing),
        "a Snowflake object, such as the database, schema or table, does not exist",
    ),
    rule_without_effect(
        RuleCondition::CodePrefix("sqlState 08004"),
        OutcomeClass::Permanent(Cause::Auth),
        "Snowflake rejected the connection",
    ),
    rule_without_effect(
        RuleCondition::CodePrefix("sqlState 08"),
        OutcomeClass::Transient(Cause::Network),
        "a connection inside Snowflake failed",
    ),
    rule_without_effect(
        RuleCondition::CodePrefix("sqlState 0A"),
        OutcomeClass::Permanent(Cause::Missing),
        "the table does not support the SQL statement that Pushrail uses to write rows",
    ),
    rule_without_effect(
        RuleCondition::CodePrefix("sqlState 22001"),
        OutcomeClass::Permanent(Cause::TooLarge),
        "a value is too long for its column",
    ),
    rule_without_effect(
        RuleCondition::CodePrefix("sqlState 22"),
        OutcomeClass::Permanent(Cause::Rejected),
        "a value does not fit its column",
    ),
    rule_without_effect(
        RuleCondition::CodePrefix("sqlState 23"),
        OutcomeClass::Permanent(Cause::Rejected),
        "a row violates a constraint of the table",
    ),
    rule_without_effect(
        RuleCondition::CodePrefix("sqlState 28"),
        OutcomeClass::Permanent(Cause::Auth),
        "Snowflake could not authenticate the user",
    ),
    rule_without_effect(
        RuleCondition::CodePrefix("sqlState 40"),
        OutcomeClass::Transient(Cause::Server),
        "Snowflake rolled back the transaction that writes the rows",
    ),
    rule_without_effect(
        RuleCondition::CodePrefix("sqlState 42501"),
        OutcomeClass::Permanent(Cause::Auth),
        "the role lacks a privilege that is needed to write to the table",
    ),
    rule_without_effect(
        RuleCondition::CodePrefix("sqlState 42"),
        OutcomeClass::Permanent(Cause::Missing),
        "Snowflake could not compile the SQL statement; check that the settings match the table and its columns",
    ),
    rule_without_effect(
        RuleCondition::CodePrefix("sqlState 53"),
        OutcomeClass::Transient(Cause::Server),
        "Snowflake is short of resources",
    ),
    rule_without_effect(
        RuleCondition::CodePrefix("sqlState 54"),
        OutcomeClass::Permanent(Cause::TooLarge),
        "the SQL statement that writes the batch exceeds one of Snowflake's limits",
    ),
    rule_without_effect(
        RuleCondition::CodePrefix("sqlState 57"),
        OutcomeClass::Transient(Cause::Server),
        "the statement was cancelled, or the warehouse is unavailable",
    ),
    rule_without_effect(
        RuleCondition::CodePrefix("sqlState 58"),
        OutcomeClass::Transient(Cause::Server),
        "a system error occurred inside Snowflake",
    ),
    // These rules apply only to a response without a `sqlState`.
    rule_without_effect(
        RuleCondition::CodePrefix("1000"),
        OutcomeClass::Permanent(Cause::Rejected),
        "a value does not fit its column",
    ),
    rule_without_effect(
        RuleCondition::CodePrefix("1001"),
        OutcomeClass::Permanent(Cause::Rejected),
        "a value does not fit its column",
    ),
];
