//! Prints the API's resources, such as tenants and routes, as table rows, as JSON or in detail. The output code is
//! shared, so a command only has to make its API call.

use std::future::Future;

use prost_types::{Duration, Timestamp};
use pushrail_api::v1;
use pushrail_api::{ClientError, random_id};
use pushrail_model::token::ConsistencyToken;
use serde_json::{Map, Value, json};

use crate::connection_args::{Pages, RequestId};
use crate::error::CliError;
use crate::json as to_json;
use crate::search::Search;
use crate::session::{Output, Session, Trying as _};
use crate::table::{fitted, pairs};
use crate::times::Times;

/// An API object, such as a tenant or a route, that can be printed as a row of a list.
pub(crate) trait Resource {
    /// The JSON key for one resource of this type, such as `tenant`.
    const ONE: &'static str;
    /// The JSON key for a list of resources of this type, such as `tenants`.
    const MANY: &'static str;
    /// The column headings of a table of these resources.
    const HEADS: &'static [&'static str];
    /// The headings of the extra columns that `--wide` adds.
    const WIDE: &'static [&'static str] = &[];
    /// The columns that may be omitted on a narrow terminal, in the order in which they are dropped.
    const OPTIONAL: &'static [&'static str] = &[];

    /// Returns the resource's id, which `-o name` prints.
    fn id(&self) -> String;
    /// Returns the cells of the resource's table row.
    fn row(&self, times: &Times) -> Vec<String>;
    /// Returns the extra cells that `--wide` adds to the resource's row.
    fn wide(&self) -> Vec<String> {
        Vec::new()
    }
    /// Returns the resource as JSON.
    fn json(&self) -> Value;
}

/// A resource that also has a detailed view, which commands such as `get` print.
pub(crate) trait Detailed: Resource {
    /// Returns the resource's fields as names and values. Each pair is printed on its own line.
    fn details(&self, times: &Times) -> Vec<(&'static str, String)>;
}

/// Describes how recent the node's state was when the node served a read.
#[derive(Clone, Debug, Default)]
pub(crate) struct StateInfo {
    /// The consistency token of the state that was read.
    pub(crate) applied: String,
    /// An upper bound on the state's age.
    pub(crate) age: Option<Duration>,
}

impl StateInfo {
    /// Creates a `StateInfo` from the `applied` and `age` fields of a response.
    pub(crate) fn new(applied: &str, age: Option<Duration>) -> Self {
        Self {
            applied: applied.to_owned(),
            age,
        }
    }

    /// Adds the state's consistency token, log index and age to a JSON object.
    pub(crate) fn add(&self, object: &mut Map<String, Value>) {
        object.insert("applied".to_owned(), json!(self.applied));
        object.insert("applied_index".to_owned(), index(&self.applied));
        object.insert("age".to_owned(), to_json::length(self.age));
    }

    /// Returns a JSON object that contains `value` under the key `name`, plus the state's token, log index and age.
    pub(crate) fn beside(&self, name: &str, value: Value) -> Value {
        let mut object = Map::new();
        object.insert(name.to_owned(), value);
        self.add(&mut object);
        Value::Object(object)
    }
}

/// Returns the log index in a consistency token as JSON, or null if this version cannot parse the token.
pub(crate) fn index(token: &str) -> Value {
    let token = token.parse::<ConsistencyToken>();
    token.map_or(Value::Null, |token| json!(token.index.0))
}

/// A page of a list.
pub(crate) trait ListResponse {
    /// The listed resource.
    type Row: Resource;
    /// Returns the page's rows, the token of the next page, and a `StateInfo` that says how up to date the responding
    /// node was.
    fn open(self) -> (Vec<Self::Row>, String, StateInfo);
    /// If the page comes from a search that has not finished, returns the timestamp that the search has reached.
    fn searched_to(&self) -> Option<Timestamp> {
        None
    }
}

/// A response with one resource.
pub(crate) trait GetResponse {
    /// The resource.
    type One: Detailed;
    /// Returns the resource, and a `StateInfo` that says how up to date the responding node was.
    fn open(self) -> (Self::One, StateInfo);
}

/// The response to an API call that changes a resource. It contains the updated resource.
pub(crate) trait ChangeResponse {
    /// The changed resource.
    type One: Detailed;
    /// Returns the changed resource, and a consistency token for reads that must include the change.
    fn open(self) -> (Self::One, String);
}

macro_rules! pages {
    ($($answer:ident . $rows:ident: $row:ident $(, $searched_to:ident)?;)*) => {
        $(impl ListResponse for v1::$answer {
            type Row = v1::$row;
            fn open(self) -> (Vec<v1::$row>, String, StateInfo) {
                (self.$rows, self.next_page_token, StateInfo { applied: self.applied, age: self.age })
            }
            $(fn searched_to(&self) -> Option<Timestamp> {
                self.$searched_to
            })?
        })*
    };
}

macro_rules! found {
    ($($answer:ident . $one:ident: $thing:ident;)*) => {
        $(impl GetResponse for v1::$answer {
            type One = v1::$thing;
            fn open(self) -> (v1::$thing, StateInfo) {
                let reflected = StateInfo { applied: self.applied, age: self.age };
                (self.$one.unwrap_or_default(), reflected)
            }
        })*
    };
}

macro_rules! changed {
    ($($answer:ident . $one:ident: $thing:ident;)*) => {
        $(impl ChangeResponse for v1::$answer {
            type One = v1::$thing;
            fn open(self) -> (v1::$thing, String) {
                (self.$one.unwrap_or_default(), self.token)
            }
        })*
    };
}

pages! {
    ListTenantsResponse.tenants: Tenant;
    ListDestinationsResponse.destinations: Destination;
    ListRoutesResponse.routes: Route;
    ListEventTypesResponse.event_types: EventType;
    ListAttemptsResponse.attempts: Attempt, searched_to;
    ListDeadLettersResponse.dead_letters: DeadLetter;
    ListDeadLetterCausesResponse.causes: DeadLetterCause;
    ListDeliveriesResponse.deliveries: Delivery;
    ListEventsResponse.events: Event, searched_to;
    ListChangesResponse.changes: Change;
    ListApiKeysResponse.api_keys: ApiKey;
    ListDeniedResponse.denied: DeniedRequests;
}

found! {
    GetTenantResponse.tenant: Tenant;
    GetRouteResponse.route: Route;
    GetEventTypeResponse.event_type: EventType;
    GetDeadLetterJobResponse.job: DeadLetterJob;
    GetApiKeyResponse.api_key: ApiKey;
    GetPortalSettingsResponse.settings: PortalSettings;
    GetIssuerResponse.issuer: IssuerSettings;
}

changed! {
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
    SetIssuerResponse.issuer: IssuerSettings;
    RotateIssuerKeyResponse.issuer: IssuerSettings;
    DisableIssuerResponse.issuer: IssuerSettings;
}

impl Session {
    /// Fetches a list page by page, and prints it. `ask` requests one page, given the page size and the page token.
    pub(crate) async fn list<P, F>(
        &self,
        pages: &Pages,
        tried: impl Fn() -> String,
        ask: impl Fn(u32, String) -> F,
    ) -> Result<(), CliError>
    where
        P: ListResponse,
        F: Future<Output = Result<P, ClientError>>,
    {
        let mut search = Search::begin(self);
        let mut found = Vec::new();
        let mut answer = ask(pages.next_size(0), String::new()).await.trying(&tried)?;
        let (next, reflected) = loop {
            search.has_come(answer.searched_to());
            let (rows, next, reflected) = answer.open();
            found.extend(rows);
            if next.is_empty() || found.len() >= pages.wanted() {
                break (next, reflected);
            }
            let page = search.within_time(ask(pages.next_size(found.len()), next.clone()));
            answer = match page.await {
                Some(page) => page.trying(&tried)?,
                None => break (next, reflected),
            };
        };
        search.end();
        self.show_rows(&found, &reflected)?;
        if search.is_out_of_time() {
            return Err(search.out_of_time(tried(), found.len()));
        }
        self.reflects(&reflected);
        self.more(&next);
        Ok(())
    }

    fn show_rows<R: Resource>(&self, found: &[R], reflected: &StateInfo) -> Result<(), CliError> {
        let further = if self.wide { R::WIDE } else { &[] };
        let optional = if self.wide { &[] } else { R::OPTIONAL };
        let row = |one: &R| {
            let mut row = one.row(&self.times);
            if self.wide {
                row.extend(one.wide());
            }
            row
        };
        self.show(&Output {
            text: fitted(&[R::HEADS, further].concat(), optional, found.iter().map(row)),
            json: reflected.beside(R::MANY, Value::Array(found.iter().map(Resource::json).collect())),
            names: found.iter().map(Resource::id).collect(),
        })
    }

    /// Prints one resource.
    pub(crate) fn show_one<A: GetResponse>(&self, answer: A) -> Result<(), CliError> {
        let (one, reflected) = answer.open();
        self.show(&Output {
            text: pairs(&one.details(&self.times)),
            json: reflected.beside(A::One::ONE, one.json()),
            names: vec![one.id()],
        })?;
        self.reflects(&reflected);
        Ok(())
    }

    /// Makes an API call that changes a resource. The call carries a request ID, so the client can retry it safely.
    /// Errors include the ID, so that the user can retry safely too.
    pub(crate) async fn change<A, F>(
        &self,
        tried: impl FnOnce() -> String,
        given: &RequestId,
        ask: impl FnOnce(String) -> F,
    ) -> Result<A, CliError>
    where
        F: Future<Output = Result<A, ClientError>>,
    {
        let id = given.request_id.clone().unwrap_or_else(|| random_id("req"));
        self.set_pending_write("--request-id", &id);
        let answer = ask(id.clone()).await.trying(tried);
        answer.map_err(|error| error.repeating("--request-id", &id))
    }

    /// Prints the result of a change.
    pub(crate) fn show_change<A: ChangeResponse>(&self, answer: A) -> Result<(), CliError> {
        self.show_change_with(answer, &[])
    }

    /// Like [`Self::show_change`], but also prints the fields in `more`. Each field is a tuple of its name, its value
    /// for text output, and its value for JSON output.
    pub(crate) fn show_change_with<A: ChangeResponse>(
        &self,
        answer: A,
        more: &[(&'static str, String, Value)],
    ) -> Result<(), CliError> {
        let (one, token) = answer.open();
        let mut details = one.details(&self.times);
        let mut object = Map::new();
        object.insert(A::One::ONE.to_owned(), one.json());
        for (name, text, value) in more {
            details.push((name, text.clone()));
            object.insert((*name).to_owned(), value.clone());
        }
        object.insert("token_index".to_owned(), index(&token));
        object.insert("token".to_owned(), json!(token));
        self.show(&Output {
            text: pairs(&details),
            json: Value::Object(object),
            names: vec![one.id()],
        })
    }
}

#[cfg(test)]
mod tests {
    use pushrail_model::ids::LogIndex;

    use super::*;

    #[test]
    fn json_bears_the_plain_index_beside_the_token() {
        let token = ConsistencyToken {
            group: 0,
            term: 3,
            index: LogIndex(1234),
        };

        let answer = StateInfo::new(&token.to_string(), None).beside("tenant", json!({}));

        assert_eq!(
            answer,
            json!({ "tenant": {}, "applied": token.to_string(), "applied_index": 1234, "age": null })
        );
        assert_eq!(index("of a later version"), Value::Null);
    }
}
