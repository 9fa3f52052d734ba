//! A page with one form. A rejected form is shown again with the submitted values, and each error next to its field.

use askama::Template;
use askama::filters::HtmlSafe;
use axum::http::StatusCode;
use pushrail_api::{Accepted, failure, random_id};
use tonic::Status;

use crate::page_layout::{PageReply, PageResult};
use crate::params::Params;
use crate::view::display;
use crate::view::type_picker::{self, TypePicker};

/// A form that is submitted to its own URL.
#[derive(Default, Template)]
#[template(path = "console/form.html")]
pub(crate) struct Form {
    pub(crate) title: String,
    submit: &'static str,
    pub(crate) hidden: Vec<(&'static str, String)>,
    pub(crate) sections: Vec<FormSection>,
    pub(crate) error: String,
    pub(crate) lead: String,
    /// A note about the submitted values.
    pub(crate) notice: &'static str,
    /// The URL of the "Cancel" link.
    pub(crate) back: String,
    /// The label of a button that tests the values without saving them. The button submits the form field `try`.
    pub(crate) test_label: &'static str,
    /// The result of testing the values with the `test_label` button.
    pub(crate) test_result: String,
    /// The label of a button that deletes the object, and a warning about the effects. The button submits the form
    /// field `remove`.
    pub(crate) removal: Option<(String, &'static str)>,
    pub(crate) setup: Option<SetupPanel>,
    /// The URL that starts a single sign-on, which the sign-in form offers instead of its fields.
    pub(crate) sign_on: String,
}

/// The steps that prepare a destination's receiver for the values in a form.
pub(crate) struct SetupPanel {
    /// The URL from which `setup.js` gets the steps for changed values.
    pub(crate) href: String,
    /// The rendered steps, whose text is already escaped.
    pub(crate) html: String,
}

/// A group of fields, which may be collapsed.
pub(crate) struct FormSection {
    pub(crate) title: &'static str,
    pub(crate) fields: Vec<Field>,
    pub(crate) is_collapsible: bool,
}

impl FormSection {
    pub(crate) fn has_field(&self, name: &str) -> bool {
        self.fields.iter().any(|field| field.name == name)
    }

    pub(crate) fn is_open(&self) -> bool {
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

    pub(crate) fn with_hidden_field(mut self, name: &'static str, value: &str) -> Self {
        self.hidden.push((name, value.to_owned()));
        self
    }

    pub(crate) fn with_section(mut self, title: &'static str, fields: Vec<Field>) -> Self {
        self.sections.push(FormSection {
            title,
            fields,
            is_collapsible: false,
        });
        self
    }

    /// Adds a section that is collapsed while its fields are empty.
    pub(crate) fn with_collapsed_section(mut self, title: &'static str, fields: Vec<Field>) -> Self {
        self.sections.push(FormSection {
            title,
            fields,
            is_collapsible: true,
        });
        self
    }

    /// Shows the form filled in with `values`. If the values were rejected, also shows the error in `rejection`.
    pub(crate) fn into_page(mut self, values: &Params, rejection: Option<Status>) -> PageResult {
        let status = self.fill_values_and_errors(values, rejection);
        Ok(PageReply::Page {
            html: self.to_string(),
            title: self.title,
            status,
        })
    }

    /// Fills the fields with their values and errors, and returns the page's HTTP status.
    pub(crate) fn fill_values_and_errors(
        &mut self,
        values: &Params,
        rejection: Option<Status>,
    ) -> StatusCode {
        let violations = rejection.as_ref().map(failure::violations).unwrap_or_default();
        self.sections.retain(|section| !section.fields.is_empty());
        let mut invalid = Vec::new();
        for field in self.sections.iter_mut().flat_map(|section| &mut section.fields) {
            field.value = if matches!(field.control, InputControl::Types(_)) {
                type_picker::selected_patterns(values, &field.name).join(",")
            } else {
                values.get(&field.name).to_owned()
            };
            let own = violations
                .iter()
                .find(|violation| field.matches_path(&violation.field));
            field.error = own
                .map(|violation| display::to_sentence(&violation.description))
                .unwrap_or_default();
            invalid.extend(own.map(|_| field.label.clone()));
        }
        // Check whether every invalid field is on the form. If so, each error is shown next to its field. The API's
        // overall error message is then omitted, because it may name a secret header.
        let fields = || self.sections.iter().flat_map(|section| &section.fields);
        let are_all_shown = violations
            .iter()
            .all(|violation| fields().any(|field| field.matches_path(&violation.field)));
        // If the change may have been applied, keep its request ID so that resubmitting the form is idempotent.
        let request_id = match rejection.as_ref().and_then(failure::accepted) {
            Some(Accepted::Unknown) => values.get_trimmed("request_id"),
            Some(Accepted::No) | None => random_id("console"),
        };
        self.hidden.push(("request_id", request_id));
        self.error = match &rejection {
            None => String::new(),
            Some(_) if !invalid.is_empty() && are_all_shown => {
                format!("Nothing was saved. Check these fields: {}.", invalid.join(", "))
            }
            Some(rejection) if rejection.code() == tonic::Code::Aborted => {
                "Nothing was saved because someone else made a change after you opened this form. \
                 Go back and open the form again."
                    .to_owned()
            }
            Some(rejection) => display::to_sentence(rejection.message()),
        };
        rejection.map_or(StatusCode::OK, |rejection| failure::http_status(rejection.code()))
    }
}

/// A form field: an input control with its label, hint and error message.
#[derive(Default, Template)]
#[template(path = "console/parts/field.html")]
pub(crate) struct Field {
    /// The field's name in the form. It equals the field's path in API errors, so that an error can be shown next to
    /// its field.
    pub(crate) name: String,
    pub(crate) label: String,
    control: InputControl,
    hint: String,
    placeholder: String,
    pub(crate) is_required: bool,
    value: String,
    error: String,
}

impl HtmlSafe for Field {}

/// How a value is entered.
#[derive(Default)]
pub(crate) enum InputControl {
    #[default]
    Text,
    /// A secret that browsers must not autofill. Otherwise a browser could insert the user's saved API key as a
    /// destination's credential.
    Secret,
    /// The API key, which browsers may remember.
    Key,
    Number,
    TextArea,
    Choice(Vec<String>),
    /// A checkbox, which submits a value only if it is ticked.
    Checkbox,
    /// Checkboxes for event types; see [`type_picker`].
    Types(TypePicker),
}

impl Field {
    pub(crate) fn new(name: &str, label: &str, control: InputControl) -> Self {
        Self {
            name: name.to_owned(),
            label: label.to_owned(),
            control,
            ..Self::default()
        }
    }

    /// Returns whether `path`, the field path in an API error, refers to this field or to one of its subfields.
    fn matches_path(&self, path: &str) -> bool {
        // A secret URL is stored in the credential, but entered as a setting.
        if path == "credential.full_url" {
            return self.name == "settings.url";
        }
        let rest = path.strip_prefix(&self.name);
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    }

    pub(crate) fn required(self) -> Self {
        Self {
            is_required: true,
            ..self
        }
    }

    /// Sets the help text of the field. Text between backticks is shown as code.
    pub(crate) fn with_hint(self, hint: &str) -> Self {
        Self {
            hint: hint.to_owned(),
            ..self
        }
    }

    /// Sets the placeholder, which shows the default that applies while the field is empty.
    pub(crate) fn with_placeholder(self, placeholder: &str) -> Self {
        Self {
            placeholder: placeholder.to_owned(),
            ..self
        }
    }
}
