//! The relay's database session: its settings, and the advisory lock that selects the active relay.
//!
//! Invariant: nothing outlives a transaction unless the relay itself started the server's session. A pooler's mode
//! cannot be detected, so any pooler is assumed to give the session to another client after each transaction.

use std::time::Duration;

use tokio::time::error::Elapsed;
use tokio::time::{sleep, timeout};
use tokio_postgres::Row;
use tokio_postgres::types::{ToSql, Type};

use crate::relay::database::{Connection, DatabaseConfig};
use crate::relay::table::TableName;

/// The time limit for connecting and for a statement. It is longer than the server's `statement_timeout`, so it is
/// reached only if the server does not respond.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(35);
/// How often, and how far apart, a standby behind a pooler must find the lock free before it takes over. A single check
/// could fall between two transactions of the active relay.
const TAKEOVER_CHECKS: u32 = 5;
const TAKEOVER_CHECK_INTERVAL: Duration = Duration::from_millis(30);

/// Whether the server received the relay's own startup message. A pooler sends its own, and applies each client's
/// parameters with `SET`, which the server reports as another source.
const IS_DIRECT: &str = "SELECT count(*) = 2 FROM pg_settings WHERE source = 'client' \
    AND (name = 'client_encoding' OR name = 'application_name' AND setting = $1)";
/// The relay's settings, except those that the server's version lacks.
///
/// The timeouts make the server release the lock of a relay that is frozen or cut off. The planner must use the
/// indexes, because the statistics of a table that is usually empty are wrong whenever it has a backlog. With
/// `row_security` off, a statement fails if a policy applies. Otherwise, it would silently skip rows.
const SETTINGS: &str = "(VALUES ('statement_timeout', '30s'), ('idle_session_timeout', '30s'), \
    ('idle_in_transaction_session_timeout', '30s'), ('tcp_user_timeout', '30s'), ('tcp_keepalives_idle', '10s'), \
    ('tcp_keepalives_interval', '5s'), ('enable_seqscan', 'off'), ('enable_bitmapscan', 'off'), ('jit', 'off'), \
    ('work_mem', '64MB'), ('row_security', 'off'), ('default_transaction_isolation', 'read committed'), \
    ('application_name', coalesce(nullif(current_setting('application_name'), ''), 'pushrail relay'))) \
    AS settings (name, wanted) WHERE current_setting(name, true) IS NOT NULL";
/// The key of the table's lock, which all versions of the relay share. The first number is `push` in ASCII, which
/// separates it from an application's locks.
const LOCK_KEY: &str = "1886745448, '{table}'::regclass::oid::int";

/// The parameters of a statement.
type Parameters<'a> = [(&'a (dyn ToSql + Sync), Type)];

/// A database operation failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum DatabaseError {
    #[error(transparent)]
    Failed(#[from] tokio_postgres::Error),
    #[error("the database did not respond in time")]
    Timeout(#[from] Elapsed),
}

/// A connection for one table. The relay's settings apply to the statements between `begin` and `commit`.
pub(super) struct DatabaseSession<'a> {
    connection: Connection,
    table: &'a TableName,
    is_pooled: bool,
    /// Whether the last attempt to take the lock succeeded.
    is_active: bool,
}

impl<'a> DatabaseSession<'a> {
    pub(super) async fn open(database: &DatabaseConfig, table: &'a TableName) -> Result<Self, DatabaseError> {
        let mut session = Self {
            connection: timeout(RESPONSE_TIMEOUT, database.connect()).await??,
            table,
            is_pooled: true,
            is_active: false,
        };
        let name = database.application_name();
        if session.query_flag(IS_DIRECT, &[(&name, Type::TEXT)]).await? {
            session.is_pooled = false;
            let settings = format!("SELECT set_config(name, wanted, false) FROM {SETTINGS}");
            session.execute(&settings).await?;
        }
        Ok(session)
    }

    /// Whether the connection goes through a pooler, in which case it receives no notifications.
    pub(super) fn is_pooled(&self) -> bool {
        self.is_pooled
    }

    /// Like [`Self::begin`], but also tries to take or keep the lock. Returns whether this relay is the active one.
    pub(super) async fn begin_with_lock(&mut self) -> Result<bool, DatabaseError> {
        if self.is_pooled {
            let may_lock = self.is_active || self.is_lock_abandoned().await?;
            self.begin().await?;
            let lock = format!("SELECT pg_try_advisory_xact_lock({LOCK_KEY})");
            self.is_active = may_lock && self.query_flag(&lock, &[]).await?;
        } else if !self.is_active {
            let lock = format!("SELECT pg_try_advisory_lock({LOCK_KEY})");
            self.is_active = self.query_flag(&lock, &[]).await?;
            if self.is_active {
                let listen = format!("LISTEN \"{}\"", self.table.notify_channel());
                self.execute(&listen).await?;
            }
        }
        Ok(self.is_active)
    }

    /// Starts a transaction behind a pooler. A direct connection uses none, because it would delay notifications.
    pub(super) async fn begin(&self) -> Result<(), DatabaseError> {
        if self.is_pooled {
            let settings = format!("SELECT set_config(name, wanted, true) FROM {SETTINGS}");
            self.execute(&format!("BEGIN ISOLATION LEVEL READ COMMITTED; {settings}"))
                .await?;
        }
        Ok(())
    }

    /// Ends the transaction behind a pooler, which releases the lock and returns the connection to the pool.
    pub(super) async fn commit(&self) -> Result<(), DatabaseError> {
        if self.is_pooled {
            self.execute("COMMIT").await?;
        }
        Ok(())
    }

    /// Waits until a notification arrives, or the connection has closed.
    pub(super) async fn wait_for_notification(&self) {
        self.connection.wake.notified().await;
    }

    /// Runs a statement in which `{table}` stands for the table. It is not prepared under a name, because that would
    /// outlive the transaction.
    pub(super) async fn query(
        &self,
        template: &str,
        parameters: &Parameters<'_>,
    ) -> Result<Vec<Row>, DatabaseError> {
        let sql = self.table.render_sql(template);
        let rows = Box::pin(self.connection.client.query_typed(&sql, parameters));
        Ok(timeout(RESPONSE_TIMEOUT, rows).await??)
    }

    async fn is_lock_abandoned(&self) -> Result<bool, DatabaseError> {
        let is_held = format!(
            "SELECT count(*) > 0 FROM pg_locks JOIN pg_database ON database = pg_database.oid \
             WHERE datname = current_database() AND locktype = 'advisory' \
             AND (classid::int, objid::int, objsubid) = ({LOCK_KEY}, 2)"
        );
        for _ in 0..TAKEOVER_CHECKS {
            if self.query_flag(&is_held, &[]).await? {
                return Ok(false);
            }
            sleep(TAKEOVER_CHECK_INTERVAL).await;
        }
        Ok(true)
    }

    async fn query_flag(&self, template: &str, parameters: &Parameters<'_>) -> Result<bool, DatabaseError> {
        let rows = self.query(template, parameters).await?;
        Ok(rows.first().map(|row| row.try_get::<_, bool>(0)).transpose()? == Some(true))
    }

    async fn execute(&self, statements: &str) -> Result<(), DatabaseError> {
        Ok(timeout(RESPONSE_TIMEOUT, self.connection.client.batch_execute(statements)).await??)
    }
}
