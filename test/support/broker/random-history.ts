// Gives a topic a random history: batches of both formats and of many sizes, transactions, compaction, trims, state
// commits, and corruption in transit and on disk.

import { vi } from 'vitest'
import type { RunningBroker } from '../../../broker/index.ts'
import { VirtualLog } from '../../../loglets/virtual-log/virtual-log.ts'
import { produce } from '../../../wire/kafka/messages/records.ts'
import type { FuzzRandom } from '../fuzz/random.ts'
import { batchOf } from '../kafka/batches.ts'
import type { Side, Topic } from '../kafka/side.ts'
import { begin, end, type Producer, transactional, write } from '../kafka/steps.ts'
import { until } from '../until.ts'
import { type RawClient, rawBatch } from './gateway/raw-client.ts'

export interface HistoryTarget {
  readonly running: RunningBroker
  readonly raw: RawClient
  readonly side: Side
  readonly topic: Topic
  readonly partitions: number
}

const transactionalAttribute = 16

/** @returns a log position within the history */
export async function writeHistory(target: HistoryTarget, random: FuzzRandom): Promise<number> {
  const { running, raw, side, topic, partitions } = target
  const some = (): number[] =>
    Array.from({ length: partitions }, (_, i) => i).filter(i => i === 0 || !random.oneIn(3))
  const producer = await transactional(side)
  const sequences = new Map<number, number>()
  const steps = {
    kafka: async () => {
      const batches = some().map(index => ({ index, records: batchOf({ count: sizeOf(random) }) }))
      const topics = [{ name: topic.name, partitions: batches }]
      await side.prepare(produce, { transactionalId: null, acks: -1, timeoutMs: 10_000, topics }, 9)
    },
    native: async () => {
      const batch = rawBatch([
        { key: `k${random.below(9)}`, value: 'v'.repeat(sizeOf(random) * 20) },
      ])
      const batches = some().map(partition => ({ topic: topic.name, partition, batch }))
      await raw.call('publish', { batches: batches.slice(0, 1 + random.size(partitions)) })
    },
    transaction: () => writeTransactional(target, producer, sequences, random.below(partitions)),
    end: () => end(side, producer, random.oneIn(2)),
    commit: () => raw.call('trimLog', { lsn: 0 }),
    trim: async () => {
      const partition = random.below(partitions)
      const { next = 0 } = running.broker.topicByName(topic.name)?.partitions[partition] ?? {}
      await raw.request('deleteRecords', {
        topic: topic.name,
        partition,
        before: random.below(next / 2),
      })
    },
    compact: () => compact(target),
  }
  const weights = { kafka: 24, native: 2, transaction: 8, end: 4, commit: 2, trim: 1, compact: 0.5 }
  // Some histories lack a kind of step, so that whole reads take the fastest path.
  const choices = Object.entries(weights)
    .filter(([name]) => name === 'kafka' || !random.oneIn(3))
    .flatMap(([name, weight]) => Array<keyof typeof steps>(2 * weight).fill(name as 'kafka'))
  const count = 80
  const marked = count / 2 + random.below(count / 2)
  let position = 0
  for (let i = 0; i < count; i++) {
    await steps[random.pick(choices)]()
    if (i === marked) position = (await raw.call('snapshot'))['position'] as number
  }
  // No compaction may run during the reads that are compared.
  await raw.call('openSnapshot', { holdMs: 600_000, force: true })
  return position
}

/**
 * Makes reads from the log return a flipped byte in some entries. With `isStored`, a read of the whole entry fails its
 * checksum too. The caller MUST restore the mocks.
 */
export function corruptReads(isCorrupt: (lsn: number) => boolean, isStored: boolean): void {
  // oxlint-disable-next-line typescript/unbound-method
  const { readNext, readSlices } = VirtualLog.prototype
  const corruptAt = 300
  vi.spyOn(VirtualLog.prototype, 'readSlices').mockImplementation(async function (
    this: VirtualLog,
    slices,
  ) {
    const results = await readSlices.call(this, slices)
    return slices.map(({ lsn, start }, i) => {
      const bytes = results[i] as Uint8Array
      const isHit = isCorrupt(lsn) && bytes instanceof Uint8Array
      return isHit ? bytes.map((byte, at) => (start + at === corruptAt ? ~byte : byte)) : bytes
    })
  })
  vi.spyOn(VirtualLog.prototype, 'readNext').mockImplementation(async function (
    this: VirtualLog,
    from,
    to,
    ...rest
  ) {
    if (isStored && isCorrupt(from)) return [{ kind: 'gap', gap: 'lost', from, to }]
    return readNext.call(this, from, to, ...rest)
  })
}

/** In records. A few batches are too large to be copied. */
function sizeOf(random: FuzzRandom): number {
  return random.oneIn(200) ? 600 : 1 + random.size(3)
}

async function writeTransactional(
  { side, topic }: HistoryTarget,
  producer: Producer,
  sequences: Map<number, number>,
  index: number,
): Promise<void> {
  const baseSequence = sequences.get(index) ?? 0
  sequences.set(index, baseSequence + 1)
  await begin(side, producer, { ...topic, index })
  const batch = { ...producer, baseSequence, attributes: transactionalAttribute }
  await write(side, { ...topic, index }, batch, producer.transactionalId)
}

async function compact({ running: { broker }, raw, topic }: HistoryTarget): Promise<void> {
  const config = { 'min.cleanable.dirty.ratio': '0', 'segment.bytes': '14' }
  const state = broker.topicByName(topic.name)?.partitions[0]
  const before = state?.compaction.to ?? 0
  const stable = state?.transactions?.unstable ?? Infinity
  if (state === undefined || Math.min(state.next, stable) < before + 20) return
  await raw.call('alterTopic', {
    topic: topic.name,
    config: { ...config, 'cleanup.policy': 'compact' },
  })
  await until(() => {
    broker.enforceRetention()
    return state.compaction.to > before
  })
  await raw.call('alterTopic', { topic: topic.name, config: { 'cleanup.policy': 'delete' } })
}
