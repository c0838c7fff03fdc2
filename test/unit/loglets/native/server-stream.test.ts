// The size of a sequencer's messages and their timeout follow the throughput of the log server.

import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest'
import { AdaptiveTimeouts } from '../../../../loglets/adaptive-timeouts.ts'
import type { LocalServer } from '../../../../loglets/native/log-server.ts'
import type { LinkListener } from '../../../../loglets/native/replica-link.ts'
import { Sequencer } from '../../../../loglets/native/sequencer.ts'
import type { StoreMessage } from '../../../../loglets/native/stream-messages.ts'
import { nodeClock } from '../../../../loglets/ports/node-clock.ts'
import { LocalNet } from './local-net.ts'

beforeEach(
  () =>
    void vi.useFakeTimers({
      toFake: ['setTimeout', 'clearTimeout', 'setImmediate', 'performance'],
    }),
)
afterEach(() => void vi.useRealTimers())

interface Link {
  readonly bytesPerMs: number
  readonly roundTripMs?: number
  /** The duration of a group commit that starts at this time since the first append. */
  readonly syncMs?: (elapsedMs: number) => number
  /** How many of the first messages get no ack. */
  readonly lost?: number
}

/** Replicates `count` entries of `bytes`, and returns the number of entries in each message. */
async function replicate(count: number, bytes: number, link: Link): Promise<readonly number[]> {
  const { bytesPerMs, roundTripMs = 0, lost = 0, syncMs = () => 0 } = link
  const startedAt = performance.now()
  let sync = { from: -Infinity, to: 0 }
  const sizes: number[] = []
  let idleAt = 0
  const transmit = ({ at, entries }: StoreMessage, listener: LinkListener): void => {
    if (entries.length === 0 || sizes.push(entries.length) <= lost) return
    const now = performance.now()
    idleAt = Math.max(idleAt, now) + (entries.length * bytes) / bytesPerMs
    if (idleAt > sync.from) {
      const from = Math.max(idleAt, sync.to)
      sync = { from, to: from + syncMs(from - startedAt) }
    }
    setTimeout(() => listener.onStored(at + entries.length), Math.ceil(sync.to - now) + roundTripMs)
  }
  const localServer: LocalServer = {
    sentEntries: undefined,
    findReplica: () => undefined,
    openLink: (_, listener) => ({ store: message => transmit(message, listener), close: () => {} }),
  }
  const sequencer = new Sequencer({
    id: '000000-abcdef',
    placement: {
      sequencer: { node: 'n1', incarnation: 'a' },
      servers: [{ node: 'n1', store: 'disk' }],
    },
    net: new LocalNet().endpoint('n1'),
    clock: nodeClock,
    timeouts: new AdaptiveTimeouts(nodeClock),
    localServer,
    active: new Set(),
    create: async () => {},
  })
  onTestFinished(() => sequencer.close())
  const entry = [new Uint8Array(bytes)]
  const appends = Array.from({ length: count }, () => sequencer.append(entry, undefined))
  await vi.runAllTimersAsync()
  await Promise.all(appends)
  return sizes
}

it.each([
  { megabytesPerSecond: 10, entries: 10 },
  { megabytesPerSecond: 45, entries: 22 },
  { megabytesPerSecond: 500, entries: 41 },
])(
  'has $entries entries of 100 kB at $megabytesPerSecond MB/s',
  async ({ megabytesPerSecond, entries }) => {
    const sizes = await replicate(200, 100_000, { bytesPerMs: megabytesPerSecond * 1000 })
    expect(Math.max(...sizes)).toBe(entries)
  },
)

it.each([
  { megabytesPerSecond: 0.1, entries: 1 },
  { megabytesPerSecond: 0.5, entries: 3 },
])(
  'shrinks to at most $entries entries of 100 kB at $megabytesPerSecond MB/s',
  async ({ megabytesPerSecond, entries }) => {
    const sizes = await replicate(300, 100_000, { bytesPerMs: megabytesPerSecond * 1000 })
    expect(Math.max(...sizes.slice(-20))).toBeLessThanOrEqual(entries)
  },
)

it.each<[string, Partial<Link>]>([
  ['a round trip of 300 ms', { roundTripMs: 300 }],
  ['a round trip of 800 ms', { roundTripMs: 800 }],
  ['syncs of 130 ms', { syncMs: () => 130 }],
  ['syncs of 900 ms', { syncMs: () => 900 }],
  ['syncs that become slower', { syncMs: elapsedMs => (elapsedMs < 500 ? 130 : 900) }],
])('keeps the usual size with %s', async (_, link) => {
  const sizes = await replicate(400, 100_000, { bytesPerMs: 100_000, ...link })
  expect(Math.min(...sizes.slice(1, -1))).toBe(10)
})

it('has no more entries than a log server accepts', async () => {
  expect(Math.max(...(await replicate(30_000, 100, { bytesPerMs: 500_000 })))).toBe(8192)
})

it('sends each entry once, even if its transfer takes 20 s', async () => {
  expect(await replicate(6, 1_000_000, { bytesPerMs: 50 })).toEqual([1, 1, 1, 1, 1, 1])
})

it('repeats a message that is never acked within 35 s', async () => {
  const startedAt = performance.now()
  expect(await replicate(1, 4_000_000, { bytesPerMs: 100_000, lost: 1 })).toEqual([1, 1])
  // The time is virtual, and includes the last check of the timeout.
  expect(performance.now() - startedAt).toBeLessThan(41_000)
})
