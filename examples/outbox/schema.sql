CREATE TABLE payments (id uuid PRIMARY KEY, account text NOT NULL, cents integer NOT NULL);
-- The events that the relay has yet to send.
CREATE TABLE outbox (position bigserial PRIMARY KEY, id uuid NOT NULL, key text NOT NULL, value jsonb NOT NULL);

CREATE TABLE accounts (name text PRIMARY KEY, cents bigint NOT NULL DEFAULT 0);
-- The payments that the ledger has added to an account.
CREATE TABLE applied (id uuid PRIMARY KEY, account text NOT NULL REFERENCES accounts);

INSERT INTO accounts (name) VALUES ('books'), ('games'), ('music');
