// A loglet in PostgreSQL. One row holds its tail, trim point and seal. Each append and seal is one statement that
// updates this row, so the row lock orders them across brokers, and a rollback leaves no hole.

import { EventEmitter, once } from 'node:events'
import * as log from 'logloom/loglets'

/** How soon a waiting reader sees another handle's append. */
const pollMs = 20
const backlogBytesMax = 64 << 20
const readEntriesMax = 1000

/** @implements {log.Loglet} */
export class PostgresLoglet {
  kind = 'postgres'
  #id
  #query
  /** Resolves once all appends so far have settled. */
  #appends = Promise.resolve()
  #backlogBytes = 0
  #ackedTail = 0
  #events = new EventEmitter().setMaxListeners(0)
  #closed = false

  /** `query(text, ...values)` returns rows, and passes the id as $1. */
  constructor(id, query) {
    this.#id = id
    this.#query = query
  }

  async append(entry) {
    this.#checkOpen()
    const bytes = Buffer.concat(entry)
    if (bytes.length === 0) throw new log.LogletRefusedError('empty', 'the entry is empty')
    if (bytes.length > log.entryBytesMax) {
      throw new log.LogletRefusedError('too-large', `the entry exceeds ${log.entryBytesMax} bytes`)
    }
    if (this.#backlogBytes > backlogBytesMax) {
      throw new log.LogletRefusedError('backlog', `over ${backlogBytesMax} bytes are waiting`)
    }
    this.#backlogBytes += bytes.length
    // One at a time, so that pipelined appends get increasing positions.
    const appended = this.#appends.then(() => this.#insert(bytes))
    this.#appends = Promise.allSettled([appended]).then(() => {
      this.#backlogBytes -= bytes.length
    })
    return appended
  }

  async #insert(bytes) {
    this.#checkOpen()
    const [row] = await this.#query(
      `WITH next AS (UPDATE logloom_loglets SET tail = tail + 1 WHERE id = $1 AND NOT sealed RETURNING tail)
       INSERT INTO logloom_entries SELECT $1, tail - 1, $2 FROM next RETURNING position`,
      bytes,
    )
    if (!row) throw new log.LogletSealedError(`loglet ${this.#id} is sealed or removed`, 'refused')
    this.#ackedTail = Number(row.position) + 1
    this.#events.emit('check')
    return log.position(Number(row.position))
  }

  async checkTail() {
    const [{ tail, sealed }] = await this.#rows('SELECT * FROM logloom_loglets WHERE id = $1')
    // Appends in flight must settle before a seal is reported.
    if (sealed) await this.#appends
    return { tail: log.position(Number(tail)), sealed }
  }

  async waitTail(beyond, signal) {
    for (;;) {
      signal?.throwIfAborted()
      const state = await this.checkTail()
      if (state.sealed || state.tail > beyond) return state
      if (this.#ackedTail > beyond) return { tail: log.position(this.#ackedTail), sealed: false }
      const timer = setTimeout(() => this.#events.emit('check'), pollMs)
      await once(this.#events, 'check')
      clearTimeout(timer)
    }
  }

  /** @returns {Promise<log.LogItem[]>} */
  async readNext(from, to, maxBytes) {
    this.#checkOpen()
    if (from >= to) return []
    // One statement, so that the trim point and the entries are from the same snapshot.
    const rows = await this.#rows(
      `SELECT trim_point, position, bytes FROM logloom_loglets LEFT JOIN (
         SELECT position, bytes, sum(length(bytes)) OVER (ORDER BY position) AS total
         FROM logloom_entries WHERE loglet = $1 AND position >= $2 AND position < $3
       ) entries ON position = $2 OR total <= $4::float8
       WHERE id = $1 ORDER BY position`,
      from,
      Math.min(to, from + readEntriesMax),
      maxBytes,
    )
    const trimmedTo = log.position(Math.min(to, Number(rows[0].trim_point)))
    if (from < trimmedTo) return [{ kind: 'gap', gap: 'trimmed', from, to: trimmedTo }]
    const contiguous = rows.filter((row, i) => row.position === String(from + i))
    if (contiguous.length === 0) return [{ kind: 'gap', gap: 'lost', from, to: from + 1 }]
    return contiguous.map(({ bytes }, i) => ({ kind: 'entry', position: from + i, bytes }))
  }

  async readSlices(slices) {
    this.#checkOpen()
    if (slices.length === 0) return []
    // The server cuts the slices, so that only their bytes are transferred.
    const rows = await this.#rows(
      `SELECT at < trim_point AS trimmed, length(bytes) AS size, substr(bytes, start + 1, greatest(len, 0)) AS bytes
       FROM logloom_loglets
       CROSS JOIN unnest($2::bigint[], $3::int[], $4::int[]) WITH ORDINALITY AS slices (at, start, len, n)
       LEFT JOIN logloom_entries ON loglet = $1 AND position = at
       WHERE id = $1 ORDER BY n`,
      ...['position', 'start', 'length'].map(key => slices.map(slice => slice[key])),
    )
    return rows.map(({ trimmed, size, bytes }, i) => {
      if (trimmed || bytes === null) return { gap: trimmed ? 'trimmed' : 'lost' }
      const { start, length } = slices[i]
      if (start >= 0 && length >= 0 && start + length <= size) return bytes
      throw new RangeError(`${length} bytes from ${start} are outside an entry of ${size} bytes`)
    })
  }

  async prefixTrim(before) {
    // A trim to 0 only asks for the trim point, as read-only brokers do too.
    if (before > 0) {
      const [{ trim_point }] = await this.#rows(
        'UPDATE logloom_loglets SET trim_point = greatest(trim_point, least($2, tail)) WHERE id = $1 RETURNING *',
        before,
      )
      await deleteEntries(this.#query, trim_point)
    }
    const [{ trim_point }] = await this.#rows('SELECT * FROM logloom_loglets WHERE id = $1')
    return log.position(Number(trim_point))
  }

  async seal() {
    await this.#rows('UPDATE logloom_loglets SET sealed = true WHERE id = $1 RETURNING id')
    this.#events.emit('check')
  }

  async close() {
    this.#closed = true
    await this.#appends
  }

  /** Runs a statement that returns at least one row if the loglet exists. */
  async #rows(text, ...values) {
    this.#checkOpen()
    const rows = await this.#query(text, ...values)
    if (rows.length > 0) return rows
    throw new log.LogletLostError(`loglet ${this.#id} is not in the database`, 'refused')
  }

  #checkOpen() {
    if (this.#closed) throw new log.LogletClosedError(`loglet ${this.#id} is closed`, 'refused')
  }
}

/** Deletes in batches, so that each statement stays within its timeout. */
export async function deleteEntries(query, before = Number.MAX_SAFE_INTEGER) {
  const batch = `DELETE FROM logloom_entries WHERE loglet = $1
    AND position < least($2, (SELECT min(position) + 200 FROM logloom_entries WHERE loglet = $1)) RETURNING position`
  for (;;) if ((await query(batch, before)).length === 0) return
}
