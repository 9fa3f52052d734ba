-- The outbox table for `pushrail relay postgres`. It needs PostgreSQL 13 or later.
CREATE TABLE {table} (
    -- The event's idempotency key.
    id           uuid NOT NULL DEFAULT gen_random_uuid(),
    -- Rows with the same tenant and ordering key are published in this order.
    sequence     bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    tenant       text NOT NULL,
    type         text NOT NULL,
    -- JSON, which is published byte for byte.
    payload      text NOT NULL,
    ordering_key text,
    -- An object whose values are strings, numbers or booleans.
    attributes   jsonb,
    created_at   timestamptz NOT NULL DEFAULT clock_timestamp(),
    -- Why the row was rejected permanently. Set this to NULL to try the row again.
    error        text
) WITH (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 10000);

CREATE INDEX ON {table} (sequence) WHERE error IS NULL;
CREATE INDEX ON {table} (sequence) WHERE error IS NOT NULL;

-- The trigger is optional. Without it, the relay finds new rows within a second.
CREATE OR REPLACE FUNCTION {table}() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    PERFORM pg_notify(TG_TABLE_NAME, '');
    RETURN NULL;
END $$;

CREATE TRIGGER notify_relay AFTER INSERT ON {table} FOR EACH STATEMENT EXECUTE FUNCTION {table}();
