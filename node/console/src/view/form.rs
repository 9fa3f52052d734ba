//! A page with one form. A rejected form is shown again with the submitted values, and each error next to its field.

use askama::Template;
use askama::filters::HtmlSafe;
use axum::http::StatusCode;
use pushrail_api::{Accepted, failure, random_id};
use tonic::Status;

use crate::frame::{Outcome, Reply};
use crate::params::Params;
use crate::view::table::Table;
use crate::view::words;

/// A form that is sent to its own address.
#[derive(Default, Template)]
#[template(path = "console/form.html")]
pub(crate) struct Form {
    title: String,
    submit: &'static str,
    hidden: Vec<(&'static str, String)>,
    sections: Vec<Section>,
    error: String,
    pub(crate) lead: String,
    /// A note about the submitted values.
    pub(crate) notice: &'static str,
    /// Where "Cancel" leads.
    pub(crate) back: String,
    /// The text of a button that sends the field `try`, and saves nothing.
    pub(crate) trial: &'static str,
    /// What came of it.
    pub(crate) tried: String,
    /// The text of a button that removes the object, and what follows from that. It sends the field `remove`.
    pub(crate) removal: Option<(String, &'static str)>,
    /// What the answers of a type of destination mean.
    pub(crate) rules: Option<Table>,
}

struct Section {
    title: &'static str,
    fields: Vec<Field>,
    folds: bool,
}

impl Section {
    fn is_open(&self) -> bool {
        self.fields
            .iter()
            .any(|field| !field.value.is_empty() || !field.error.is_empty())
    }
}

impl Form {
    pub(crate) fn new(title: impl Into<String>, submit: &'static str) -> Self {
        Self {
            title: title.into(),
            submit,
            ..Self::default()
        }
    }

    pub(crate) fn hidden(mut self, name: &'static str, value: &str) -> Self {
        self.hidden.push((name, value.to_owned()));
        self
    }

    pub(crate) fn section(mut self, title: &'static str, fields: Vec<Field>) -> Self {
        self.sections.push(Section {
            title,
            fields,
            folds: false,
        });
        self
    }

    /// Adds a section that is closed while its fields are empty.
    pub(crate) fn folded(mut self, title: &'static str, fields: Vec<Field>) -> Self {
        self.sections.push(Section {
            title,
            fields,
            folds: true,
        });
        self
    }

    /// Shows the form with these values, and why they were refused.
    pub(crate) fn page(mut self, values: &Params, refusal: Option<Status>) -> Outcome {
        let violations = refusal.as_ref().map(failure::violations).unwrap_or_default();
        self.sections.retain(|section| !section.fields.is_empty());
        let mut wrong = Vec::new();
        for field in self.sections.iter_mut().flat_map(|section| &mut section.fields) {
            field.value = values.get(&field.name).to_owned();
            let own = violations.iter().find(|one| field.covers(&one.field));
            field.error = own
                .map(|one| words::sentence(&one.description))
                .unwrap_or_default();
            wrong.extend(own.map(|_| field.label.clone()));
        }
        // The error's own message is shown only if a violation has no field: it may name a secret header.
        let fields = || self.sections.iter().flat_map(|section| &section.fields);
        let are_all_shown = violations
            .iter()
            .all(|one| fields().any(|field| field.covers(&one.field)));
        // A change that may have been made keeps its id, so that sending the form again is a harmless repeat.
        let request_id = match refusal.as_ref().and_then(failure::accepted) {
            Some(Accepted::Unknown) => values.text("request_id"),
            Some(Accepted::No) | None => random_id("console"),
        };
        self.hidden.push(("request_id", request_id));
        self.error = match &refusal {
            None => String::new(),
            Some(_) if !wrong.is_empty() && are_all_shown => {
                format!("Nothing is saved. Check: {}.", wrong.join(", "))
            }
            Some(refusal) if refusal.code() == tonic::Code::Aborted => {
                "Nothing is saved: somebody has changed this meanwhile. Go back, and open the form again."
                    .to_owned()
            }
            Some(refusal) => words::sentence(refusal.message()),
        };
        let status = refusal.map_or(StatusCode::OK, |refusal| failure::http_status(refusal.code()));
        Ok(Reply::Page {
            html: self.to_string(),
            title: self.title,
            status,
        })
    }
}

/// A control with its label, hint and error.
#[derive(Default, Template)]
#[template(path = "console/parts/field.html")]
pub(crate) struct Field {
    /// As the API names it in an error.
    name: String,
    pub(crate) label: String,
    control: Control,
    hint: String,
    placeholder: String,
    pub(crate) is_required: bool,
    value: String,
    error: String,
}

impl HtmlSafe for Field {}

/// How a value is entered.
#[derive(Default)]
pub(crate) enum Control {
    #[default]
    Line,
    /// Browsers do not fill it in, so that a saved API key never becomes a credential.
    Secret,
    /// The API key, which browsers may remember.
    Key,
    Number,
    Lines,
    Choice(Vec<String>),
}

impl Field {
    pub(crate) fn new(name: &str, label: &str, control: Control) -> Self {
        Self {
            name: name.to_owned(),
            label: label.to_owned(),
            control,
            ..Self::default()
        }
    }

    /// Returns whether a path in an error is this field or a part of it.
    fn covers(&self, path: &str) -> bool {
        let rest = path.strip_prefix(&self.name);
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    }

    pub(crate) fn required(self) -> Self {
        Self {
            is_required: true,
            ..self
        }
    }

    /// Explains the field. Text between backticks is shown as code.
    pub(crate) fn hint(self, hint: &str) -> Self {
        Self {
            hint: hint.to_owned(),
            ..self
        }
    }

    /// Shows what counts while the field is empty.
    pub(crate) fn placeholder(self, placeholder: &str) -> Self {
        Self {
            placeholder: placeholder.to_owned(),
            ..self
        }
    }
}
