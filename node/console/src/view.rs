//! The components from which pages are built. They do no I/O.
//!
//! Invariant: only templates write HTML, and they escape all strings. Therefore only templates are marked `HtmlSafe`.

pub(super) mod advice;
pub(super) mod backlog;
pub(super) mod chart;
pub(super) mod display;
pub(super) mod form;
pub(super) mod payload;
pub(super) mod rules;
pub(super) mod schema_fields;
pub(super) mod table;
pub(super) mod type_names;
pub(super) mod type_picker;
pub(super) mod widgets;
