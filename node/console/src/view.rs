//! The parts that pages are made of. Pure.
//!
//! Invariant: only templates write HTML, and they escape every text. So only templates are marked `HtmlSafe`.

pub(super) mod chart;
pub(super) mod form;
pub(super) mod marks;
pub(super) mod table;
pub(super) mod words;
