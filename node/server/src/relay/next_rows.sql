-- Selects the rows of one round. Among the first $5 rows that are not held back, it takes each row without an ordering
-- key and the first row of each key. It stops at $6 rows or $7 bytes. A row above $8 bytes is returned without content.
WITH scanned AS (
    SELECT sequence, tenant, coalesce(ordering_key, '') AS ordering_key
    FROM {table}
    WHERE error IS NULL
        AND tenant NOT IN (SELECT unnest($1))
        AND (tenant, coalesce(ordering_key, '')) NOT IN (SELECT unnest($2), unnest($3))
        AND sequence NOT IN (SELECT unnest($4))
    ORDER BY sequence
    LIMIT $5
), chosen AS (
    SELECT min(sequence) AS sequence
    FROM scanned
    GROUP BY tenant, ordering_key, CASE WHEN ordering_key = '' THEN sequence END
    ORDER BY 1
    LIMIT $6
), sized AS (
    SELECT outbox.*, sum(least(bytes, $8)) OVER (ORDER BY chosen.sequence) AS total
    FROM chosen, LATERAL (
        -- The LIMIT makes the planner look up each row by its key, whatever the table's statistics are.
        SELECT sequence, id, tenant, type, payload, ordering_key, attributes,
            octet_length(payload)::bigint + octet_length(concat(tenant, type, ordering_key, attributes)) AS bytes
        FROM {table}
        WHERE sequence = chosen.sequence
        LIMIT 1
    ) AS outbox
)
SELECT sequence, bytes, (SELECT count(*) FROM scanned) AS scanned, id::text,
    CASE WHEN bytes <= $8 THEN tenant ELSE '' END AS tenant,
    CASE WHEN bytes <= $8 THEN type ELSE '' END AS type,
    CASE WHEN bytes <= $8 THEN payload ELSE '' END AS payload,
    CASE WHEN bytes <= $8 THEN coalesce(ordering_key, '') ELSE '' END AS ordering_key,
    CASE WHEN bytes <= $8 THEN attributes::text END AS attributes
FROM sized
WHERE total <= $7
ORDER BY sequence
