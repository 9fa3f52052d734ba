//! Writes Markdown tables to the terminal and to `report.md`, row by row, so that a run that fails leaves its results.

use std::fmt::Display;
use std::fs::File;
use std::io::Write as _;
use std::path::Path;

pub(crate) struct Report {
    file: File,
    widths: Vec<usize>,
}

impl Report {
    pub(crate) fn create(directory: &Path) -> Self {
        Self {
            file: File::create(directory.join("report.md")).unwrap(),
            widths: Vec::new(),
        }
    }

    pub(crate) fn start_table<'a>(&mut self, titles: impl IntoIterator<Item = &'a str>) {
        let titles: Vec<_> = titles.into_iter().collect();
        self.widths = titles.iter().map(|title| title.len().max(6)).collect();
        self.add_line("");
        self.add_row(titles);
        self.add_row(self.widths.clone().into_iter().map(|width| "-".repeat(width)));
    }

    pub(crate) fn add_row(&mut self, cells: impl IntoIterator<Item = impl Display>) {
        let cells = cells.into_iter().zip(&self.widths);
        let cells: Vec<_> = cells.map(|(cell, width)| format!("{cell:>width$}")).collect();
        self.add_line(&format!("| {} |", cells.join(" | ")));
    }

    pub(crate) fn add_line(&mut self, line: &str) {
        println!("{line}");
        writeln!(self.file, "{line}").unwrap();
    }
}

/// Formats a measurement, or a dash if there is none.
pub(crate) fn format_number(value: Option<f64>) -> String {
    match value {
        None => "-".to_owned(),
        Some(value) if value >= 100.0 || value.fract() == 0.0 => format!("{value:.0}"),
        Some(value) => format!("{value:.2}"),
    }
}
