// Reads rows by key. A client's concurrent reads of a table share one `lookup` (protocol.md 14.2).
//
// Each read has its own result and permission: if a joined request is denied, its keys are read one by one. A request
// is sent after all of its calls were made, so each read is linearizable.

import { abortable } from '../../wire/async/abortable.ts'
import { Joiner } from '../../wire/async/joiner.ts'
import { compareKeys, tableLimits } from '../../wire/tables.ts'
import type { Connection } from '../connection/connection.ts'
import { type DenialHandler, isDenial } from '../connection/token-refresh.ts'
import { lookup } from './lookup.ts'
import type { RevisionTracker } from './revision-tracker.ts'
import type { RawRow } from './row.ts'

export interface RowRead {
  readonly table: string
  readonly key: Uint8Array
  readonly signal: AbortSignal | undefined
  /** Default: the client's `requestTimeoutMs`. */
  readonly timeoutMs?: number
}

export interface FoundRow {
  readonly topicId: number
  readonly row: RawRow | undefined
}

interface Call {
  readonly read: RowRead
  readonly resolve: (found: FoundRow) => void
  readonly reject: (error: unknown) => void
}

/** With keys of the largest size, a request has about 256 KiB. */
const keysPerRequestMax = tableLimits.pageRowsMax / 4

const keepToken: DenialHandler = () => Promise.resolve(false)

export class RowReader {
  readonly #connection: Connection
  readonly #revisions: RevisionTracker
  readonly #joiner = new Joiner<Call>(
    calls => this.#sendJoined(calls),
    () => this.#inFlight > 0,
  )
  #inFlight = 0

  constructor(connection: Connection, revisions: RevisionTracker) {
    this.#connection = connection
    this.#revisions = revisions
  }

  /** @throws UNKNOWN_TOPIC, NOT_A_TABLE, TIMEOUT */
  read(read: RowRead): Promise<FoundRow> {
    const { promise, resolve, reject } = Promise.withResolvers<FoundRow>()
    this.#joiner.add({ read, resolve, reject })
    return abortable(promise, read.signal)
  }

  #sendJoined(calls: readonly Call[]): void {
    const byTable = new Map<string, Call[]>()
    for (const call of calls) {
      const { table, timeoutMs } = call.read
      const joined = byTable.get(table)
      if (joined === undefined) byTable.set(table, [call])
      else if (joined.length < keysPerRequestMax && joined[0]?.read.timeoutMs === timeoutMs)
        joined.push(call)
      else {
        void this.#send(joined)
        byTable.set(table, [call])
      }
    }
    for (const joined of byTable.values()) void this.#send(joined)
  }

  /** Settles the calls, and never rejects. */
  async #send(calls: readonly Call[], onDenial?: DenialHandler): Promise<void> {
    const { table, key, signal, timeoutMs } = (calls[0] as Call).read
    const isJoined = calls.length > 1
    const keys = isJoined ? calls.map(({ read }) => read.key) : undefined
    // Only the denied keys wait for a new token. They share the refresh of the other requests from this moment.
    const refresh = isJoined ? this.#connection.link?.tokenRefresh?.denialHandler() : undefined
    this.#inFlight++
    try {
      const { topicId, rows, more, isPacked } = await lookup(
        this.#connection,
        isJoined ? { table, key, keys } : { table, key },
        isJoined ? { timeoutMs, onDenial: keepToken } : { signal, timeoutMs, onDenial },
      )
      // A broker of 0.24.0 has read only `key`.
      const count = isPacked ? calls.length : 1
      let at = 0
      for (let next = 0; at < count; at++) {
        if (more && at > 0 && next === rows.length) break
        const { read, resolve } = calls[at] as Call
        const row = rows[next]
        const isFound = row !== undefined && compareKeys(row.key, read.key) === 0
        if (isFound) {
          this.#revisions.add(table, row.revision)
          next++
        }
        resolve({ topicId, row: isFound ? row : undefined })
      }
      if (at < calls.length) this.#resend(calls.slice(at), isPacked ? at : 1)
    } catch (error) {
      if (isJoined && isDenial(error)) this.#resend(calls, 1, refresh)
      else for (const { reject } of calls) reject(error)
    } finally {
      this.#inFlight--
    }
  }

  #resend(calls: readonly Call[], perRequest: number, onDenial?: DenialHandler): void {
    for (let at = 0; at < calls.length; at += perRequest)
      void this.#send(calls.slice(at, at + perRequest), onDenial)
  }
}
