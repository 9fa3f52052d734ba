//! The name of the outbox table. Invariant: a parsed name is safe to insert into SQL between double quotes.

/// PostgreSQL truncates longer names.
const NAME_BYTES_MAX: usize = 63;

/// A table name with an optional schema.
#[derive(Clone, Debug)]
pub(super) struct TableName(String);

impl TableName {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let is_name = |name: &str| {
            (1..=NAME_BYTES_MAX).contains(&name.len())
                && name
                    .bytes()
                    .all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
        };
        if text.splitn(2, '.').all(is_name) {
            Ok(Self(text.to_owned()))
        } else {
            Err(format!(
                "expected TABLE or SCHEMA.TABLE, each with 1 to {NAME_BYTES_MAX} letters, digits and underscores"
            ))
        }
    }

    /// Replaces `{table}` in `template` with the quoted name.
    pub(super) fn render_sql(&self, template: &str) -> String {
        template.replace("{table}", &format!("\"{}\"", self.0.replace('.', "\".\"")))
    }

    /// The channel that the table's trigger notifies, which is the name without its schema.
    pub(super) fn notify_channel(&self) -> &str {
        self.0.rsplit('.').next().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use pushrail_fuzzer::Fuzzer;

    use super::*;

    #[test]
    fn accepts_only_plain_or_qualified_names() {
        let table = TableName::parse("app.Outbox").unwrap();

        assert_eq!(table.render_sql("FROM {table}"), r#"FROM "app"."Outbox""#);
        assert_eq!(table.notify_channel(), "Outbox");
        for invalid in ["", "a.", "a.b.c", "a\"b", "a'b", "a b", &"a".repeat(64)] {
            assert!(TableName::parse(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn fuzzed_name_never_escapes_quotes() {
        let fuzzer = Fuzzer::new(["pushrail_outbox", "app.Outbox"]).with_tokens(["\"", "'", "\\", "$$", "."]);
        fuzzer.run_text(|text| {
            let Ok(table) = TableName::parse(text) else {
                return;
            };
            let quoted = table.render_sql("{table}");
            let names: Vec<&str> = quoted.split('"').skip(1).step_by(2).collect();
            assert_eq!(names.join("."), text);
            assert!(names.len() <= 2 && !quoted.contains(['\'', '\\', '$', '\0']));
            assert!(
                names
                    .iter()
                    .all(|name| (1..=NAME_BYTES_MAX).contains(&name.len()))
            );
            assert_eq!(names.last(), Some(&table.notify_channel()));
        });
    }
}
