//! Prints tables with aligned columns that both people and `awk` can read.

use comfy_table::{ColumnConstraint, ContentArrangement, Table, Width};

use crate::format;

/// The minimum width of a wrapped column. If the terminal leaves less room than this, the column is not wrapped,
/// because one long line is easier to read than many very short ones.
const WRAPPED_WIDTH_MIN: u16 = 20;

/// Formats a table. If the terminal is too narrow, the `optional` columns are omitted in order until the table fits.
/// Output to a pipe has all columns.
pub(crate) fn format_to_fit(
    headers: &[&str],
    optional: &[&str],
    rows: impl IntoIterator<Item = Vec<String>>,
) -> String {
    let mut headers = headers.to_vec();
    let mut rows = Vec::from_iter(rows);
    if let Some(width) = Table::new().width() {
        drop_optional_columns(&mut headers, &mut rows, optional, width.into());
    }
    format_table(&headers, rows)
}

fn drop_optional_columns(headers: &mut Vec<&str>, rows: &mut [Vec<String>], optional: &[&str], width: usize) {
    for name in optional {
        let widest = |at: usize| {
            rows.iter()
                .map(|row| row[at].chars().count())
                .fold(headers[at].len(), usize::max)
        };
        if (0..headers.len()).map(|at| widest(at) + 2).sum::<usize>() - 2 <= width {
            return;
        }
        let Some(at) = headers.iter().position(|head| head == name) else {
            continue;
        };
        headers.remove(at);
        rows.iter_mut().for_each(|row| drop(row.remove(at)));
    }
}

/// Formats a table. On a terminal, the last column is wrapped to fit the width.
pub fn format_table(headers: &[&str], rows: impl IntoIterator<Item = Vec<String>>) -> String {
    let mut table = Table::new();
    table.load_style(comfy_table::presets::NOTHING);
    table.set_content_arrangement(ContentArrangement::Disabled);
    table.set_header(headers.iter().map(|head| head.to_uppercase()));
    for row in rows {
        table.add_row(row.iter().map(|cell| format::escape_to_one_line(cell)));
    }
    let columns = headers.len();
    let others = table
        .column_max_content_widths()
        .into_iter()
        .rev()
        .skip(1)
        .fold(0_u16, |sum, width| sum.saturating_add(width).saturating_add(2));
    let available = table
        .width()
        .map(|width| width.saturating_sub(others))
        .filter(|available| *available >= WRAPPED_WIDTH_MIN);
    if let (Some(available), Some(last)) = (available, table.column_iter_mut().last()) {
        last.set_constraint(ColumnConstraint::UpperBoundary(Width::Fixed(available)));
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
pub fn format_pairs(pairs: &[(&str, String)]) -> String {
    let width = pairs.iter().map(|(name, _)| name.len()).max().unwrap_or_default();
    pairs
        .iter()
        .map(|(name, value)| {
            let line = format!("{name:width$}  {}", format::escape_to_one_line(value));
            format!("{}\n", line.trim_end())
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn aligns_columns_without_trailing_space() {
        let text = format_table(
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
    fn escapes_control_characters_in_cells() {
        let evil = "a\u{1b}[2Jb\nc\u{9b}d\u{202e}e";

        let text = format_table(
            &["tenant", "description"],
            [vec!["acme".to_owned(), evil.to_owned()]],
        );

        let shown = "a\\u{1b}[2Jb\\nc\\u{9b}d\\u{202e}e";
        assert_eq!(text, format!("TENANT  DESCRIPTION\nacme    {shown}\n"));
        assert_eq!(
            format_pairs(&[("description", evil.to_owned())]),
            format!("description  {shown}\n")
        );
    }
    #[test]
    fn drops_optional_columns_until_table_fits() {
        let within = |width| {
            let mut headers = vec!["id", "kind", "state"];
            let mut rows = [["orders", "webhook", "ok"].map(str::to_owned).to_vec()];
            drop_optional_columns(&mut headers, &mut rows, &["kind", "state"], width);
            format!("{} / {}", headers.join(" "), rows[0].join(" "))
        };

        assert_eq!(within(22), "id kind state / orders webhook ok");
        assert_eq!(within(21), "id state / orders ok");
        assert_eq!(within(5), "id / orders");
    }
}
