// Checks that all kinds of clients share.

import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Client, LogloomError } from '../../../../client/index.ts'
import type { ClientContext, RecoveryEvent } from '../types.ts'

/** Only detects hangs. */
const progressTimeoutMs = 100_000
/** Hundreds of clients poll at once, so `until` would take too much CPU time. */
const pollMsMax = 1000

const lossTerms = /\blost\b|\bloss\b|restor|recover|promot|another log|history|recreated/i

/** Waits for a condition. `describe` says what is missing. */
export async function waitFor(
  isDone: () => boolean | Promise<boolean>,
  describe: () => string,
): Promise<void> {
  const deadline = performance.now() + progressTimeoutMs
  for (let pollMs = 50; !(await isDone()); pollMs = Math.min(pollMsMax, pollMs * 1.5)) {
    assert(performance.now() < deadline, `no progress: ${describe()}`)
    await sleep(pollMs)
  }
}

/** Resolves with the error, or with undefined after a success. */
export function settle(work: PromiseLike<unknown>): Promise<LogloomError | undefined> {
  return Promise.resolve(work).then(
    () => undefined,
    (error: unknown) => error as LogloomError,
  )
}

/**
 * Accepts an error only if the event explains it. It must have a remedy, and either it or the client's warning must
 * name the event. A client that keeps no history cannot name it.
 */
export function checkError(context: ClientContext, error: LogloomError): void {
  const { event, warnings } = context
  const { code, message, hint } = error
  if (typeof hint !== 'string' || hint === '') throw error
  context.observe(code)
  if (event.isLong === true && isOutageError(error)) return
  assert(event.loses !== 'nothing', `nothing was lost, but it got ${code}: ${message}`)
  // A table writes its rows again if their records are lost, so their revisions do change.
  if (event.loses === 'records' && code === 'CONFLICT') return
  assert(
    !knowsHistory(context) || warnings.some(isLossWarning) || lossTerms.test(`${message} ${hint}`),
    `${code} does not name the event: ${message} (${hint})`,
  )
}

function isOutageError({ code, message }: LogloomError): boolean {
  if (code === 'OUTCOME_UNKNOWN') return message.endsWith('an earlier request timed out')
  return code === 'TIMEOUT' && /no connection|no response/.test(message)
}

export function isLossWarning(code: string): boolean {
  return code === 'LOGLOOM_HISTORY_CHANGED' || code === 'LOGLOOM_RECORDS_LOST'
}

/** False if the broker cannot tell the event from a lossless one. Clients that keep no history then cannot either. */
export function isKnownToBroker({ name }: RecoveryEvent): boolean {
  return name !== 'disk-rollback' && name !== 'forced-primary'
}

export function knowsHistory({ kind }: ClientContext): boolean {
  return kind === 'SDK'
}

/** The limit that the manual states: an older SDK cannot notice that offsets and revisions are reused. */
export function missesReuse({ kind, event }: ClientContext): boolean {
  return kind === 'older SDK' && event.offsets === 'reused'
}

export async function collect<T>(items: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = []
  for await (const item of items) all.push(item)
  return all
}

export async function collectValues(
  items: AsyncIterable<{ readonly value: unknown }>,
): Promise<string[]> {
  return (await collect(items)).map(({ value }) => String(value))
}

export function readTopic(client: Client, topic: string): Promise<string[]> {
  return collectValues(client.read(topic, { from: 'beginning', until: 'end', onLost: 'skip' }))
}

export function readStream(client: Client, name: string): Promise<string[]> {
  return collectValues(client.stream(name).read({ until: 'end', onGap: () => {} }))
}

export function readTable(client: Client, name: string): Promise<string[]> {
  return collectValues(client.table(name).list())
}

export function createTopic(client: Client, name: string): Promise<unknown> {
  return client.admin().createTopic(name, { ifNotExists: true })
}

export function createTable(client: Client, name: string): Promise<unknown> {
  return client.admin().createTable(name, { ifNotExists: true })
}

export function findDuplicates(values: readonly string[]): readonly string[] {
  return values.filter((value, i) => values.indexOf(value) !== i)
}

export function numbered(prefix: string, count: number): readonly string[] {
  return Array.from({ length: count }, (_, i) => `${prefix}-${i}`)
}

export interface Latch {
  readonly opened: Promise<void>
  readonly open: () => void
}

export function createLatch(): Latch {
  let open = (): void => {}
  const opened = new Promise<void>(resolve => {
    open = resolve
  })
  return { opened, open }
}
