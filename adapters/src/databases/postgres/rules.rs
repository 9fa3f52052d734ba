//! Classifies PostgreSQL's error codes (SQLSTATE), whose first two characters are the class. The codes follow
//! `errcodes.txt` of PostgreSQL 18, and the pooler's messages follow PgBouncer 1.18.

use pushrail_model::outcome::Cause;
use tokio_postgres::error::DbError;

use crate::databases::NULL_REJECTED;
use crate::rules::{OutcomeClass, OutcomeRule, RuleCondition, RuleEffect, rule_without_effect};

pub(super) const READ_ONLY: &str = "25006";
pub(super) const WRONG_PASSWORD: [&str; 2] = ["28P01", POOLER_LOGIN];
const ROW: &str = "row ";
const POOLER_LOGIN: &str = "08P01 (login rejected)";
const POOLER_DATABASE: &str = "08P01 (unknown database)";
const POOLER_FULL: &str = "08P01 (too many clients)";

/// Returns the code that the rules use to classify an error. The code of an error from a trigger or a row security
/// policy gets a prefix. Such an error may concern only one row, even if its SQLSTATE normally indicates a problem with
/// the whole table or server.
pub(super) fn error_code(error: &DbError) -> String {
    let state = error.code().code();
    let is_about_row = error.where_().is_some() || error.routine() == Some("ExecWithCheckOptions");
    match state.get(..2) {
        Some("28" | "3D" | "3F" | "42") if is_about_row => format!("{ROW}{state}"),
        // No rule matches a code with the prefix `trigger`, so the node retries it like any unknown error. If the error
        // repeats, the node splits the batch.
        Some("55" | "58") if is_about_row && state != "55P03" => format!("trigger {state}"),
        _ => code_for_sqlstate(state, error.message()).to_owned(),
    }
}

/// Returns a suffix for the error's description if a NUL character caused it. Both codes also have other causes.
pub(super) fn nul_hint(error: &DbError) -> &'static str {
    let is_nul = match error.code().code() {
        "22021" => error.message().contains("0x00"),
        "22P05" => error.detail().is_some_and(|detail| detail.contains(r"\u0000")),
        _ => false,
    };
    if is_nul {
        r"; PostgreSQL cannot store the NUL character (\u0000) in text or jsonb"
    } else {
        ""
    }
}

/// Returns the code by which the rules classify a SQLSTATE. PgBouncer uses 08P01 for all of its own errors, so those
/// are told apart by their message.
pub(super) fn code_for_sqlstate<'a>(state: &'a str, message: &str) -> &'a str {
    const MESSAGES: [(&str, &str); 7] = [
        ("authentication failed", POOLER_LOGIN),
        ("no such user", POOLER_LOGIN),
        ("login rejected", POOLER_LOGIN),
        ("no authentication method", POOLER_LOGIN),
        ("SSL required", POOLER_LOGIN),
        ("no such database", POOLER_DATABASE),
        ("no more connections", POOLER_FULL),
    ];
    let known = MESSAGES
        .iter()
        .find(|(part, _)| state == "08P01" && message.contains(part));
    known.map_or(state, |(_, code)| code)
}

const fn transient_rule(on: RuleCondition, reason: &'static str) -> OutcomeRule {
    rule_without_effect(on, OutcomeClass::Transient(Cause::Server), reason)
}

const fn permanent_rule(on: RuleCondition, cause: Cause, reason: &'static str) -> OutcomeRule {
    rule_without_effect(on, OutcomeClass::Permanent(cause), reason)
}

const fn throttle_rule(on: RuleCondition, reason: &'static str) -> OutcomeRule {
    OutcomeRule {
        condition: on,
        class: OutcomeClass::Transient(Cause::Throttle),
        explanation: reason,
        effects: RuleEffect::MinimumDelay,
    }
}

pub(super) const RULES: &[OutcomeRule] = &[
    transient_rule(
        RuleCondition::Code(READ_ONLY),
        "the server is read-only, probably during a failover",
    ),
    transient_rule(RuleCondition::Code("55P03"), "the table is locked"),
    rule_without_effect(
        RuleCondition::Code("57014"),
        OutcomeClass::Transient(Cause::Timeout),
        "the statement was cancelled or exceeded the server's time limit",
    ),
    permanent_rule(
        RuleCondition::Code("22001"),
        Cause::TooLarge,
        "a value is too long for its column",
    ),
    permanent_rule(RuleCondition::Code("23502"), Cause::Rejected, NULL_REJECTED),
    permanent_rule(
        RuleCondition::Code("42P01"),
        Cause::Missing,
        "the table does not exist",
    ),
    permanent_rule(
        RuleCondition::Code("42703"),
        Cause::Missing,
        "the table lacks a column that is listed in the `columns` setting",
    ),
    permanent_rule(
        RuleCondition::Code("42P10"),
        Cause::Missing,
        "the table has no primary key or unique index on the column that stores the event's id or, for an upsert, \
         on exactly the columns in `upsert_key`",
    ),
    permanent_rule(
        RuleCondition::Code("42501"),
        Cause::Auth,
        "the user does not have permission to insert into the table, or to read the column that stores the \
         event's id; an upsert needs `SELECT`, `INSERT` and `UPDATE` on the table",
    ),
    permanent_rule(
        RuleCondition::Code("3D000"),
        Cause::Missing,
        "the database does not exist",
    ),
    permanent_rule(
        RuleCondition::Code("3F000"),
        Cause::Missing,
        "the schema does not exist",
    ),
    permanent_rule(
        RuleCondition::Code(POOLER_LOGIN),
        Cause::Auth,
        "the connection pooler rejected the login",
    ),
    permanent_rule(
        RuleCondition::Code(POOLER_DATABASE),
        Cause::Missing,
        "the connection pooler does not recognize the database name",
    ),
    throttle_rule(
        RuleCondition::Code(POOLER_FULL),
        "the connection pooler has reached its connection limit",
    ),
    rule_without_effect(
        RuleCondition::CodePrefix("08"),
        OutcomeClass::Transient(Cause::Network),
        "the database server or its connection pooler lost the connection",
    ),
    transient_rule(
        RuleCondition::CodePrefix("40"),
        "the insert conflicted with another transaction",
    ),
    throttle_rule(
        RuleCondition::CodePrefix("53"),
        "the server has run out of connections, memory or disk space",
    ),
    transient_rule(
        RuleCondition::CodePrefix("55"),
        "the database or table is not available at the moment",
    ),
    transient_rule(
        RuleCondition::CodePrefix("57"),
        "the server is starting or stopping, or a database administrator ended the session",
    ),
    transient_rule(
        RuleCondition::CodePrefix("58"),
        "the server had a system error, such as a failed write",
    ),
    permanent_rule(
        RuleCondition::CodePrefix("0A"),
        Cause::Rejected,
        "the server does not support Pushrail's `INSERT` statement for this table",
    ),
    permanent_rule(
        RuleCondition::CodePrefix("22"),
        Cause::Rejected,
        "a value is not valid for its column",
    ),
    permanent_rule(
        RuleCondition::CodePrefix("23"),
        Cause::Rejected,
        "a row violates a constraint of the table, or the table has no partition for the row",
    ),
    permanent_rule(
        RuleCondition::CodePrefix("28"),
        Cause::Auth,
        "the server rejected the user, the password, the client certificate or the client's address",
    ),
    permanent_rule(
        RuleCondition::CodePrefix("42"),
        Cause::Missing,
        "the server rejected the `INSERT` statement; check that the `table` and `columns` settings match the \
         table",
    ),
    permanent_rule(
        RuleCondition::CodePrefix("44"),
        Cause::Rejected,
        "a row violates the view's `WITH CHECK OPTION` clause",
    ),
    permanent_rule(
        RuleCondition::CodePrefix("54"),
        Cause::TooLarge,
        "a row exceeds one of the server's limits",
    ),
    permanent_rule(
        RuleCondition::CodePrefix(ROW),
        Cause::Rejected,
        "a row security policy rejected a row, or a trigger failed on the row",
    ),
    permanent_rule(
        RuleCondition::CodePrefix("P0"),
        Cause::Rejected,
        "a trigger rejected a row",
    ),
    rule_without_effect(
        RuleCondition::Done,
        OutcomeClass::Delivered,
        "the rows are stored",
    ),
];
