//! Imports event types from a document. Only the types that differ from the catalogue are proposed. Each type gets its
//! own command, because together they can exceed the size limit of a log entry. If an import is interrupted, running it
//! again completes it.

use std::sync::Arc;

use futures::future::try_join_all;
use pushrail_api::random_id;
use pushrail_api::v1::{ImportEventTypesRequest, ImportEventTypesResponse, ImportOutcome, ImportedEventType};
use pushrail_machine::command::{Command, PutEventType};
use pushrail_machine::query::{self, event_types};
use pushrail_model::change::Actor;
use pushrail_model::format::FORMAT_V3;
use pushrail_model::limits::EVENT_TYPES_MAX;
use pushrail_model::token::ConsistencyToken;
use pushrail_raft::state::view::Freshness;
use tokio::time::{Instant, timeout_at};

use crate::operations::ApiOperations;
use crate::operations::error::ApiError;
use crate::operations::event_types::document;
use crate::operations::event_types::names::NameSource;
use crate::operations::settings::CALL_TIMEOUT;

/// The number of commands that are proposed at the same time. It is low, so that large schemas do not delay publishing.
const COMMANDS_IN_FLIGHT: usize = 8;
/// The error for an import that reached its deadline while it was waiting for other imports.
const BUSY: ApiError = ApiError::Busy {
    resource: "imports in progress (one at a time)",
};

impl ApiOperations {
    /// Registers or replaces the event types in a document.
    pub(crate) async fn import_event_types(
        &self,
        request: ImportEventTypesRequest,
        actor: Actor,
        deadline: Instant,
    ) -> Result<ImportEventTypesResponse, ApiError> {
        // A parsed document can take hundreds of megabytes, so a node runs one import at a time. The parser's thread
        // holds the permit, because it keeps running if the call is cancelled.
        let permit = timeout_at(deadline, Arc::clone(&self.inner.imports).acquire_owned()).await;
        let permit = permit.map_err(|_| BUSY)?.map_err(|_| ApiError::Stopping)?;
        let source = if request.names_from_schema {
            NameSource::Schema
        } else {
            NameSource::Key
        };
        let bytes = request.document;
        let parsing =
            tokio::task::spawn_blocking(move || (document::read_event_types(bytes.into(), source), permit));
        let (entries, _permit) = parsing.await.map_err(|_| ApiError::Stopping)?;
        let entries = entries.map_err(|reason| ApiError::invalid("document", reason))?;

        let read = self.query(Freshness::Linearizable, |view| {
            Ok((query::data_format(view)?, event_types::list_all(view)?))
        });
        let read = read.await?;
        let (current_format, catalogue) = read.value;
        if current_format < FORMAT_V3 {
            return Err(ApiError::FormatNeeded {
                needed: FORMAT_V3,
                current: current_format,
            });
        }
        let added = entries.valid.keys().filter(|name| !catalogue.contains_key(*name));
        if catalogue.len() + added.count() > EVENT_TYPES_MAX {
            return Err(ApiError::LimitReached {
                resource: "event types".to_owned(),
                limit: u64::try_from(EVENT_TYPES_MAX).unwrap_or(u64::MAX),
            });
        }

        let mut results = Vec::new();
        let mut commands = Vec::new();
        let request_id = random_id("req");
        for (name, definition) in entries.valid {
            let command = PutEventType {
                name,
                description: Some(definition.description),
                schema: Some(definition.schema),
                example: Some(definition.example),
                deprecated: Some(definition.deprecated),
                version: None,
                request_id: request_id.clone(),
                actor: Some(actor.clone()),
            };
            let outcome = match catalogue.get(&command.name) {
                None => ImportOutcome::Created,
                Some(registered) if command.apply_to(registered) == *registered => ImportOutcome::Unchanged,
                Some(_) => ImportOutcome::Updated,
            };
            results.push(import_result(command.name.to_string(), outcome, String::new()));
            if outcome != ImportOutcome::Unchanged && !request.dry_run {
                commands.push(Command::PutEventType(command));
            }
        }
        let skipped = entries.skipped.into_iter();
        results.extend(skipped.map(|(name, reason)| import_result(name, ImportOutcome::Skipped, reason)));
        for result in &mut results {
            let note = entries.notes.get(&result.event_type);
            let warning = note.and_then(|note| note.to_warning(|name| catalogue.contains_key(name)));
            result.warning = warning.unwrap_or_default();
        }
        results.sort_by(|left, right| left.event_type.cmp(&right.event_type));
        let token = self.propose_imports(commands, read.token, deadline).await?;
        Ok(ImportEventTypesResponse {
            results,
            token: token.to_string(),
        })
    }

    /// Proposes the commands in groups. Returns a consistency token that covers all of the commands as well as `token`.
    async fn propose_imports(
        &self,
        commands: Vec<Command>,
        mut token: ConsistencyToken,
        deadline: Instant,
    ) -> Result<ConsistencyToken, ApiError> {
        let total = commands.len();
        let mut commands = commands.into_iter();
        while commands.len() > 0 {
            let saved = total - commands.len();
            let deadline = deadline.min(Instant::now() + CALL_TIMEOUT);
            let mut group = Vec::new();
            for command in commands.by_ref().take(COMMANDS_IN_FLIGHT) {
                group.push(self.propose_catalogue_change(command, deadline));
            }
            let tokens = try_join_all(group).await.map_err(|error| {
                if let ApiError::NotAccepted { reason } | ApiError::Unknown { reason } = &error {
                    // Other commands of this import may have been applied, so report the result as unknown instead of
                    // rejected.
                    let reason = format!(
                        "{reason}; at least {saved} of {total} changes were saved, so import again to save the \
                             rest"
                    );
                    return ApiError::Unknown { reason };
                }
                error
            })?;
            token = tokens
                .into_iter()
                .max_by_key(|token| token.index)
                .unwrap_or(token);
        }
        Ok(token)
    }
}

fn import_result(event_type: String, outcome: ImportOutcome, reason: String) -> ImportedEventType {
    ImportedEventType {
        event_type,
        outcome: outcome.into(),
        why: reason,
        warning: String::new(),
    }
}
