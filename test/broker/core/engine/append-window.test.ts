// How the proposer's window and entry sizes follow the number of stripes.

import { describe, expect, it } from 'vitest'
import { nextEntryBytes, pacingMs } from '../../../../broker/core/engine/append-window.ts'
import { defaultBrokerSettings } from '../../../../broker/core/engine/broker-options.ts'
import { BrokerWindow } from '../../../../broker/core/engine/broker-window.ts'
import { proposeOne } from '../../../../broker/core/engine/proposal.ts'
import { Proposer } from '../../../../broker/core/engine/proposer.ts'
import { type Entry, LogletSealedError } from '../../../../loglets/contract.ts'
import { entryBytes } from '../../../../loglets/entry-size.ts'
import { nodeClock } from '../../../../loglets/ports/node-clock.ts'
import { AppendError, type VirtualLog } from '../../../../loglets/virtual-log/virtual-log.ts'
import { encodeBatch, readBatchHeader } from '../../../../wire/batches/batch.ts'
import { turn } from '../../../loglets/slow-loglet.ts'

/** A proposer whose appends stay in flight until the test acks them. */
function proposerOn(stripeCount: number, ackMs: (bytes: number) => number = () => 100) {
  let now = 0
  const sizes: number[] = []
  const acks: (() => void)[] = []
  const rejects: ((error: Error) => void)[] = []
  const chain = { segments: [{ index: 0 }] }
  const waitWritable = async (): Promise<void> => {}
  /** Ends the segment, with all appends in flight. */
  const seal = (): void => {
    chain.segments.push({ index: 1 })
    const error = new AppendError(0, new LogletSealedError('sealed', 'unknown'))
    for (const reject of rejects) reject(error)
  }
  const append = (entry: Entry) =>
    new Promise((resolve, reject) => {
      rejects.push(reject)
      const lsn = sizes.push(entryBytes(entry)) - 1
      acks.push(() => {
        now += ackMs(entryBytes(entry))
        resolve({ lsn, segmentIndex: 0 })
      })
    })
  const proposer: Proposer = new Proposer({
    ...defaultBrokerSettings,
    log: { stripeCount, append, chain, waitWritable, copyBytes: 0 } as unknown as VirtualLog,
    clock: { ...nodeClock, now: () => now, wall: () => now },
    defer: fn => fn(),
    node: 'n',
    incarnation: 'i',
    stamp: () => 0,
    appliedBytes: () => 0,
    onCommitted: (_, { parsed }) =>
      proposer.onApplied({
        session: 0,
        sequence: parsed.header.sequence,
        decisions: parsed.commands.map(() => ({ ok: true })),
      } as never),
    onFatal: error => expect.unreachable(error.message),
    onUnavailable: async () => {},
  })
  proposer.onOpened({ id: 0, node: 'n', incarnation: 'i' })
  const produce = (bytes: number): Promise<unknown> => {
    const batch = encodeBatch([{ value: new Uint8Array(bytes) }], { now: 0 })
    const header = readBatchHeader(batch)
    return proposeOne(proposer, { type: 'produce', topicId: 1, partition: 0, batch, header })
  }
  return { sizes, acks, produce, seal }
}

/** Runs a closed loop of producers with the given batch sizes; returns the sizes of the entries. */
async function entriesOf(
  stripes: number,
  batchSizes: readonly number[],
  msPerAck = 100,
): Promise<number[]> {
  const { sizes, acks, produce } = proposerOn(stripes, () => msPerAck)
  const loop = (bytes: number): void => void produce(bytes).then(() => loop(bytes))
  batchSizes.forEach(loop)
  while (sizes.length < 40 * stripes) {
    acks.shift()?.()
    await turn()
  }
  return sizes
}

/** The share of the bytes that each stripe got. */
async function sharesOf(stripes: number, batchSizes: readonly number[]): Promise<number[]> {
  const sizes = await entriesOf(stripes, batchSizes)
  const sum = (values: readonly number[]): number => values.reduce((a, b) => a + b, 0)
  return Array.from(
    { length: stripes },
    (_, stripe) => sum(sizes.filter((_, i) => i % stripes === stripe)) / sum(sizes),
  )
}

describe("the proposer's window", () => {
  it.each([1, 4, 16])(
    'holds 8 large entries for each of %i stripes, within the congestion window',
    stripes => {
      const load = {
        stripes,
        queueBytes: 2e6,
        backlogBytes: 1e7,
        appendMs: 100,
        ownShare: 1,
        copyBytes: 0,
        sinceSentMs: 0,
      }
      const isSent = (appending: number, windowBytes: number): boolean =>
        nextEntryBytes(defaultBrokerSettings, {
          ...load,
          appending,
          appendingBytes: 5e6,
          windowBytes,
        }) !== undefined
      expect([isSent(8 * stripes - 1, 6e6), isSent(8 * stripes, 6e6), isSent(1, 5e6)]).toEqual([
        true,
        false,
        false,
      ])
    },
  )

  it.each([1000, 5000])('keeps a backlog out of a log that stores %i kB/s', async bytesPerMs => {
    const { sizes, acks, produce } = proposerOn(1, bytes => bytes / bytesPerMs)
    for (let i = 0; i < 400; i++) void produce(20_000)
    const inFlightMs: number[] = []
    for (let acked = 0; acked < acks.length; acked++) {
      inFlightMs.push(sizes.slice(acked).reduce((a, b) => a + b) / bytesPerMs)
      acks[acked]?.()
      await turn()
    }
    expect(Math.max(...inFlightMs)).toBeGreaterThan(100)
    expect(Math.max(...inFlightMs)).toBeLessThan(250)
  })

  it('starts again in a new segment, and paces the entries that the seal returned', async () => {
    const { sizes, acks, produce, seal } = proposerOn(1, bytes => bytes / 5000)
    for (let i = 0; i < 400; i++) void produce(20_000)
    for (let acked = 0; acked < 20; acked++) {
      acks[acked]?.()
      await turn()
    }
    const sealed = sizes.slice(20)
    expect(sealed.length).toBeGreaterThan(3)
    const resent = sizes.length
    seal()
    await turn()
    expect(sizes.slice(resent)).toEqual(sealed.slice(0, 1))
    for (let acked = resent; acked < resent + sealed.length; acked++) {
      acks[acked]?.()
      await turn()
    }
    expect(sizes.slice(resent, resent + sealed.length)).toEqual(sealed)
  })

  it.each([1, 3, 9])("is 150 ms of the log's rate for %i writers together", writers => {
    const [bytesPerMs, latencyMs] = [20_000, 10]
    let now = 0
    const window = new BrokerWindow({
      log: { chain: { segments: [{ index: 0 }] } } as unknown as VirtualLog,
      clock: { ...nodeClock, now: () => now, wall: () => now },
      appliedBytes: () => now * bytesPerMs,
    })
    for (let round = 0; round < 100; round++) {
      const sent = window.onSent(1000, window.bytes)
      now += Math.max(latencyMs, (writers * window.bytes) / bytesPerMs)
      for (let session = 0; session < writers; session++) window.onApplied(session)
      window.onAck(sent)
    }
    expect((writers * window.bytes) / bytesPerMs).toBeCloseTo(150, -1)
  })

  it('batches small proposals for stripes until the previous entry is acked', async () => {
    const { sizes, acks, produce } = proposerOn(9)
    for (let i = 0; i < 100; i++) void produce(100)
    expect(sizes).toHaveLength(1)
    acks[0]?.()
    await turn()
    expect(sizes).toHaveLength(2)
    expect(sizes[1]).toBeGreaterThan(99 * 100)
  })

  it('paces small entries for slow stripes, up to the window of a single stripe', () => {
    const load = {
      stripes: 9,
      queueBytes: 100,
      backlogBytes: 900,
      appendMs: 100,
      ownShare: 1,
      copyBytes: 0,
      appendingBytes: 800,
      windowBytes: 65_536,
    }
    const isSent = (appending: number, sinceSentMs: number): boolean =>
      nextEntryBytes(defaultBrokerSettings, { ...load, appending, sinceSentMs }) !== undefined
    expect([isSent(1, pacingMs - 1), isSent(7, pacingMs), isSent(8, 50)]).toEqual([
      false,
      true,
      false,
    ])
  })

  it('sends fewer, larger entries to fast stripes', async () => {
    const batches = Array.from({ length: 80 }, () => 65_000)
    const [slow, fast] = [await entriesOf(5, batches, 100), await entriesOf(5, batches, 1)]
    expect(slow.at(-1)).toBeLessThan(200_000)
    expect(fast.at(-1)).toBeGreaterThan(450_000)
  })

  it.each([
    { stripes: 2, batches: 48, sizeOf: () => 65_000 },
    { stripes: 4, batches: 48, sizeOf: () => 65_000 },
    { stripes: 4, batches: 200, sizeOf: () => 65_000 },
    { stripes: 2, batches: 16, sizeOf: (i: number) => (i % 2 === 0 ? 200_000 : 100) },
  ])(
    'spreads $batches batches evenly over $stripes stripes',
    async ({ stripes, batches, sizeOf }) => {
      const shares = await sharesOf(
        stripes,
        Array.from({ length: batches }, (_, i) => sizeOf(i)),
      )
      expect(Math.max(...shares) * stripes).toBeLessThan(1.1)
    },
  )
})
