//! Prints tables with aligned columns that both people and `awk` can read.

use comfy_table::{ColumnConstraint, ContentArrangement, Table, Width};

use crate::format;

/// The minimum width of a wrapped column. If the terminal leaves less room than this, the column is not wrapped,
/// because one long line is easier to read than many very short ones.
const WRAPPED_WIDTH_MIN: u16 = 20;

/// Formats a table. If the terminal is too narrow, the `optional` columns are omitted in order until the table fits.
/// Output to a pipe has all columns.
pub(crate) fn fitted(
    heads: &[&str],
    optional: &[&str],
    rows: impl IntoIterator<Item = Vec<String>>,
) -> String {
    let (mut heads, mut rows) = (heads.to_vec(), Vec::from_iter(rows));
    if let Some(width) = Table::new().width() {
        leave_out(&mut heads, &mut rows, optional, width.into());
    }
    table(&heads, rows)
}

fn leave_out(heads: &mut Vec<&str>, rows: &mut [Vec<String>], optional: &[&str], width: usize) {
    for name in optional {
        let widest = |at: usize| {
            rows.iter()
                .map(|row| row[at].chars().count())
                .fold(heads[at].len(), usize::max)
        };
        if (0..heads.len()).map(|at| widest(at) + 2).sum::<usize>() - 2 <= width {
            return;
        }
        let Some(at) = heads.iter().position(|head| head == name) else {
            continue;
        };
        heads.remove(at);
        rows.iter_mut().for_each(|row| drop(row.remove(at)));
    }
}

/// Formats a table. On a terminal, the last column is wrapped to fit the width.
pub fn table(heads: &[&str], rows: impl IntoIterator<Item = Vec<String>>) -> String {
    let mut table = Table::new();
    table.load_style(comfy_table::presets::NOTHING);
    table.set_content_arrangement(ContentArrangement::Disabled);
    table.set_header(heads.iter().map(|head| head.to_uppercase()));
    for row in rows {
        table.add_row(row.iter().map(|cell| format::one_line(cell)));
    }
    let columns = heads.len();
    let others = table
        .column_max_content_widths()
        .into_iter()
        .rev()
        .skip(1)
        .fold(0_u16, |sum, width| sum.saturating_add(width).saturating_add(2));
    let room = table
        .width()
        .map(|width| width.saturating_sub(others))
        .filter(|room| *room >= WRAPPED_WIDTH_MIN);
    if let (Some(room), Some(last)) = (room, table.column_iter_mut().last()) {
        last.set_constraint(ColumnConstraint::UpperBoundary(Width::Fixed(room)));
    }
    for (at, column) in table.column_iter_mut().enumerate() {
        column.set_padding((0, if at + 1 == columns { 0 } else { 2 }));
    }
    let mut text: String = table
        .lines()
        .map(|line| format!("{}\n", line.trim_end()))
        .collect();
    if text.is_empty() {
        text.push('\n');
    }
    text
}

/// Formats names and values as two aligned columns, one pair per line.
pub fn pairs(pairs: &[(&str, String)]) -> String {
    let width = pairs.iter().map(|(name, _)| name.len()).max().unwrap_or_default();
    pairs
        .iter()
        .map(|(name, value)| {
            let line = format!("{name:width$}  {}", format::one_line(value));
            format!("{}\n", line.trim_end())
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_line_up_and_lines_end_where_their_text_does() {
        let text = table(
            &["tenant", "description"],
            [
                vec!["acme".to_owned(), "Acme Ltd".to_owned()],
                vec!["globex-corporation".to_owned(), String::new()],
            ],
        );

        assert_eq!(
            text,
            "TENANT              DESCRIPTION\nacme                Acme Ltd\nglobex-corporation\n"
        );
    }

    #[test]
    fn what_customers_wrote_commands_no_terminal_and_breaks_no_line() {
        let evil = "a\u{1b}[2Jb\nc\u{9b}d\u{202e}e";

        let text = table(
            &["tenant", "description"],
            [vec!["acme".to_owned(), evil.to_owned()]],
        );

        let shown = "a\\u{1b}[2Jb\\nc\\u{9b}d\\u{202e}e";
        assert_eq!(text, format!("TENANT  DESCRIPTION\nacme    {shown}\n"));
        assert_eq!(
            pairs(&[("description", evil.to_owned())]),
            format!("description  {shown}\n")
        );
    }
    #[test]
    fn optional_columns_go_one_by_one_until_the_table_fits() {
        let within = |width| {
            let mut heads = vec!["id", "kind", "state"];
            let mut rows = [["orders", "webhook", "ok"].map(str::to_owned).to_vec()];
            leave_out(&mut heads, &mut rows, &["kind", "state"], width);
            format!("{} / {}", heads.join(" "), rows[0].join(" "))
        };

        assert_eq!(within(22), "id kind state / orders webhook ok");
        assert_eq!(within(21), "id state / orders ok");
        assert_eq!(within(5), "id / orders");
    }
}
