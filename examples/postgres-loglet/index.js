// The provider of `postgres://HOST[:PORT]/DATABASE` loglets. The user, the password and TLS come from PGUSER,
// PGPASSWORD and PGSSLMODE, because a spec is stored in the log.

import { LogletExistsError, LogletSpecError, LogletUnavailableError } from 'logloom/loglets'
import { Pool } from 'pg'
import { deleteEntries, PostgresLoglet } from './loglet.js'

// The lock orders brokers that set up a database at the same time. Entries are not compressed (EXTERNAL), so that
// reading a slice does not read its whole entry.
const schema = `DO $$ BEGIN
  PERFORM pg_advisory_xact_lock(hashtext('logloom'));
  IF EXISTS (SELECT FROM pg_tables WHERE schemaname = current_schema AND tablename = 'logloom_loglets') THEN
    PERFORM FROM logloom_entries LIMIT 0;
    RETURN;
  END IF;
  CREATE TABLE logloom_loglets (
    id text PRIMARY KEY,
    tail bigint NOT NULL DEFAULT 0,
    trim_point bigint NOT NULL DEFAULT 0,
    sealed boolean NOT NULL DEFAULT false);
  CREATE TABLE logloom_entries (
    loglet text REFERENCES logloom_loglets ON DELETE CASCADE,
    position bigint,
    bytes bytea NOT NULL,
    PRIMARY KEY (loglet, position));
  ALTER TABLE logloom_entries ALTER bytes SET STORAGE EXTERNAL;
END $$`

const poolOptions = {
  connectionTimeoutMillis: 5000,
  statement_timeout: 25_000,
  // For a server that no longer responds.
  query_timeout: 30_000,
  options: '-c synchronous_commit=on -c default_transaction_isolation=read\\ committed',
}
const undefinedTable = '42P01'

/** @type {import('logloom').LogletFactory} */
export default function createProvider({ logger }) {
  const pools = new Map()

  /** Runs one statement, and never retries: after an error, it may have committed or may still commit. */
  async function query({ address = '' }, text, values) {
    if (!pools.has(address)) {
      const pool = new Pool({ ...parseAddress(address), ...poolOptions })
      // Without a listener, this event would end the process.
      pool.on('error', ({ message }) =>
        logger.warn({ address, error: message }, 'lost an idle PostgreSQL connection'),
      )
      pools.set(address, pool)
    }
    try {
      return (await pools.get(address).query(text, values)).rows
    } catch (error) {
      if (error.code === undefinedTable) {
        // A database without this table has no loglets. If only the entries are missing, that is an outage.
        const [{ found }] = await query(
          { address },
          "SELECT to_regclass('logloom_loglets') AS found",
        )
        if (!found) return []
      }
      throw new LogletUnavailableError(
        `postgres://${address}: ${error.message || error.code}`,
        error,
      )
    }
  }

  async function open(id, params) {
    const loglet = new PostgresLoglet(id, (text, ...values) => query(params, text, [id, ...values]))
    // Throws if the loglet is missing.
    await loglet.checkTail()
    return loglet
  }

  return {
    kind: 'postgres',
    scope: 'cluster',
    volatile: false,
    addressed: true,
    validate: ({ address }) => void parseAddress(address),
    properties({ address }) {
      const { host, port, database } = parseAddress(address)
      return {
        durability: 'acked records are committed in PostgreSQL',
        location: `${host}:${port}/${database}`,
      }
    },
    // The update fails on a standby, and for a user without write access.
    prove: params => query(params, `${schema}; UPDATE logloom_loglets SET tail = 0 WHERE false`),
    async list(params) {
      const rows = await query(params, 'SELECT id FROM logloom_loglets ORDER BY id LIMIT 1000')
      return rows.map(({ id }) => id)
    },
    async create(id, params) {
      await query(params, schema)
      const insert =
        'INSERT INTO logloom_loglets (id) VALUES ($1) ON CONFLICT DO NOTHING RETURNING id'
      const [created] = await query(params, insert, [id])
      if (!created) throw new LogletExistsError(`loglet ${id} exists`, 'refused')
      return open(id, params)
    },
    open,
    async remove(id, params) {
      await deleteEntries((text, before) => query(params, text, [id, before]))
      await query(params, 'DELETE FROM logloom_loglets WHERE id = $1', [id])
    },
    async close() {
      await Promise.all([...pools.values()].map(pool => pool.end()))
    },
  }
}

function parseAddress(address = '') {
  const [, host, port = 5432, database] =
    /^([\w.-]+)(?::([1-9]\d*))?\/([\w-]+)$/.exec(address) ?? []
  if (host && Number(port) < 65_536) return { host, port: Number(port), database }
  // The address is not quoted, because it may contain a password.
  throw new LogletSpecError(
    'write postgres://HOST[:PORT]/DATABASE, and set PGUSER and PGPASSWORD on each broker',
  )
}
