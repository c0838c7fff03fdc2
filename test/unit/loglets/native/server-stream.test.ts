// The size of a sequencer's messages follows the throughput of the log server.

import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest'
import { AdaptiveTimeouts } from '../../../../loglets/adaptive-timeouts.ts'
import type { LocalServer } from '../../../../loglets/native/log-server.ts'
import type { LinkListener } from '../../../../loglets/native/replica-link.ts'
import { Sequencer } from '../../../../loglets/native/sequencer.ts'
import type { StoreMessage } from '../../../../loglets/native/stream-messages.ts'
import { nodeClock } from '../../../../loglets/ports/node-clock.ts'
import { LocalNet } from './local-net.ts'

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] }))
afterEach(() => void vi.useRealTimers())

/** The most entries in a message, if the server stores `count` entries of `bytes` at `bytesPerMs`. */
async function largestMessage(count: number, bytes: number, bytesPerMs: number): Promise<number> {
  const messages: StoreMessage[] = []
  let listener: LinkListener | undefined
  const localServer: LocalServer = {
    sentEntries: undefined,
    findReplica: () => undefined,
    openLink: (_, linkListener) => {
      listener = linkListener
      return { store: message => void messages.push(message), close: () => {} }
    },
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
  await vi.advanceTimersByTimeAsync(0)
  for (const { at, entries } of messages) {
    await vi.advanceTimersByTimeAsync((entries.length * bytes) / bytesPerMs)
    listener?.onStored(at + entries.length)
  }
  await Promise.all(appends)
  return Math.max(...messages.map(({ entries }) => entries.length))
}

it.each([
  { megabytesPerSecond: 10, entries: 10 },
  { megabytesPerSecond: 45, entries: 22 },
  { megabytesPerSecond: 500, entries: 41 },
])(
  'has $entries entries of 100 kB at $megabytesPerSecond MB/s',
  async ({ megabytesPerSecond, entries }) => {
    expect(await largestMessage(200, 100_000, megabytesPerSecond * 1000)).toBe(entries)
  },
)

it('has no more entries than a log server accepts', async () => {
  expect(await largestMessage(30_000, 100, 500_000)).toBe(8192)
})
