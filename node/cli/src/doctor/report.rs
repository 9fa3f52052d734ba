//! The report of `pushrail doctor`: facts, and problems with their remedies.

use serde::Serialize;
use serde_json::{Map, Value, json};

use crate::format;
use crate::session::CommandOutput;
use crate::table::format_pairs;

const ERROR: &str = "error";
const WARNING: &str = "warning";

/// The facts and problems that `pushrail doctor` has found.
#[derive(Default)]
pub struct DoctorReport {
    facts: Vec<(&'static str, Value)>,
    findings: Vec<Diagnostic>,
}

#[derive(Serialize)]
struct Diagnostic {
    severity: &'static str,
    problem: String,
    remedy: String,
}

impl DoctorReport {
    /// Adds a named value, such as the leader's id, which is printed above the problems.
    pub fn add_fact(&mut self, name: &'static str, value: impl Serialize) {
        self.facts.push((name, json!(value)));
    }

    /// Adds a problem that puts data or availability at risk. Errors are listed before warnings.
    pub fn add_error(&mut self, problem: impl Into<String>, remedy: impl Into<String>) {
        let finding = Diagnostic {
            severity: ERROR,
            problem: problem.into(),
            remedy: remedy.into(),
        };
        self.findings.insert(self.error_count(), finding);
    }

    /// Adds a warning, which is for a problem that may be intentional or may resolve itself.
    pub fn add_warning(&mut self, problem: impl Into<String>, remedy: impl Into<String>) {
        self.findings.push(Diagnostic {
            severity: WARNING,
            problem: problem.into(),
            remedy: remedy.into(),
        });
    }

    /// Returns the problems without their remedies, errors first.
    pub(crate) fn problems(&self) -> impl Iterator<Item = &str> {
        self.findings.iter().map(|finding| finding.problem.as_str())
    }

    pub(super) fn error_count(&self) -> usize {
        self.findings
            .iter()
            .filter(|finding| finding.severity == ERROR)
            .count()
    }

    pub(super) fn to_output(&self) -> CommandOutput {
        let facts: Vec<_> = self
            .facts
            .iter()
            .map(|(name, value)| (*name, format_value(value)))
            .collect();
        let mut text = format_pairs(&facts);
        for Diagnostic {
            severity,
            problem,
            remedy,
        } in &self.findings
        {
            let problem = format::escape_to_one_line(problem);
            let remedy = format::escape_to_one_line(remedy);
            text.push_str(&format!("\n{severity}: {problem}\n  to do: {remedy}\n"));
        }
        if self.findings.is_empty() {
            text.push_str("\nno problems found\n");
        }
        let facts: Map<_, _> = self
            .facts
            .iter()
            .map(|(name, value)| ((*name).to_owned(), value.clone()))
            .collect();
        CommandOutput {
            text,
            json: json!({ "healthy": self.error_count() == 0, "facts": facts, "findings": self.findings }),
            names: self.problems().map(str::to_owned).collect(),
        }
    }
}

fn format_value(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Array(values) if !values.is_empty() => {
            values.iter().map(format_value).collect::<Vec<_>>().join(", ")
        }
        Value::Array(_) | Value::Null => "none".to_owned(),
        Value::Bool(_) | Value::Number(_) | Value::Object(_) => value.to_string(),
    }
}
