// The rows of the `everyday` scenario: what each one does, its peers, its large input and its goal.

import { ArgumentError } from '../arguments.ts'

export type LoadName =
  | 'send'
  | 'transact'
  | 'put'
  | 'get'
  | 'scan'
  | 'lock'
  | 'add'
  | 'work'
  | 'post'
  | 'page'
  | 'fanOut'
  | 'select'
  | 'insert'
  | 'pipe'
  | 'reconnect'

/** `kcat` and `sdk` are other clients of this build's broker. */
export type PeerName = 'redis' | 'bullmq' | 'bullmq-unsynced' | 'floor' | 'kcat' | 'sdk' | 'nats'

export interface Input {
  readonly valueBytes: number
  /** The rows of a table, or the records of a topic, that exist before the first call. */
  readonly stored: number
  /** The records, lines or jobs of one call. */
  readonly perCall: number
}

export interface Row {
  /** The rows that share the part before the dot also share their servers and client processes. */
  readonly name: string
  readonly description: string
  readonly load: LoadName
  /** The goal refers to the first. */
  readonly peers: readonly [PeerName, ...PeerName[]]
  /** Each awaits one call at a time. Default: 1. */
  readonly callers?: number
  /** Default: 1. */
  readonly partitions?: number
  /** Default: 1. */
  readonly perCall?: number
  /** How the large input differs from the small one. */
  readonly large?: Partial<Input>
  /** The lowest rate relative to the peer or to release 0.24.0, or the highest CPU time relative to the peer. */
  readonly goal?: { readonly rate: number } | { readonly gain: number } | { readonly cpu: number }
}

export const smallInput: Input = { valueBytes: 100, stored: 10_000, perCall: 1 }
export const subscribers = 200
export const idleRow = 'start.idle'

const largeValues = { valueBytes: 10_000 }
const largeTable = { stored: 100_000 }
const redis = { peers: ['redis'], large: largeValues } as const
const bullmq = { peers: ['bullmq', 'bullmq-unsynced'], large: largeValues } as const
const floor = { peers: ['floor'], large: largeValues } as const
const ofMany = { perCall: 500, large: { valueBytes: 1000 } } as const

// biome-ignore format: one row of the table in two lines
export const rows: readonly Row[] = [
  { name: 'send.64', description: '64 callers send a record each',
    load: 'send', ...redis, callers: 64, goal: { rate: 2 } },
  { name: 'send.keyed100', description: '64 callers send keyed records to 100 partitions',
    load: 'send', ...redis, callers: 64, partitions: 100, goal: { rate: 1.5 } },
  { name: 'send.1', description: 'one caller sends a record',
    load: 'send', ...redis, goal: { rate: 0.6 } },
  { name: 'tx.64', description: '64 callers commit a record to each of two topics',
    load: 'transact', ...redis, callers: 64, goal: { rate: 2 } },
  { name: 'tx.1', description: 'one caller commits a record to each of two topics',
    load: 'transact', ...redis, goal: { rate: 0.6 } },
  { name: 'table.put64', description: '64 callers put a row each',
    load: 'put', ...redis, callers: 64, goal: { rate: 1.3 } },
  { name: 'table.get64', description: '64 callers get a row each',
    load: 'get', ...redis, callers: 64, goal: { rate: 1 } },
  { name: 'table.get1', description: 'one caller gets a row',
    load: 'get', ...redis, goal: { rate: 0.6 } },
  { name: 'table.scan', description: 'each row of a scan; only Logloom returns them in key order',
    load: 'scan', ...redis, large: largeTable, goal: { rate: 1 } },
  { name: 'table.lock', description: 'one caller takes a free lock and releases it',
    load: 'lock', peers: ['redis'], goal: { rate: 0.25 } },
  { name: 'jobs.add64', description: '64 callers add a job with an id each',
    load: 'add', ...bullmq, callers: 64, goal: { rate: 2 } },
  { name: 'jobs.add1', description: 'one caller adds a job with an id',
    load: 'add', ...bullmq, goal: { rate: 0.6 } },
  { name: 'jobs.work', description: 'each job of a backlog, which a new worker with 64 empty handlers completes',
    load: 'work', ...bullmq, perCall: 3000, large: { ...largeValues, perCall: 1000 }, goal: { rate: 2 } },
  { name: 'http.post64', description: '64 connections post a record each',
    load: 'post', ...floor, callers: 64, goal: { rate: 0.35 } },
  { name: 'http.post1', description: 'one connection posts a record',
    load: 'post', ...floor, goal: { rate: 0.6 } },
  { name: 'http.post500', description: 'each record of a post',
    load: 'post', ...floor, ...ofMany, goal: { rate: 0.4 } },
  { name: 'http.get500', description: 'each record of a page',
    load: 'page', ...floor, ...ofMany, goal: { rate: 0.8 } },
  { name: 'sse.fanout1', description: `each delivery to ${subscribers} subscribers; the next post waits for all`,
    load: 'fanOut', ...floor, goal: { rate: 0.5 } },
  { name: 'sse.fanout64', description: 'the same on 64 partitions',
    load: 'fanOut', ...floor, partitions: 64, goal: { rate: 0.5 } },
  { name: 'sql.point', description: "a `SELECT` by key over the PostgreSQL protocol, or the SDK's `get`",
    load: 'select', peers: ['sdk'], large: largeTable, goal: { gain: 10 } },
  { name: 'sql.insert', description: "an `INSERT` of one row, or the SDK's `put`",
    load: 'insert', peers: ['sdk'], large: largeValues, goal: { gain: 5 } },
  { name: 'cli.produce1', description: '`logloom produce` with one line, from its start to its exit',
    load: 'pipe', peers: ['kcat'], goal: { rate: 0.1 } },
  { name: 'cli.file', description: 'each line of a file that `logloom produce` sends',
    load: 'pipe', peers: ['kcat'], perCall: 200_000, large: { ...largeValues, perCall: 5000 }, goal: { rate: 0.5 } },
  { name: 'start.restart', description: 'a start after a graceful shutdown, up to an acknowledged write',
    load: 'reconnect', peers: ['nats'], large: largeValues },
  { name: idleRow, description: 'an idle second with one connected client, soon after a start',
    load: 'reconnect', peers: ['nats'], goal: { cpu: 3 } },
]

/** @throws ArgumentError if a prefix matches no row */
export function selectRows(prefixes: readonly string[]): readonly Row[] {
  const unknown = prefixes.find(prefix => !rows.some(({ name }) => name.startsWith(prefix)))
  if (unknown !== undefined)
    throw new ArgumentError(
      `--set rows: ${unknown} is unknown. Use ${rows.map(({ name }) => name).join(', ')}`,
    )
  return rows.filter(({ name }) => prefixes.some(prefix => name.startsWith(prefix)))
}

export const familyOf = ({ name }: Row): string => name.slice(0, name.indexOf('.'))

export const sizes = ['small', 'large'] as const
export type Size = (typeof sizes)[number]

/**
 * @param scale multiplies the stored records; below 1, it also shrinks the calls
 * @returns undefined if the row has no input of this size
 */
export function inputOf(row: Row, size: Size, scale: number): Input | undefined {
  if (size === 'large' && row.large === undefined) return undefined
  const small = { ...smallInput, perCall: row.perCall ?? 1 }
  const { valueBytes, stored, perCall } = size === 'small' ? small : { ...small, ...row.large }
  return {
    valueBytes,
    stored: Math.ceil(stored * scale),
    perCall: Math.ceil(perCall * Math.min(1, scale)),
  }
}
