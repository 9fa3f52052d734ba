-- Selects the rows of one round. Among the first $5 rows that are not held back, it takes each row without an ordering
-- key and the first row of each key. It stops at $6 rows or $7 bytes. A row above $8 bytes is returned without content.
WITH RECURSIVE typed AS NOT MATERIALIZED (
    -- An application's own table may have other column types, such as jsonb, uuid or an enum.
    SELECT sequence, id::text, coalesce(tenant::text, '') AS tenant, coalesce(type::text, '') AS type, payload::text,
        pg_typeof(payload) = 'bytea'::regtype AS is_binary, coalesce(ordering_key::text, '') AS ordering_key,
        attributes::text, created_at::timestamptz, error
    FROM {table}
), scanned AS (
    SELECT sequence, tenant, ordering_key
    FROM typed
    WHERE error IS NULL
        AND tenant NOT IN (SELECT unnest($1))
        AND (tenant, ordering_key) NOT IN (SELECT unnest($2), unnest($3))
        AND sequence NOT IN (SELECT unnest($4))
    ORDER BY sequence
    LIMIT $5
), chosen AS (
    SELECT min(sequence) AS sequence
    FROM scanned
    GROUP BY tenant, ordering_key, CASE WHEN ordering_key = '' THEN sequence END
    ORDER BY 1
    LIMIT $6
), sized (place, sequence, bytes, total) AS (
    -- Unlike a window function, the recursion stops at the limit. Measuring a jsonb value means converting all of it.
    SELECT 0, 0::bigint, 0::bigint, 0::bigint
    UNION ALL
    SELECT place + 1, outbox.sequence, outbox.bytes, total + least(outbox.bytes, $8)
    FROM sized, LATERAL (
        -- The LIMIT makes the planner look up each row by its key, whatever the table's statistics are.
        SELECT sequence, coalesce(octet_length(payload), 0)::bigint / CASE WHEN is_binary THEN 2 ELSE 1 END
            + octet_length(concat(tenant, type, ordering_key, attributes)) AS bytes
        FROM typed
        WHERE sequence = (ARRAY(SELECT sequence FROM chosen))[place + 1]
        LIMIT 1
    ) AS outbox
    WHERE total <= $7
)
SELECT sized.sequence, bytes, (SELECT count(*) FROM scanned) AS scanned, id,
    CASE WHEN isfinite(created_at) THEN created_at END AS created_at,
    CASE WHEN bytes <= $8 THEN tenant END AS tenant,
    CASE WHEN bytes <= $8 THEN type END AS type,
    CASE WHEN bytes > $8 THEN NULL WHEN is_binary THEN payload::bytea ELSE convert_to(payload, 'UTF8') END AS payload,
    CASE WHEN bytes <= $8 THEN ordering_key END AS ordering_key,
    CASE WHEN bytes <= $8 THEN attributes END AS attributes
FROM (SELECT * FROM sized WHERE place > 0 AND total <= $7 ORDER BY place) AS sized,
    LATERAL (SELECT * FROM typed WHERE sequence = sized.sequence LIMIT 1) AS outbox
ORDER BY place
