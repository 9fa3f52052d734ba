//! Prints the API's resources, such as tenants and routes, as table rows, as JSON or in detail. The output code is
//! shared, so a command only has to make its API call.

use std::future::Future;

use prost_types::{Duration, Timestamp};
use pushrail_api::v1;
use pushrail_api::{ClientError, random_id};
use pushrail_model::token::ConsistencyToken;
use serde_json::{Map, Value, json};

use crate::connection_args::{PagingFlags, RequestIdFlag};
use crate::error::CliError;
use crate::json as to_json;
use crate::search::SearchProgress;
use crate::session::{CommandOutput, ErrorContext as _, Session};
use crate::table::{format_pairs, format_to_fit};
use crate::times::TimeFormatter;

/// An API object, such as a tenant or a route, that can be printed as a row of a list.
pub(crate) trait Resource {
    /// The JSON key for one resource of this type, such as `tenant`.
    const SINGULAR: &'static str;
    /// The JSON key for a list of resources of this type, such as `tenants`.
    const PLURAL: &'static str;
    /// The column headings of a table of these resources.
    const HEADERS: &'static [&'static str];
    /// The headings of the extra columns that `--wide` adds.
    const WIDE_HEADERS: &'static [&'static str] = &[];
    /// The columns that may be omitted on a narrow terminal, in the order in which they are dropped.
    const OPTIONAL_COLUMNS: &'static [&'static str] = &[];

    /// Returns the resource's id, which `-o name` prints.
    fn id(&self) -> String;
    /// Returns the cells of the resource's table row.
    fn table_row(&self, times: &TimeFormatter) -> Vec<String>;
    /// Returns the extra cells that `--wide` adds to the resource's row.
    fn wide_cells(&self) -> Vec<String> {
        Vec::new()
    }
    /// Returns the resource as JSON.
    fn to_json(&self) -> Value;
}

/// A resource that also has a detailed view, which commands such as `get` print.
pub(crate) trait DetailedResource: Resource {
    /// Returns the resource's fields as names and values. Each pair is printed on its own line.
    fn details(&self, times: &TimeFormatter) -> Vec<(&'static str, String)>;
}

/// Describes how recent the node's state was when the node served a read.
#[derive(Clone, Debug, Default)]
pub(crate) struct StateFreshness {
    /// The consistency token of the state that was read.
    pub(crate) applied: String,
    /// An upper bound on the state's age.
    pub(crate) age: Option<Duration>,
}

impl StateFreshness {
    /// Creates a `StateFreshness` from the `applied` and `age` fields of a response.
    pub(crate) fn new(applied: &str, age: Option<Duration>) -> Self {
        Self {
            applied: applied.to_owned(),
            age,
        }
    }

    /// Adds the state's consistency token, log index and age to a JSON object.
    pub(crate) fn add_to_json(&self, object: &mut Map<String, Value>) {
        object.insert("applied".to_owned(), json!(self.applied));
        object.insert("applied_index".to_owned(), token_log_index(&self.applied));
        object.insert("age".to_owned(), to_json::from_duration(self.age));
    }

    /// Returns a JSON object that contains `value` under the key `name`, plus the state's token, log index and age.
    pub(crate) fn wrap_in_json_object(&self, name: &str, value: Value) -> Value {
        let mut object = Map::new();
        object.insert(name.to_owned(), value);
        self.add_to_json(&mut object);
        Value::Object(object)
    }
}

/// Returns the log index in a consistency token as JSON, or null if this version cannot parse the token.
pub(crate) fn token_log_index(token: &str) -> Value {
    let token = token.parse::<ConsistencyToken>();
    token.map_or(Value::Null, |token| json!(token.index.0))
}

/// A page of a list.
pub(crate) trait ListResponse {
    /// The listed resource.
    type Row: Resource;
    /// Returns the page's rows, the token of the next page, and a `StateFreshness` that says how up to date the responding
    /// node was.
    fn into_parts(self) -> (Vec<Self::Row>, String, StateFreshness);
    /// If the page comes from a search that has not finished, returns the timestamp that the search has reached.
    fn searched_to(&self) -> Option<Timestamp> {
        None
    }
}

/// A response with one resource.
pub(crate) trait GetResponse {
    /// The resource.
    type Item: DetailedResource;
    /// Returns the resource, and a `StateFreshness` that says how up to date the responding node was.
    fn into_parts(self) -> (Self::Item, StateFreshness);
}

/// The response to an API call that changes a resource. It contains the updated resource.
pub(crate) trait ChangeResponse {
    /// The changed resource.
    type Item: DetailedResource;
    /// Returns the changed resource, and a consistency token for reads that must include the change.
    fn into_parts(self) -> (Self::Item, String);
}

macro_rules! impl_list_response {
    ($($answer:ident . $rows:ident: $row:ident $(, $searched_to:ident)?;)*) => {
        $(impl ListResponse for v1::$answer {
            type Row = v1::$row;
            fn into_parts(self) -> (Vec<v1::$row>, String, StateFreshness) {
                (self.$rows, self.next_page_token, StateFreshness { applied: self.applied, age: self.age })
            }
            $(fn searched_to(&self) -> Option<Timestamp> {
                self.$searched_to
            })?
        })*
    };
}

macro_rules! impl_get_response {
    ($($answer:ident . $one:ident: $thing:ident;)*) => {
        $(impl GetResponse for v1::$answer {
            type Item = v1::$thing;
            fn into_parts(self) -> (v1::$thing, StateFreshness) {
                let reflected = StateFreshness { applied: self.applied, age: self.age };
                (self.$one.unwrap_or_default(), reflected)
            }
        })*
    };
}

macro_rules! impl_change_response {
    ($($answer:ident . $one:ident: $thing:ident;)*) => {
        $(impl ChangeResponse for v1::$answer {
            type Item = v1::$thing;
            fn into_parts(self) -> (v1::$thing, String) {
                (self.$one.unwrap_or_default(), self.token)
            }
        })*
    };
}

impl_list_response! {
    ListTenantsResponse.tenants: Tenant;
    ListDestinationsResponse.destinations: Destination;
    ListRoutesResponse.routes: Route;
    ListEventTypesResponse.event_types: EventType;
    ListAttemptsResponse.attempts: Attempt, searched_to;
    ListDeadLettersResponse.dead_letters: DeadLetter;
    ListDeadLetterCausesResponse.causes: DeadLetterCause;
    ListDeliveriesResponse.deliveries: Delivery;
    ListEventsResponse.events: Event, searched_to;
    ListEmailsResponse.emails: Email;
    ListChangesResponse.changes: Change;
    ListApiKeysResponse.api_keys: ApiKey;
    ListDeniedResponse.denied: DeniedRequests;
}

impl_get_response! {
    GetTenantResponse.tenant: Tenant;
    GetRouteResponse.route: Route;
    GetEventTypeResponse.event_type: EventType;
    GetDeadLetterJobResponse.job: DeadLetterJob;
    GetApiKeyResponse.api_key: ApiKey;
    GetPortalSettingsResponse.settings: PortalSettings;
    GetContactsResponse.contacts: Contacts;
    GetIssuerResponse.issuer: IssuerSettings;
}

impl_change_response! {
    CreateTenantResponse.tenant: Tenant;
    CreateDestinationResponse.destination: Destination;
    PauseDestinationResponse.destination: Destination;
    CreateEventTypeResponse.event_type: EventType;
    UpdateEventTypeResponse.event_type: EventType;
    ResumeDestinationResponse.destination: Destination;
    CreateRouteResponse.route: Route;
    StartDeadLetterJobResponse.job: DeadLetterJob;
    CancelDeadLetterJobResponse.job: DeadLetterJob;
    PauseDeadLetterJobResponse.job: DeadLetterJob;
    ResumeDeadLetterJobResponse.job: DeadLetterJob;
    UpdateTenantResponse.tenant: Tenant;
    UpdateDestinationResponse.destination: Destination;
    RotateCredentialResponse.destination: Destination;
    UpdateRouteResponse.route: Route;
    CreateApiKeyResponse.api_key: ApiKey;
    UpdatePortalSettingsResponse.settings: PortalSettings;
    SetContactsResponse.contacts: Contacts;
    SetIssuerResponse.issuer: IssuerSettings;
    RotateIssuerKeyResponse.issuer: IssuerSettings;
    DisableIssuerResponse.issuer: IssuerSettings;
}

impl Session {
    /// Fetches a list page by page, and prints it. `send` requests one page, given the page size and the page token.
    pub(crate) async fn list_and_print<P, F>(
        &self,
        pages: &PagingFlags,
        action: impl Fn() -> String,
        send: impl Fn(u32, String) -> F,
    ) -> Result<(), CliError>
    where
        P: ListResponse,
        F: Future<Output = Result<P, ClientError>>,
    {
        let mut search = SearchProgress::start(self);
        let mut found = Vec::new();
        let mut response = send(pages.next_page_size(0), String::new())
            .await
            .with_action(&action)?;
        let (next, state_info) = loop {
            search.record_position(response.searched_to());
            let (rows, next, state_info) = response.into_parts();
            found.extend(rows);
            if next.is_empty() || found.len() >= pages.max_rows() {
                break (next, state_info);
            }
            let page = search.await_page(send(pages.next_page_size(found.len()), next.clone()));
            response = match page.await {
                Some(page) => page.with_action(&action)?,
                None => break (next, state_info),
            };
        };
        search.clear_progress_line();
        self.show_rows(&found, &state_info)?;
        if search.is_timed_out() {
            return Err(search.timeout_error(action(), found.len()));
        }
        self.print_state_freshness(&state_info);
        self.note_more_rows(&next);
        Ok(())
    }

    fn show_rows<R: Resource>(&self, found: &[R], state_info: &StateFreshness) -> Result<(), CliError> {
        let extra = if self.wide { R::WIDE_HEADERS } else { &[] };
        let optional = if self.wide { &[] } else { R::OPTIONAL_COLUMNS };
        let row = |item: &R| {
            let mut row = item.table_row(&self.times);
            if self.wide {
                row.extend(item.wide_cells());
            }
            row
        };
        self.print_output(&CommandOutput {
            text: format_to_fit(&[R::HEADERS, extra].concat(), optional, found.iter().map(row)),
            json: state_info.wrap_in_json_object(
                R::PLURAL,
                Value::Array(found.iter().map(Resource::to_json).collect()),
            ),
            names: found.iter().map(Resource::id).collect(),
        })
    }

    /// Prints one resource.
    pub(crate) fn show_resource<A: GetResponse>(&self, response: A) -> Result<(), CliError> {
        let (item, state_info) = response.into_parts();
        self.print_output(&CommandOutput {
            text: format_pairs(&item.details(&self.times)),
            json: state_info.wrap_in_json_object(A::Item::SINGULAR, item.to_json()),
            names: vec![item.id()],
        })?;
        self.print_state_freshness(&state_info);
        Ok(())
    }

    /// Makes an API call that changes a resource. The call carries a request ID, so the client can retry it safely.
    /// Errors include the ID, so that the user can retry safely too.
    pub(crate) async fn send_write_request<A, F>(
        &self,
        action: impl FnOnce() -> String,
        id_flag: &RequestIdFlag,
        send: impl FnOnce(String) -> F,
    ) -> Result<A, CliError>
    where
        F: Future<Output = Result<A, ClientError>>,
    {
        let id = id_flag.request_id.clone().unwrap_or_else(|| random_id("req"));
        self.set_pending_write("--request-id", &id);
        let response = send(id.clone()).await.with_action(action);
        response.map_err(|error| error.with_retry_hint("--request-id", &id))
    }

    /// Prints the result of a change.
    pub(crate) fn show_write_result<A: ChangeResponse>(&self, response: A) -> Result<(), CliError> {
        self.show_write_result_with_fields(response, &[])
    }

    /// Like [`Self::show_write_result`], but also prints the fields in `more`. Each field is a tuple of its name, its value
    /// for text output, and its value for JSON output.
    pub(crate) fn show_write_result_with_fields<A: ChangeResponse>(
        &self,
        response: A,
        more: &[(&'static str, String, Value)],
    ) -> Result<(), CliError> {
        let (item, token) = response.into_parts();
        let mut details = item.details(&self.times);
        let mut object = Map::new();
        object.insert(A::Item::SINGULAR.to_owned(), item.to_json());
        for (name, text, value) in more {
            details.push((name, text.clone()));
            object.insert((*name).to_owned(), value.clone());
        }
        object.insert("token_index".to_owned(), token_log_index(&token));
        object.insert("token".to_owned(), json!(token));
        self.print_output(&CommandOutput {
            text: format_pairs(&details),
            json: Value::Object(object),
            names: vec![item.id()],
        })
    }
}

#[cfg(test)]
mod tests {
    use pushrail_model::ids::LogIndex;

    use super::*;

    #[test]
    fn json_has_log_index_and_token() {
        let token = ConsistencyToken {
            group: 0,
            term: 3,
            index: LogIndex(1234),
        };

        let response = StateFreshness::new(&token.to_string(), None).wrap_in_json_object("tenant", json!({}));

        assert_eq!(
            response,
            json!({ "tenant": {}, "applied": token.to_string(), "applied_index": 1234, "age": null })
        );
        assert_eq!(token_log_index("of a later version"), Value::Null);
    }
}
