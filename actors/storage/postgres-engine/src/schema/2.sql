-- For databases that several nodes share. The owner is then the number of a node.
ALTER TABLE shard
    -- The same in all shards of one store, so that a wrong URL is noticed.
    ADD cluster text NOT NULL DEFAULT gen_random_uuid(),
    ADD name text,
    -- Why no node may use it: it has lost commits.
    ADD loss text,
    -- These two are used only in the main shard.
    ADD other_shards text[] NOT NULL DEFAULT '{}',
    ADD last_node integer NOT NULL DEFAULT 0;

-- An entry for each commit of the last minutes.
CREATE TABLE log (number bigint PRIMARY KEY, at timestamptz NOT NULL DEFAULT now(), entry bytea NOT NULL)
    WITH (vacuum_truncate = false);
ALTER TABLE log ALTER entry SET STORAGE EXTERNAL;

-- In the main shard: the nodes, each with the random number of its process and what it says of itself, in JSON.
CREATE TABLE node (
    number integer PRIMARY KEY,
    address text NOT NULL,
    process bigint NOT NULL,
    seen timestamptz NOT NULL DEFAULT now(),
    report text NOT NULL DEFAULT ''
);
