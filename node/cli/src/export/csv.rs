//! Writes CSV according to RFC 4180, for use in spreadsheets.

/// Appends one CSV row with these cells to `into`.
pub(super) fn line<'a>(into: &mut String, cells: impl Iterator<Item = &'a str>) {
    for (place, text) in cells.enumerate() {
        if place > 0 {
            into.push(',');
        }
        cell(into, text);
    }
    into.push_str("\r\n");
}

fn cell(into: &mut String, text: &str) {
    // A spreadsheet treats a cell that starts with one of these characters as a formula, and runs it. The text comes
    // from customers and cannot be trusted, so prefix such a cell with an apostrophe.
    let guard = if text.starts_with(['=', '+', '-', '@', '\t', '\r']) {
        "'"
    } else {
        ""
    };
    if text.contains(['"', ',', '\r', '\n']) || text.trim() != text {
        into.push('"');
        into.push_str(guard);
        into.push_str(&text.replace('"', "\"\""));
        into.push('"');
    } else {
        into.push_str(guard);
        into.push_str(text);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commas_quotes_and_line_breaks_stay_in_their_cell_and_no_text_is_a_formula() {
        let mut text = String::new();

        line(
            &mut text,
            ["plain", "a,b", "say \"hi\"", "two\r\nlines", " x", ""].into_iter(),
        );
        line(
            &mut text,
            ["=1+1", "+49", "-5", "@me", "=A1,\"x\"", "a=b"].into_iter(),
        );

        assert_eq!(
            text,
            "plain,\"a,b\",\"say \"\"hi\"\"\",\"two\r\nlines\",\" x\",\r\n\
             '=1+1,'+49,'-5,'@me,\"'=A1,\"\"x\"\"\",a=b\r\n"
        );
    }
}
