//! The table of response rules, which shows what happens after each kind of response.

use pushrail_api::v1::{KindRule, RuleClass};

use crate::view::table::{Cell, Row, Table};
use crate::view::widgets::BadgeStyle;

/// Builds the table for the rules of a destination or of a destination type.
pub(crate) fn build_table(rules: &[KindRule]) -> Table {
    Table::new(
        &[
            ("Response", ""),
            ("Result", "tight"),
            ("Explanation", "soft below"),
        ],
        rules.iter().map(rule_row),
    )
}

fn rule_row(rule: &KindRule) -> Row {
    let result = match rule.class() {
        _ if rule.disables_destination => BadgeStyle::Dead.badge("destination disabled"),
        RuleClass::Delivered => BadgeStyle::Delivered.badge("delivered"),
        RuleClass::Transient => BadgeStyle::Retrying.badge("retried"),
        RuleClass::Permanent | RuleClass::Unspecified => BadgeStyle::Dead.badge("dead letter"),
    };
    Row::new([Cell::text(&rule.on), Cell::State(result), Cell::text(&rule.why)])
}
