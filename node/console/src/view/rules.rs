//! The table of response rules, which shows what happens after each kind of response.

use pushrail_api::v1::{KindRule, RuleClass};

use crate::view::marks::Shape;
use crate::view::table::{Cell, Row, Table};

/// Builds the table for the rules of a destination or of a destination type.
pub(crate) fn table(rules: &[KindRule]) -> Table {
    Table::new(
        &[
            ("Response", ""),
            ("Result", "tight"),
            ("Explanation", "soft below"),
        ],
        rules.iter().map(row),
    )
}

fn row(rule: &KindRule) -> Row {
    let result = match rule.class() {
        _ if rule.disables_destination => Shape::Dead.says("destination disabled"),
        RuleClass::Delivered => Shape::Delivered.says("delivered"),
        RuleClass::Transient => Shape::Retrying.says("retried"),
        RuleClass::Permanent | RuleClass::Unspecified => Shape::Dead.says("dead letter"),
    };
    Row::of([Cell::text(&rule.on), Cell::State(result), Cell::text(&rule.why)])
}
