// Shared by the rules: the fixture type, distinguishable entries, and assertion helpers.

import assert from 'node:assert/strict'
import {
  type Entry,
  type LogItem,
  type Loglet,
  LogletError,
  type Position,
  position,
} from '../contract.ts'

/** The test runner functions that the suite calls. */
export interface ConformanceApi {
  readonly describe: (name: string, fn: () => void) => void
  readonly it: (name: string, fn: () => Promise<void>) => void
  /** Unused: the suite uses node:assert. */
  readonly expect?: unknown
}

/** Creates the loglets for one test. */
export interface LogletWorkshop {
  /** A new, empty, open loglet. */
  readonly create: (id?: string) => Promise<Loglet>
  /** Reopens the store of a closed loglet, as after a process restart. */
  readonly reopen?: (loglet: Loglet) => Promise<Loglet>
  /**
   * Opens another handle on a loglet that stays open, as another process would: the handles share nothing but the
   * store. Without it, the rules for several writers are skipped.
   */
  readonly openAnother?: (loglet: Loglet) => Promise<Loglet>
  /** Opens an id that was never created; must reject with LOGLET_LOST. */
  readonly openAbsent?: () => Promise<Loglet>
  /** True when the content survives `reopen`. */
  readonly durable: boolean
  readonly cleanup: () => Promise<void>
}

export type LogletFixture = () => Promise<LogletWorkshop>

/** Registers one test that runs against a new loglet. */
type Rule = (name: string, body: (loglet: Loglet, factory: LogletWorkshop) => Promise<void>) => void
export type Rules = (rule: Rule) => void

/** Three handles on one new loglet. */
export type Handles = readonly [Loglet, Loglet, Loglet]

/** Registers one test that runs against several handles. `open` opens one more. */
type WriterRule = (
  name: string,
  body: (handles: Handles, open: () => Promise<Loglet>) => Promise<void>,
) => void
export type WriterRules = (rule: WriterRule) => void

export function ruleFor({ it }: ConformanceApi, fixture: LogletFixture): Rule {
  return (name, body) => it(name, () => withLoglet(fixture, body))
}

export function writerRuleFor({ it }: ConformanceApi, fixture: LogletFixture): WriterRule {
  return (name, body) =>
    // A rest parameter, because Jest and Mocha take a declared one for a callback.
    it(name, (...[context]: unknown[]) =>
      withLoglet(fixture, async (first, { openAnother }) => {
        if (openAnother === undefined) return skip(name, context)
        const others: Loglet[] = []
        const open = async (): Promise<Loglet> => {
          const other = await openAnother(first)
          others.push(other)
          return other
        }
        try {
          await body([first, await open(), await open()], open)
        } finally {
          await Promise.all(others.map(other => other.close()))
        }
      }),
    )
}

async function withLoglet(fixture: LogletFixture, body: Parameters<Rule>[1]): Promise<void> {
  const factory = await fixture()
  try {
    const loglet = await factory.create()
    try {
      await body(loglet, factory)
    } finally {
      await loglet.close()
    }
  } finally {
    await factory.cleanup()
  }
}

/** Marks the test as skipped in node:test and Vitest, which pass a context. With other runners, it prints a warning. */
function skip(name: string, context: unknown): void {
  const reason = 'the fixture has no openAnother'
  const runner = context as { readonly skip?: (reason: string) => void } | undefined
  if (typeof runner?.skip === 'function') runner.skip(reason)
  // oxlint-disable-next-line no-console -- the runner shows it with its report
  else console.warn(`skipped "${name}": ${reason}`)
}

/** `length` bytes (at least 8) that are unique to entry `n`. */
export function bytesOf(n: number, length = 24): Uint8Array {
  const bytes = new Uint8Array(Math.max(8, length))
  for (let i = 0; i < bytes.length; i++) bytes[i] = (n * 31 + i * 7) & 0xff
  new DataView(bytes.buffer).setUint32(0, n)
  new DataView(bytes.buffer).setUint32(4, bytes.length)
  return bytes
}

export const entryOf = (n: number, length?: number): Entry => [bytesOf(n, length)]

/** Appends entries `from`, `from + 1`, … concurrently. */
export function appendMany(loglet: Loglet, count: number, from = 0): Promise<Position[]> {
  return Promise.all(Array.from({ length: count }, (_, i) => loglet.append(entryOf(from + i))))
}

/** Everything in `[from, to)`, however many reads it takes; asserts that items are contiguous. */
export async function readAll(
  loglet: Loglet,
  from: number,
  to: number,
  maxBytes = 4096,
): Promise<LogItem[]> {
  const all: LogItem[] = []
  for (let at = from; at < to; ) {
    const items = await loglet.readNext(position(at), position(to), maxBytes)
    assert.ok(items.length > 0, `no item at ${at}, below ${to}`)
    for (const item of items) {
      const start = item.kind === 'entry' ? item.position : item.from
      assert.equal(start, at, 'items are contiguous')
      const end = item.kind === 'entry' ? item.position + 1 : item.to
      assert.ok(end > start && end <= to, `an item extends from ${start} to ${end}`)
      at = end
    }
    all.push(...items)
  }
  return all
}

/** Asserts that `[from, to)` holds exactly the entries with these numbers. */
export async function expectEntries(
  loglet: Loglet,
  from: number,
  numbers: readonly number[],
): Promise<void> {
  const items = await readAll(loglet, from, from + numbers.length)
  assert.equal(items.length, numbers.length)
  items.forEach((item, i) => {
    assert.equal(item.kind, 'entry')
    if (item.kind === 'entry') assert.deepEqual(plain(item.bytes), bytesOf(numbers[i] as number))
  })
}

/** Converts a Buffer to a Uint8Array, so that `deepEqual` compares only the bytes. */
export function plain(bytes: Uint8Array): Uint8Array {
  return Uint8Array.from(bytes)
}

/** The LogletError that a call rejects with. */
export async function failureOf(call: Promise<unknown>): Promise<LogletError> {
  const error: unknown = await call.then(
    () => new Error('the call resolved'),
    reason => reason as unknown,
  )
  assert.ok(error instanceof LogletError, `not a LogletError: ${String(error)}`)
  return error
}

/** True if the promise is still pending after the loglet has served a few other calls. */
export async function staysPending(loglet: Loglet, promise: Promise<unknown>): Promise<boolean> {
  let settled = false
  const markSettled = (): void => {
    settled = true
  }
  promise.then(markSettled, markSettled)
  for (let i = 0; i < 5; i++) await loglet.checkTail()
  return !settled
}

export const range = (from: number, to: number): number[] =>
  Array.from({ length: to - from }, (_, i) => from + i)
