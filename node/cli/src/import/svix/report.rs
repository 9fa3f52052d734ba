//! Collects and prints what an import did with each object, and what it could not copy.

use std::cell::RefCell;

use serde::Serialize;
use serde_json::json;

use crate::format;
use crate::session::CommandOutput;
use crate::table::format_table;

/// The type of an imported object, by its name in Pushrail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum ObjectKind {
    EventType,
    Tenant,
    Destination,
}

/// What the import did with an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum ObjectOutcome {
    Created,
    /// The object already exists, and was not changed.
    Existing,
    /// The object was deleted in Pushrail, and was not created again.
    Deleted,
    /// The object cannot be imported.
    Skipped,
}

/// The result for one object.
#[derive(Debug, Serialize)]
pub(super) struct ReportEntry {
    pub(super) object: ObjectKind,
    /// The object's ID in Pushrail. For a destination, it has the form `tenant/destination`.
    pub(super) id: String,
    pub(super) svix_id: String,
    pub(super) outcome: ObjectOutcome,
    /// Whether the object is a destination whose route is switched off.
    pub(super) switched_off: bool,
    pub(super) problems: Vec<String>,
}

/// The results of an import. Concurrent copies on one thread add to it.
#[derive(Debug, Default)]
pub(super) struct ImportReport(RefCell<Vec<ReportEntry>>);

impl ReportEntry {
    /// Creates an entry without problems.
    pub(super) fn new(object: ObjectKind, id: &str, svix_id: &str, outcome: ObjectOutcome) -> Self {
        Self {
            object,
            id: id.to_owned(),
            svix_id: svix_id.to_owned(),
            outcome,
            switched_off: false,
            problems: Vec::new(),
        }
    }

    /// Records why the object cannot be imported.
    pub(super) fn mark_skipped(&mut self, reason: String) {
        self.outcome = ObjectOutcome::Skipped;
        self.problems.push(reason);
    }

    fn state_label(&self) -> &'static str {
        match self.outcome {
            ObjectOutcome::Skipped | ObjectOutcome::Deleted => "not imported",
            ObjectOutcome::Created | ObjectOutcome::Existing if self.switched_off => "switched off",
            ObjectOutcome::Created | ObjectOutcome::Existing => "imported",
        }
    }
}

impl ObjectKind {
    fn name(self) -> &'static str {
        match self {
            Self::EventType => "event type",
            Self::Tenant => "tenant",
            Self::Destination => "destination",
        }
    }
}

impl ImportReport {
    /// Adds the result for one object.
    pub(super) fn add(&self, entry: ReportEntry) {
        self.0.borrow_mut().push(entry);
    }

    /// Returns whether the report has no results.
    pub(super) fn is_empty(&self) -> bool {
        self.0.borrow().is_empty()
    }

    /// Returns the total number of problems.
    pub(super) fn problem_count(&self) -> usize {
        self.0.borrow().iter().map(|entry| entry.problems.len()).sum()
    }

    /// Formats the report. The text has a table of counts, followed by the objects that have problems.
    pub(super) fn to_output(&self, dry_run: bool) -> CommandOutput {
        let mut entries = self.0.borrow_mut();
        entries.sort_by(|a, b| (a.object, &a.id).cmp(&(b.object, &b.id)));

        let row = |object: ObjectKind| {
            let count = |outcome: ObjectOutcome| {
                let matching = entries.iter().filter(|entry| entry.object == object);
                matching
                    .filter(|entry| entry.outcome == outcome)
                    .count()
                    .to_string()
            };
            vec![
                format!("{}s", object.name()),
                count(ObjectOutcome::Created),
                count(ObjectOutcome::Existing),
                count(ObjectOutcome::Deleted),
                count(ObjectOutcome::Skipped),
            ]
        };
        let mut text = format_table(
            &["objects", "new", "existing", "deleted", "skipped"],
            [ObjectKind::EventType, ObjectKind::Tenant, ObjectKind::Destination].map(row),
        );
        for entry in entries.iter().filter(|entry| !entry.problems.is_empty()) {
            let id = format::escape_to_one_line(&entry.id);
            text.push_str(&format!(
                "\n{} {id} ({})\n",
                entry.object.name(),
                entry.state_label()
            ));
            for problem in &entry.problems {
                text.push_str(&format!("  {}\n", format::escape_to_one_line(problem)));
            }
        }
        if dry_run {
            text.push_str("\ndry run: nothing was saved\n");
        }
        let created = entries
            .iter()
            .filter(|entry| entry.outcome == ObjectOutcome::Created);
        CommandOutput {
            text,
            json: json!({ "dry_run": dry_run, "results": entries.as_slice() }),
            names: created.map(|entry| entry.id.clone()).collect(),
        }
    }
}
