//! Tables, the filters above them, and a page that consists of a single table.

use askama::Template;
use askama::filters::HtmlSafe;
use prost_types::Timestamp;

use crate::page_layout::{self, PageResult};
use crate::params::Params;
use crate::view::backlog::BacklogNotice;
use crate::view::chart::BarChart;
use crate::view::display;
use crate::view::widgets::{AttemptDots, HeadlineMetrics, StatusBadge, TimeElement};

/// A table, with a message for when it is empty.
#[derive(Default, Template)]
#[template(path = "console/parts/table.html")]
pub(crate) struct Table {
    /// The heading and CSS classes of each column. `num` aligns numbers, and `wide` hides the column on narrow screens.
    columns: &'static [(&'static str, &'static str)],
    pub(crate) rows: Vec<Row>,
    empty: &'static str,
    command: String,
    next: String,
}

impl HtmlSafe for Table {}

impl Table {
    pub(crate) fn new(
        columns: &'static [(&'static str, &'static str)],
        rows: impl IntoIterator<Item = Row>,
    ) -> Self {
        Self {
            columns,
            rows: rows.into_iter().collect(),
            ..Self::default()
        }
    }

    /// Sets the message that is shown if there are no rows.
    pub(crate) fn with_empty_message(self, empty: &'static str) -> Self {
        Self { empty, ..self }
    }

    /// Sets the command that is suggested if there are no rows.
    pub(crate) fn with_command_when_empty(self, command: String) -> Self {
        Self { command, ..self }
    }

    /// Adds a link to the next page, if there is one.
    pub(crate) fn with_next_page(self, params: &Params, token: &str) -> Self {
        Self {
            next: params.page_query(token),
            ..self
        }
    }
}

/// A table row. Clicking it follows its first link.
pub(crate) struct Row {
    /// Identifies the row, so that the live view can detect new rows.
    pub(crate) id: String,
    pub(crate) cells: Vec<Cell>,
}

impl Row {
    pub(crate) fn new(cells: impl Into<Vec<Cell>>) -> Self {
        Self {
            id: String::new(),
            cells: cells.into(),
        }
    }
}

/// The content of a cell.
pub(crate) enum Cell {
    Text(String),
    /// A link's text and URL.
    Link(String, String),
    /// A link's text and URL, and further lines that are shown below it.
    DetailedLink(String, String, Vec<String>),
    Time(TimeElement),
    State(StatusBadge),
    Track(AttemptDots),
    Bars(BarChart),
}

impl Cell {
    pub(crate) fn text(text: impl ToString) -> Self {
        Self::Text(text.to_string())
    }

    pub(crate) fn link(text: impl ToString, href: String) -> Self {
        Self::Link(text.to_string(), href)
    }

    /// Returns a link whose text is an event type, or its label if it is the type of a notice.
    pub(crate) fn event_link(event_type: &str, href: String) -> Self {
        Self::Link(display::event_type_label(event_type), href)
    }

    pub(crate) fn time(time: Option<Timestamp>) -> Self {
        Self::Time(TimeElement::new(time))
    }
}

/// A form whose fields become the URL's query parameters.
#[derive(Default, Template)]
#[template(path = "console/parts/filters.html")]
pub(crate) struct FilterForm {
    params: Params,
    /// The placeholder of the search field `q`. If it is empty, there is no search field.
    search: &'static str,
    selects: Vec<SelectFilter>,
}

impl HtmlSafe for FilterForm {}

struct SelectFilter {
    name: &'static str,
    label: &'static str,
    /// Each option's value, its label, and whether it is selected.
    options: Vec<(String, String, bool)>,
}

impl FilterForm {
    pub(crate) fn new(params: &Params, search: &'static str) -> Self {
        Self {
            params: params.clone(),
            search,
            selects: Vec::new(),
        }
    }

    /// Adds a drop-down list. Each of the `options` is a value and its label. If the URL selects a value that is not
    /// among the options, that value is added as an extra option.
    pub(crate) fn with_select<'a>(
        mut self,
        name: &'static str,
        label: &'static str,
        options: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> Self {
        let selected = self.params.get(name);
        let mut options: Vec<_> = options
            .into_iter()
            .map(|(value, text)| (value.to_owned(), text.to_owned(), value == selected))
            .collect();
        if !options.iter().any(|(.., is_chosen)| *is_chosen) {
            options.push((selected.to_owned(), selected.to_owned(), true));
        }
        self.selects.push(SelectFilter { name, label, options });
        self
    }

    pub(crate) fn with_destination_select(self, all: &[pushrail_api::v1::Destination]) -> Self {
        let names = all
            .iter()
            .map(|item| (item.destination.as_str(), item.destination.as_str()));
        self.with_select(
            "destination",
            "Destination",
            [("", "All destinations")].into_iter().chain(names),
        )
    }
}

/// A page with one list.
#[derive(Default, Template)]
#[template(path = "console/list.html")]
pub(crate) struct ListPage {
    pub(crate) title: &'static str,
    /// The label and URL of the page's main button.
    pub(crate) action: Option<(&'static str, String)>,
    pub(crate) warning: String,
    pub(crate) backlog: BacklogNotice,
    pub(crate) metrics: HeadlineMetrics,
    pub(crate) filters: Option<FilterForm>,
    pub(crate) table: Table,
    /// Whether the page refreshes automatically.
    pub(crate) refreshes: bool,
}

impl ListPage {
    pub(crate) fn show(&self) -> PageResult {
        page_layout::render_page(self.title, self)
    }
}
