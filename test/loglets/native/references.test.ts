// The origin of an entry gets a reference to it from the sequencer, or the whole entry whenever that is not safe.

import { expect, it, onTestFinished, vi } from 'vitest'
import { LogletSealedError, position } from '../../../loglets/contract.ts'
import { entryBytes } from '../../../loglets/entry-size.ts'
import { verbs } from '../../../loglets/native/messages.ts'
import { SentEntries } from '../../../loglets/native/sent-entries.ts'
import type { Message } from '../../../loglets/ports/net.ts'
import type { Placement } from '../../../loglets/registry.ts'
import { lowerKnobs } from '../../support/lower-knobs.ts'
import { until } from '../../support/until.ts'
import { TestCluster } from './cluster.ts'

const id = '000000-abcdef'
const bytes = 10_000
const entry = (n: number): readonly Uint8Array[] => [Buffer.alloc(bytes, n)]

/**
 * A loglet that n1 sequences, with a client on n2 and a first entry. `omitted` is a field that the receivers of streams
 * do not get, as if they ran a release that ignores it.
 */
async function setUp(omitted = '') {
  const cluster = await TestCluster.of(3)
  onTestFinished(() => cluster.close())
  /** The store streams to n2. While `held` is set, their messages wait there. */
  const toOrigin = { bytes: 0, ends: [] as string[], held: undefined as (() => void)[] | undefined }
  for (const { net } of cluster.nodes) {
    const openStream = net.openStream.bind(net)
    vi.spyOn(net, 'openStream').mockImplementation((to, verb, request, listener) => {
      const fields: Message = { ...request, [omitted]: undefined }
      if (to !== 'n2' || verb !== verbs.store) return openStream(to, verb, fields, listener)
      const onEnd: typeof listener.onEnd = error => {
        toOrigin.ends.push(error.code)
        listener.onEnd(error)
      }
      const stream = openStream(to, verb, fields, { ...listener, onEnd })
      const send = (chunks: readonly Uint8Array[]): boolean => {
        toOrigin.bytes += entryBytes(chunks)
        if (toOrigin.held === undefined) return stream?.send(chunks) === true
        return toOrigin.held.push(() => stream?.send(chunks)) > 0
      }
      return stream && { send, close: () => stream.close() }
    })
  }
  const placement = cluster.at(0).registry.place('native') as Placement
  const local = await cluster.at(0).registry.create(id, 'native', undefined, placement)
  const open = (i: number) => cluster.at(i).registry.open(id, 'native', undefined, placement)
  const replica = () => cluster.at(1).server.findReplica(id, 'disk')
  /** Waits for n2's replica, and compares it with the entries of these numbers. */
  const expectStored = async (numbers: readonly number[]): Promise<void> => {
    await until(() => replica()?.state.tail === numbers.length)
    const items = await replica()?.read(0, numbers.length, 8 << 20)
    const stored = items?.map(item => item.kind === 'entry' && Buffer.from(item.bytes))
    expect(
      stored?.map(each => each && each.equals(Buffer.alloc(bytes, each[0])) && each[0]),
    ).toEqual(numbers)
  }
  const origin = await open(1)
  await origin.append(entry(0))
  await expectStored([0])
  toOrigin.bytes = 0
  return {
    cluster,
    local,
    origin,
    open,
    toOrigin,
    expectStored,
    wholeEntries: () => Math.floor(toOrigin.bytes / bytes),
    keptEntries: () => cluster.at(1).server.sentEntries?.entries.size,
    release: () => {
      const { held = [] } = toOrigin
      toOrigin.held = undefined
      for (const send of held) send()
    },
  }
}

it('sends a node only the entries of other nodes, whichever of its clients appends', async () => {
  const { local, origin, open, expectStored, wholeEntries, keptEntries } = await setUp()
  const [second, other] = await Promise.all([open(1), open(2)])
  const writers = [origin, second, other, second, local, origin]
  const positions = await Promise.all(writers.map((writer, i) => writer.append(entry(i + 1))))
  await expectStored([0, ...writers.map((_, i) => positions.indexOf(position(i + 1)) + 1)])
  expect([wholeEntries(), keptEntries()]).toEqual([2, 0])
})

it.each([
  ['the log server', 'references'],
  ['the sequencer', 'origin'],
])('sends whole entries if %s runs an earlier release', async (_, omitted) => {
  const { origin, toOrigin, expectStored, wholeEntries, keptEntries } = await setUp(omitted)
  for (const n of [1, 2, 3]) await origin.append(entry(n))
  await expectStored([0, 1, 2, 3])
  expect([wholeEntries(), toOrigin.ends]).toEqual([3, []])
  expect(keptEntries()).toBeLessThanOrEqual(1)
})

it('keeps the entries that are committed before the local replica gets them', async () => {
  const { origin, toOrigin, release, expectStored, wholeEntries, keptEntries } = await setUp()
  toOrigin.held = []
  for (const n of [1, 2, 3]) await origin.append(entry(n))
  release()
  await expectStored([0, 1, 2, 3])
  expect([wholeEntries(), keptEntries(), toOrigin.ends]).toEqual([0, 0, []])
})

it('keeps a bounded amount, and gets the rest whole on a new stream', async () => {
  lowerKnobs({ 'replica.sentEntryBytes': 2.5 * bytes })
  const { origin, toOrigin, release, expectStored, wholeEntries, keptEntries } = await setUp()
  toOrigin.held = []
  // More than the new stream sends before its first ack.
  const numbers = Array.from({ length: 500 }, (_, i) => i % 256)
  await Promise.all(numbers.map(n => origin.append(entry(n))))
  expect(keptEntries()).toBe(2)
  release()
  await expectStored([0, ...numbers])
  expect([wholeEntries(), toOrigin.ends]).toEqual([500, ['UNKNOWN_REFERENCE']])
  toOrigin.bytes = 0
  await origin.append(entry(4))
  await expectStored([0, ...numbers, 4])
  expect([wholeEntries(), keptEntries()]).toEqual([0, 0])
})

it('sends no reference to another incarnation, which has other entries under the same numbers', async () => {
  const { cluster, local, origin, open, expectStored, wholeEntries } = await setUp()
  await cluster.restartServer(1)
  await local.append(entry(1))
  await expectStored([0, 1])
  const { sentEntries } = cluster.at(1).server
  for (let request = 0; request < 10; request++) sentEntries?.entries.set(request, entry(99))
  const before = wholeEntries()
  await origin.append(entry(2))
  await (await open(1)).append(entry(3))
  await expectStored([0, 1, 2, 3])
  expect(wholeEntries() - before).toBe(1)
})

it('keeps nothing after a conflict, a seal or a close', async () => {
  const { local, origin, open, toOrigin, keptEntries } = await setUp()
  expect(await origin.appendBelow?.(entry(1), position(1))).toEqual({ next: 1 })
  expect(keptEntries()).toBe(0)
  toOrigin.held = []
  const second = await open(1)
  await second.append(entry(1))
  const inFlight = second.append(entry(2))
  expect(keptEntries()).toBe(2)
  await Promise.all([expect(inFlight).rejects.toThrow('is closed'), second.close()])
  expect(keptEntries()).toBe(0)
  await local.seal()
  await expect(origin.append(entry(3))).rejects.toThrow(LogletSealedError)
  expect(keptEntries()).toBe(0)
})

it('resolves a reference once, and only to an entry of its length', () => {
  const sent = new SentEntries('one')
  const kept = entry(1)
  sent.entries.set(7, kept)
  expect(() => sent.resolve({ request: 7, bytes: bytes - 1 })).toThrow('has no entry')
  expect(sent.resolve({ request: 7, bytes })).toBe(kept)
  expect(() => sent.resolve({ request: 7, bytes })).toThrow('has no entry')
})
