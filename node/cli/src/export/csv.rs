//! Writes CSV according to RFC 4180, for use in spreadsheets.

/// Appends one CSV row with these cells to `out`.
pub(super) fn write_row<'a>(out: &mut String, cells: impl Iterator<Item = &'a str>) {
    for (index, text) in cells.enumerate() {
        if index > 0 {
            out.push(',');
        }
        write_cell(out, text);
    }
    out.push_str("\r\n");
}

fn write_cell(out: &mut String, text: &str) {
    // A spreadsheet treats a cell that starts with one of these characters as a formula, and runs it. The text comes
    // from customers and cannot be trusted, so prefix such a cell with an apostrophe.
    let guard = if text.starts_with(['=', '+', '-', '@', '\t', '\r']) {
        "'"
    } else {
        ""
    };
    if text.contains(['"', ',', '\r', '\n']) || text.trim() != text {
        out.push('"');
        out.push_str(guard);
        out.push_str(&text.replace('"', "\"\""));
        out.push('"');
    } else {
        out.push_str(guard);
        out.push_str(text);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_separators_and_formulas() {
        let mut text = String::new();

        write_row(
            &mut text,
            ["plain", "a,b", "say \"hi\"", "two\r\nlines", " x", ""].into_iter(),
        );
        write_row(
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
