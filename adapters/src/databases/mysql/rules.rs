//! Classifies the errors of MySQL and MariaDB, by number and then by SQLSTATE class. The numbers follow `perror` of
//! MySQL 9.6 and MariaDB 10.11.

use mysql_async::ServerError;
use pushrail_model::outcome::Cause;

use crate::databases::NULL_REJECTED;
use crate::rules::{OutcomeClass, OutcomeRule, RuleCondition, rule_without_effect, throttle_rule};

pub(super) const DUPLICATE: &str = "1062";
pub(super) const PACKET_TOO_LARGE: &str = "1153";
pub(super) const UNKNOWN_LOGIN: &str = "1251";
/// The errors that leave a connection unusable, because the connection is closing or because its session or server is
/// read-only.
pub(super) const FATAL_ERRORS: [u16; 9] = [1047, 1053, 1153, 1290, 1792, 1836, 1927, 3032, 4031];

/// Returns the code by which the rules classify an error. This is the error's number, preceded by its SQLSTATE if there
/// is a rule for the SQLSTATE but none for the number.
pub(super) fn error_code(error: &ServerError) -> String {
    let number = match error.code {
        // If an oversized parameter was sent in several packets, the server returns only the generic error 1105.
        1105 if error.message.contains("max_allowed_packet") => PACKET_TOO_LARGE.to_owned(),
        // MariaDB reports a locked account as 4151, so convert it to MySQL's 3118. Check the message too, because 4151
        // has another meaning in MySQL.
        4151 if error.message.contains("locked") => "3118".to_owned(),
        number => number.to_string(),
    };
    let by_state = format!("SQLSTATE {}, number {number}", error.state);
    let matching_rule = RULES.iter().find(|rule| {
        matches!(rule.condition, RuleCondition::Code(code) if code == number)
            || matches!(rule.condition, RuleCondition::CodePrefix(class) if by_state.starts_with(class))
    });
    match matching_rule.map(|rule| rule.condition) {
        Some(RuleCondition::CodePrefix(_)) => by_state,
        _ => number,
    }
}

const fn transient_rule(code: &'static str, reason: &'static str) -> OutcomeRule {
    rule_without_effect(
        RuleCondition::Code(code),
        OutcomeClass::Transient(Cause::Server),
        reason,
    )
}

const fn auth_rule(code: &'static str, reason: &'static str) -> OutcomeRule {
    rule_without_effect(
        RuleCondition::Code(code),
        OutcomeClass::Permanent(Cause::Auth),
        reason,
    )
}

const fn not_found_rule(code: &'static str, reason: &'static str) -> OutcomeRule {
    rule_without_effect(
        RuleCondition::Code(code),
        OutcomeClass::Permanent(Cause::Missing),
        reason,
    )
}

const fn too_large_rule(code: &'static str, reason: &'static str) -> OutcomeRule {
    rule_without_effect(
        RuleCondition::Code(code),
        OutcomeClass::Permanent(Cause::TooLarge),
        reason,
    )
}

const fn rejected_rule(code: &'static str, reason: &'static str) -> OutcomeRule {
    rule_without_effect(
        RuleCondition::Code(code),
        OutcomeClass::Permanent(Cause::Rejected),
        reason,
    )
}

const fn sqlstate_class_rule(prefix: &'static str, cause: Cause, reason: &'static str) -> OutcomeRule {
    rule_without_effect(
        RuleCondition::CodePrefix(prefix),
        OutcomeClass::Permanent(cause),
        reason,
    )
}

const READ_ONLY: &str = "the server is read-only, probably during a failover";
const TOO_SLOW: &str = "the statement exceeded the server's time limit";
const LOGIN: &str = "the server rejected the user, the password or the client's address, or it requires a client certificate that is missing or does not match";
const EXPIRED: &str = "the user's password has expired";
const CHARACTERS: &str = "a value is not valid for its column; to store any Unicode text, the column needs `CHARACTER SET utf8mb4`";
const GENERATED: &str = "the `columns` setting names a generated column, which cannot be written";

/// The rules for MySQL's errors. There is no rule for SQLSTATE class 42 as a whole, because that class includes
/// transient errors such as 1203 and 1461.
pub(super) const RULES: &[OutcomeRule] = &[
    throttle_rule("1021", "the server's disk is full"),
    throttle_rule("1040", "the server has reached its connection limit"),
    throttle_rule("1114", "the table is full"),
    throttle_rule("1203", "the user has reached its connection limit"),
    throttle_rule("1226", "the user has reached a resource limit"),
    throttle_rule("1461", "the server has reached `max_prepared_stmt_count`"),
    transient_rule(
        "1047",
        "the server is a member of a database cluster and is not ready for queries",
    ),
    transient_rule("1053", "the server is stopping"),
    transient_rule(
        "1129",
        "the server has blocked Pushrail's IP address after too many failed connections",
    ),
    transient_rule(
        "1205",
        "the insert timed out because the table or a row is locked",
    ),
    transient_rule("1213", "the insert deadlocked with another transaction"),
    transient_rule("1290", READ_ONLY),
    transient_rule("1792", READ_ONLY),
    transient_rule("1836", READ_ONLY),
    transient_rule("1317", "the statement was interrupted"),
    transient_rule("1927", "the server closed the connection"),
    transient_rule("1969", TOO_SLOW),
    transient_rule("3024", TOO_SLOW),
    transient_rule("3032", "the server is in offline mode"),
    auth_rule("1044", "the user does not have permission to use the database"),
    auth_rule("1045", LOGIN),
    auth_rule("1130", LOGIN),
    auth_rule("1698", LOGIN),
    auth_rule(
        "1142",
        "the user lacks `INSERT`, `SELECT` or `UPDATE` on the table, or the table does not exist",
    ),
    auth_rule(
        "1143",
        "the user does not have permission to use a column that is listed in the `columns` setting",
    ),
    auth_rule(
        "1227",
        "the database user lacks a privilege that the server requires",
    ),
    auth_rule(
        UNKNOWN_LOGIN,
        "Pushrail does not support the user's authentication plugin",
    ),
    auth_rule(
        "1524",
        "the server has not loaded the user's authentication plugin",
    ),
    auth_rule("1820", EXPIRED),
    auth_rule("1862", EXPIRED),
    auth_rule("3118", "the user's account is locked"),
    auth_rule("3159", "the server requires TLS, and `ssl-mode` is `DISABLED`"),
    not_found_rule("1049", "the database does not exist"),
    not_found_rule("1146", "the table does not exist"),
    not_found_rule("1103", "the table's name is not valid"),
    not_found_rule("1059", "the name of the table or of a column is too long"),
    not_found_rule(
        "1054",
        "the table lacks a column that is listed in the `columns` setting",
    ),
    not_found_rule("1110", "`columns` names a column twice"),
    not_found_rule(
        "1364",
        "the table has a required column that is not listed in the `columns` setting",
    ),
    not_found_rule("1471", "the view does not allow inserts"),
    not_found_rule("1906", GENERATED),
    not_found_rule("3105", GENERATED),
    too_large_rule(
        PACKET_TOO_LARGE,
        "the statement is larger than the server's `max_allowed_packet`",
    ),
    too_large_rule("1118", "a row is larger than the table allows"),
    too_large_rule(
        "1197",
        "the statement is larger than the server's `max_binlog_cache_size`",
    ),
    too_large_rule("1406", "a value is too long for its column"),
    rejected_rule(
        DUPLICATE,
        "another event's row has the same value in a unique column",
    ),
    rejected_rule("1048", NULL_REJECTED),
    rejected_rule("1265", "a value would be truncated to fit its column"),
    rejected_rule("1300", CHARACTERS),
    rejected_rule("1366", CHARACTERS),
    rejected_rule("3854", CHARACTERS),
    rejected_rule("3988", CHARACTERS),
    rejected_rule("1369", "a row violates the view's `WITH CHECK OPTION` clause"),
    rejected_rule("1526", "the table has no partition for a row"),
    rejected_rule("3819", "a row violates a check constraint"),
    sqlstate_class_rule(
        "SQLSTATE 22",
        Cause::Rejected,
        "a value is not valid for its column",
    ),
    sqlstate_class_rule(
        "SQLSTATE 23",
        Cause::Rejected,
        "a row violates a constraint of the table",
    ),
    sqlstate_class_rule("SQLSTATE 28", Cause::Auth, LOGIN),
    sqlstate_class_rule("SQLSTATE 45", Cause::Rejected, "a trigger rejected a row"),
    rule_without_effect(
        RuleCondition::Done,
        OutcomeClass::Delivered,
        "the rows are stored",
    ),
];
