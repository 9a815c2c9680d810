-- One row. The owner is a random number of the process that writes. The epoch grows with each connection that it writes on.
CREATE TABLE shard (
    is_only boolean PRIMARY KEY DEFAULT true CHECK (is_only),
    schema_version integer NOT NULL,
    record_format integer NOT NULL,
    owner bigint NOT NULL DEFAULT 0,
    epoch bigint NOT NULL DEFAULT 0,
    commits bigint NOT NULL DEFAULT 0
);
INSERT INTO shard (schema_version, record_format) VALUES (1, 4);

-- A table for each keyspace.
CREATE TABLE meta (key bytea PRIMARY KEY, value bytea NOT NULL);
CREATE TABLE directory (LIKE meta INCLUDING ALL);
CREATE TABLE spool (LIKE meta INCLUDING ALL);
CREATE TABLE mailbox (LIKE meta INCLUDING ALL);
CREATE TABLE blob (LIKE meta INCLUDING ALL);
CREATE TABLE trail (LIKE meta INCLUDING ALL);
CREATE TABLE once (LIKE meta INCLUDING ALL);
CREATE TABLE summary (LIKE meta INCLUDING ALL);

-- Chunks are compressed already.
ALTER TABLE blob ALTER value SET STORAGE EXTERNAL;

-- Leaves room to update counters and flags without a new index entry.
ALTER TABLE mailbox SET (fillfactor = 90);

-- These rows are short-lived. Truncating a table would lock out the committer.
ALTER TABLE spool SET (autovacuum_vacuum_scale_factor = 0.02, vacuum_truncate = false);
ALTER TABLE blob SET (autovacuum_vacuum_scale_factor = 0.02, vacuum_truncate = false);
