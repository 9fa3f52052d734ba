//! Collects and prints what an import did with each object, and what it could not copy.

use std::cell::RefCell;

use serde::Serialize;
use serde_json::json;

use crate::format;
use crate::session::Output;
use crate::table::table;

/// The type of an imported object, by its name in Pushrail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Object {
    EventType,
    Tenant,
    Destination,
}

/// What the import did with an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Outcome {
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
pub(super) struct Entry {
    pub(super) object: Object,
    /// The object's ID in Pushrail. For a destination, it has the form `tenant/destination`.
    pub(super) id: String,
    pub(super) svix_id: String,
    pub(super) outcome: Outcome,
    /// Whether the object is a destination whose route is switched off.
    pub(super) switched_off: bool,
    pub(super) problems: Vec<String>,
}

/// The results of an import. Concurrent copies on one thread add to it.
#[derive(Debug, Default)]
pub(super) struct Report(RefCell<Vec<Entry>>);

impl Entry {
    /// Creates an entry without problems.
    pub(super) fn new(object: Object, id: &str, svix_id: &str, outcome: Outcome) -> Self {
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
    pub(super) fn skip(&mut self, why: String) {
        self.outcome = Outcome::Skipped;
        self.problems.push(why);
    }

    fn state(&self) -> &'static str {
        match self.outcome {
            Outcome::Skipped | Outcome::Deleted => "not imported",
            Outcome::Created | Outcome::Existing if self.switched_off => "switched off",
            Outcome::Created | Outcome::Existing => "imported",
        }
    }
}

impl Object {
    fn name(self) -> &'static str {
        match self {
            Self::EventType => "event type",
            Self::Tenant => "tenant",
            Self::Destination => "destination",
        }
    }
}

impl Report {
    /// Adds the result for one object.
    pub(super) fn add(&self, entry: Entry) {
        self.0.borrow_mut().push(entry);
    }

    /// Returns whether the report has no results.
    pub(super) fn is_empty(&self) -> bool {
        self.0.borrow().is_empty()
    }

    /// Returns the total number of problems.
    pub(super) fn problems(&self) -> usize {
        self.0.borrow().iter().map(|entry| entry.problems.len()).sum()
    }

    /// Formats the report. The text has a table of counts, followed by the objects that have problems.
    pub(super) fn output(&self, dry_run: bool) -> Output {
        let mut entries = self.0.borrow_mut();
        entries.sort_by(|a, b| (a.object, &a.id).cmp(&(b.object, &b.id)));

        let row = |object: Object| {
            let count = |outcome: Outcome| {
                let of_object = entries.iter().filter(|entry| entry.object == object);
                of_object
                    .filter(|entry| entry.outcome == outcome)
                    .count()
                    .to_string()
            };
            vec![
                format!("{}s", object.name()),
                count(Outcome::Created),
                count(Outcome::Existing),
                count(Outcome::Deleted),
                count(Outcome::Skipped),
            ]
        };
        let mut text = table(
            &["objects", "new", "existing", "deleted", "skipped"],
            [Object::EventType, Object::Tenant, Object::Destination].map(row),
        );
        for entry in entries.iter().filter(|entry| !entry.problems.is_empty()) {
            let id = format::one_line(&entry.id);
            text.push_str(&format!("\n{} {id} ({})\n", entry.object.name(), entry.state()));
            for problem in &entry.problems {
                text.push_str(&format!("  {}\n", format::one_line(problem)));
            }
        }
        if dry_run {
            text.push_str("\ndry run: nothing was saved\n");
        }
        let created = entries.iter().filter(|entry| entry.outcome == Outcome::Created);
        Output {
            text,
            json: json!({ "dry_run": dry_run, "results": entries.as_slice() }),
            names: created.map(|entry| entry.id.clone()).collect(),
        }
    }
}
