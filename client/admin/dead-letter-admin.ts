// Lists and replays dead letters, one page at a time (protocol.md 10.7).

import { copyOfConfigKey } from '../../wire/copies.ts'
import type { DeadLetter } from '../../wire/dead-letters.ts'
import { invalidRequest, LogloomError } from '../../wire/errors.ts'
import type { Frame } from '../../wire/index.ts'
import { withoutUndefined } from '../../wire/without-undefined.ts'
import {
  checkOptions,
  type DryRunOption,
  type KnownOptions,
  trueOrFalse,
} from '../base/check-options.ts'
import { type TopicOrName, unwrapTopic } from '../base/topic.ts'
import type { AdminOptions } from './admin-options.ts'
import type { AdminSender } from './admin-sender.ts'

/** Selects dead letters. All given fields must match. `timeoutMs` applies to each page. */
export interface DeadLetterOptions extends AdminOptions {
  /** The group or queue that failed. Default: all that share the dead-letter topic. */
  readonly group?: string
  /** The topic that the records came from. */
  readonly source?: TopicOrName
  readonly key?: string | Uint8Array
  /** Plain text in the message of the latest error, ignoring case. */
  readonly error?: string
  /** The letters that were written at or after this time. A number is a Unix time in ms. */
  readonly since?: Date | number
  /** The letters that were written before this time. */
  readonly until?: Date | number
  /** A partition of the dead-letter topic. */
  readonly partition?: number
  /** Up to 10,000 offsets of the dead-letter topic. They need `partition` if it has several. */
  readonly offsets?: readonly number[]
}

/** Options of {@link Admin.replayDeadLetters}. */
export interface ReplayOptions extends DeadLetterOptions, DryRunOption {
  /**
   * Required for the letters of a restored copy, which may have run since. The topic that they came from delivers them
   * to its live group. A copy of that topic delivers them to the members that read the copy.
   */
  readonly into?: TopicOrName
}

/** The outcome of {@link Admin.replayDeadLetters}. */
export interface ReplayResult {
  /** It omits a page whose response was lost with the connection. */
  readonly replayed: number
  /** The selected letters that cannot be replayed. They stay pending. */
  readonly skipped: number
  /** Why letters were skipped, or why replayed records have to wait. */
  readonly warnings: readonly string[]
}

const selectors = [
  'group',
  'source',
  'key',
  'error',
  'since',
  'until',
  'partition',
  'offsets',
] as const
const names: KnownOptions['names'] = {
  ...Object.fromEntries(selectors.map(name => [name, true] as const)),
  signal: true,
  timeoutMs: true,
}
const warningsMax = 20

export async function* listDeadLetters(
  sender: AdminSender,
  topic: string,
  options: DeadLetterOptions,
): AsyncGenerator<DeadLetter, void> {
  for await (const page of pages(sender, 'listDeadLetters', topic, options)) yield* page.letters
}

export async function replayDeadLetters(
  sender: AdminSender,
  topic: string,
  given: ReplayOptions,
): Promise<ReplayResult> {
  checkOptions(
    { call: 'replayDeadLetters', names: { ...names, dryRun: trueOrFalse, into: true }, selectors },
    given,
  )
  const { dryRun, into, ...options } = given
  // An empty selector would replay more than was meant, which cannot be undone.
  for (const [name, value] of Object.entries(options)) {
    if (value === '' && name !== 'key')
      throw invalidRequest(`replayDeadLetters: ${name} is empty`, { field: name })
  }
  if (into !== undefined) await checkIsCopy(sender, topic, options)
  let [replayed, skipped] = [0, 0]
  if (dryRun) {
    for await (const page of pages(sender, 'listDeadLetters', topic, options))
      replayed += page.letters.length
    return { replayed, skipped, warnings: [] }
  }
  const destination = into === undefined ? {} : { into: unwrapTopic(into) }
  let firstError: LogloomError | undefined
  const warnings = new Set<string>()
  for await (const page of pages(sender, 'replayDeadLetters', topic, options, destination)) {
    replayed += page.replayed
    const messages = [...page.warnings]
    for (const { count, error } of page.skipped) {
      skipped += count
      firstError ??= LogloomError.fromWire(error)
      messages.push(error.hint === undefined ? error.message : `${error.message}: ${error.hint}`)
    }
    for (const message of messages) if (warnings.size < warningsMax) warnings.add(message)
  }
  if (replayed === 0 && firstError !== undefined) throw firstError
  return { replayed, skipped, warnings: [...warnings] }
}

/** A broker of 0.24.0 has no copies, and would ignore `into`. */
async function checkIsCopy(
  sender: AdminSender,
  topic: string,
  { signal, timeoutMs }: AdminOptions,
): Promise<void> {
  const callOptions = withoutUndefined({ signal, timeoutMs }) as AdminOptions
  const { config } = await sender.query('describeTopic', { topic }, callOptions)
  if (!(copyOfConfigKey in config))
    throw invalidRequest(`replayDeadLetters: into is for a copy, and ${topic} is none`, {
      field: 'into',
    })
}

/** Stops at the end offsets found at its start, so that a record that fails again is not replayed again. */
async function* pages<Op extends 'listDeadLetters' | 'replayDeadLetters'>(
  sender: AdminSender,
  op: Op,
  topic: string,
  options: DeadLetterOptions,
  more: Frame = {},
) {
  checkOptions({ call: op, names, selectors }, options)
  const { offsets, partition, signal, timeoutMs } = options
  const callOptions = withoutUndefined({ signal, timeoutMs }) as AdminOptions
  const selection = selectionOf(options)
  const listed = withoutUndefined({ topic, partition, at: 'end' })
  const { offsets: ends } = await sender.query('listOffsets', listed, callOptions)
  if (offsets !== undefined && ends.length > 1)
    throw invalidRequest(`${topic} has several partitions, so offsets need a partition`, {
      field: 'partition',
    })
  for (const { partition: number, offset: to } of ends) {
    for (let from: number | undefined = 0; from !== undefined && from < to; ) {
      const fields: Frame = { topic, partition: number, from, to, ...selection, ...more }
      const page = await sender.query(op, fields, callOptions)
      from = page.next
      yield page
    }
  }
}

function selectionOf({
  error,
  group,
  key,
  offsets,
  since,
  source,
  until,
}: DeadLetterOptions): Frame {
  return withoutUndefined({
    group,
    error,
    offsets,
    source: source === undefined ? undefined : unwrapTopic(source),
    key: typeof key === 'string' ? new TextEncoder().encode(key) : key,
    since: since instanceof Date ? since.getTime() : since,
    until: until instanceof Date ? until.getTime() : until,
  })
}
