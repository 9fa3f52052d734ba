//! Provides the comments of the `.proto` files, which become the descriptions in the OpenAPI document.

use std::collections::HashMap;
use std::sync::LazyLock;

/// The comments of the `.proto` files, keyed by each element's full name. They are parsed from a file in which
/// `build.rs` writes one line for each element: its name, a tab, and its comment.
static COMMENTS: LazyLock<HashMap<&str, &str>> = LazyLock::new(|| {
    let lines = include_str!(concat!(env!("OUT_DIR"), "/comments.txt")).lines();
    lines.filter_map(|line| line.split_once('\t')).collect()
});

/// Returns the comment of a message, field, method, enum or enum value, or an empty string if it has none.
pub(super) fn proto_comment(full_name: &str) -> &'static str {
    COMMENTS.get(full_name).copied().unwrap_or_default()
}

/// Splits a comment into its first sentence, without the full stop, and the rest.
pub(super) fn split_summary(comment: &str) -> (&str, &str) {
    let (first, rest) = comment.split_once(". ").unwrap_or((comment, ""));
    (first.trim_end_matches('.'), rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proto_comments_are_embedded() {
        assert_eq!(
            proto_comment("pushrail.v1.PublishBatchRequest.events"),
            "The events to publish: 1 to 500.",
            "of a field"
        );
        let publish = proto_comment("pushrail.v1.Publisher.Publish");
        let (first, rest) = split_summary(publish);
        assert_eq!(first, "Publishes one event");
        assert!(rest.starts_with("To publish it exactly once"), "{rest}");
        assert_eq!(proto_comment("pushrail.v1.Nothing"), "");
    }
}
