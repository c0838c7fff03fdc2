// How the cleaner handles batches of aborted transactions, and how that affects reads as of earlier positions.

import { describe, expect, it } from 'vitest'
import { walkStored } from '../../../../../broker/core/batches/stored-batch.ts'
import { pastResult } from '../../../../../broker/core/engine/read/past-read.ts'
import { Reader } from '../../../../../broker/core/engine/read/reader.ts'
import { TailCache } from '../../../../../broker/core/engine/read/tail-cache.ts'
import {
  AbortedBatches,
  abortedRetentionMs,
} from '../../../../../broker/core/maintenance/cleaner/aborted-batches.ts'
import { Compaction } from '../../../../../broker/core/maintenance/cleaner/compaction.ts'
import { applyFlagLevels } from '../../../../../broker/core/state/apply-flags.ts'
import type { Command } from '../../../../../broker/core/state/commands.ts'
import { compactedTransactionsMax } from '../../../../../broker/core/state/transactions/transaction-ends.ts'
import { DiskPacer } from '../../../../../loglets/file/disk-pacer.ts'
import { nodeClock } from '../../../../../loglets/ports/node-clock.ts'
import { ManualMachine } from '../../../../support/broker/core/engine/manual-machine.ts'
import { transactionalBatch } from '../../engine/kafka-batches.ts'

const signal = new AbortController().signal
const transactionalId = 'x'

class World {
  readonly fed = new ManualMachine()
  readonly topicId: number
  private readonly options = {
    machine: this.fed.machine,
    log: this.fed.log,
    clock: { ...nodeClock, sleep: async () => {} },
    throttle: new DiskPacer(nodeClock).throttle(1e12, () => false),
    now: () => this.fed.stamp,
    isLeader: () => true,
    whileDurable: <T>(work: () => Promise<T>) => work(),
    propose: async (command: Command) => this.fed.propose(command),
  }

  constructor(config: Readonly<Record<string, string>> = {}) {
    this.topicId = this.fed.createTopic(config)
  }

  /** Writes a transaction with one batch per value, all with the key `k`. */
  write(values: readonly string[], commits: boolean, beforeEnd = (): void => {}): void {
    const { fed, topicId } = this
    const made = fed.propose({ type: 'initTransactions', transactionalId, timeoutMs: 1000 })
    if (!made.ok) throw new Error(made.message)
    const producerId = Number(made.result?.['producerId'])
    const producerEpoch = Number(made.result?.['producerEpoch'])
    values.forEach((value, baseSequence) => {
      const maker = { producerId, producerEpoch, baseSequence }
      const batch = transactionalBatch([value], maker, ['k'])
      fed.propose({ type: 'produce', topicId, partition: 0, joins: true, ...batch })
    })
    beforeEnd()
    fed.propose({
      type: 'endTransaction',
      transactionalId,
      producerId,
      producerEpoch,
      commits,
      transaction: 0,
      bumps: true,
    })
  }

  /** Runs `work` as if the log were on remote storage that cannot find the entry at `lsn`. */
  async whileMissing(lsn: number, work: () => Promise<void>): Promise<void> {
    const { log } = this.fed
    const readSlices: typeof log.readSlices = async slices =>
      (await log.readSlices(slices)).map((found, i) =>
        slices[i]?.lsn === lsn ? { gap: 'lost' } : found,
      )
    const chain = { version: 1, segments: [{ start: 0, spec: 's3://logs/log' }] }
    Object.assign(this.options.log, { chain, readSlices })
    await work()
    Object.assign(this.options.log, { readSlices: log.readSlices.bind(log) })
  }

  async compact(): Promise<void> {
    const compaction = new Compaction({
      ...this.options,
      keyBytesMax: 1 << 20,
      tailBytes: 0,
      isTiered: () => false,
      onPass: () => {},
    })
    for (const [topic, partition] of await compaction.due(signal))
      await compaction.run(topic, partition, signal)
  }

  clean(isLeader = (): boolean => true): Promise<void> {
    return new AbortedBatches({ ...this.options, isLeader }).run(signal)
  }

  /** Returns values and gap kinds, preceded by `incomplete` if compaction has passed the position. */
  async read(position?: number): Promise<readonly string[]> {
    const { fed, topicId } = this
    const state = { topics: fed.machine.topics, history: fed.machine.transactions.history }
    const reader = new Reader({
      ...state,
      log: fed.log,
      cache: new TailCache(0),
      onCorruption: (_, detail) => {
        throw new Error(detail)
      },
      sync: async () => {},
    })
    const end = position === undefined ? undefined : reader.past(topicId, 0, position).end
    const found = await reader.read(topicId, 0, 0, 1 << 20, end)
    expect(found.next).toBe(end ?? fed.partition(topicId).next)
    const past =
      position === undefined
        ? undefined
        : pastResult(state, fed.partition(topicId), position, found)
    const { items } = past ?? found
    const seen: string[] = past?.compacted === true ? ['incomplete'] : []
    const visit = ({ value }: { readonly value: Uint8Array | null }): boolean =>
      seen.push(Buffer.from(value ?? []).toString()) > 0
    for (const item of items)
      if (item.kind === 'gap') seen.push(`${item.gap} ${item.offset}-${item.next}`)
      else await walkStored(item.batch, { from: 0, recordBytesMax: 1 << 20, visit })
    return seen
  }
}

describe('batches of aborted transactions', () => {
  it('do not supersede older values, and are removed by compaction', async () => {
    const world = new World({ 'cleanup.policy': 'compact', 'min.cleanable.dirty.ratio': '0' })
    world.write(['old', 'good'], true)
    world.write(['never'], false)
    world.fed.produce(world.topicId, [{ key: 'other', value: 'last' }])
    await world.compact()
    expect(world.fed.index(world.topicId).map(({ base }) => base)).toEqual([1, 3])
    expect(await world.read()).toEqual(['compacted 0-1', 'good', 'compacted 2-3', 'last'])
  })

  it('stay aborted if remote storage misses one for a while', async () => {
    const world = new World()
    world.write(['never'], false)
    world.fed.stamp += abortedRetentionMs + 1
    await world.whileMissing(world.fed.index(world.topicId)[0]?.lsn ?? 0, () => world.clean())
    expect(await world.read()).toEqual(['aborted 0-1'])
    expect(world.fed.index(world.topicId)).toHaveLength(1)
    await world.clean()
    expect(world.fed.index(world.topicId)).toEqual([])
  })

  it('are removed after a delay, along with their abort records', async () => {
    const world = new World()
    const { fed, topicId } = world
    world.write(['a'], true)
    world.write(['never', 'never'], false)
    world.write(['b'], true)
    world.write(['never'], false)
    await world.clean()
    expect(await world.read()).toEqual(['a', 'aborted 1-3', 'b', 'aborted 4-5'])
    fed.stamp += abortedRetentionMs + 1
    fed.propose({ type: 'stamp' })
    await world.clean()
    await fed.commit()
    expect(fed.index(topicId).map(({ base }) => base)).toEqual([0, 3])
    expect(await world.read()).toEqual(['a', 'aborted 1-3', 'b', 'aborted 4-5'])
    const { history } = fed.machine.transactions
    expect([...history.withAborted()]).toEqual([])
    expect(history.oldestAborted(fed.partition(topicId))).toBeUndefined()
    expect((await fed.rebuilt()).digest()).toBe(fed.machine.digest())
  })

  it('are removed with two commands per abort, without waiting for a state commit', async () => {
    const world = new World()
    const { fed, topicId } = world
    for (let i = 0; i < 3; i++) world.write(['never'], false)
    await fed.commit()
    fed.stamp += abortedRetentionMs + 1
    const { applied } = fed.machine
    await world.clean(() => fed.machine.applied < applied + 100)
    expect(fed.machine.applied - applied).toBe(6)
    expect(fed.index(topicId)).toEqual([])
  })
})

it('compaction keeps a tombstone while remote storage misses the value that it deletes', async () => {
  const config = { 'min.cleanable.dirty.ratio': '0', 'delete.retention.ms': '0' }
  const world = new World({ 'cleanup.policy': 'compact', ...config })
  const { fed, topicId } = world
  fed.produce(topicId, [{ key: 'k', value: 'deleted' }])
  fed.produce(topicId, [{ key: 'k', value: null }])
  const errors: unknown[] = []
  await world.whileMissing(fed.index(topicId)[0]?.lsn ?? 0, async () => {
    for (const key of ['a', 'b', 'c']) {
      fed.produce(topicId, [{ key, value: key }])
      await world.compact().catch((error: unknown) => void errors.push(error))
    }
  })
  expect(await world.read()).toEqual(['deleted', '', 'a', 'b', 'c'])
  expect(errors[0]).toMatchObject({ code: 'LOG_LOST' })
  await world.compact()
  expect(await world.read()).not.toContain('deleted')
})

describe('a read as of a position', () => {
  const compact = { 'cleanup.policy': 'compact', 'min.cleanable.dirty.ratio': '0' }
  function finalized(config?: Readonly<Record<string, string>>): World {
    const world = new World(config)
    world.fed.propose({ type: 'finalizeLevel', level: applyFlagLevels.recordsTransactionEnds })
    return world
  }

  it('is the same after aborted batches on both sides of it were removed', async () => {
    const world = finalized()
    world.write(['never'], false)
    world.write(['good'], true)
    const position = world.fed.machine.applied
    world.write(['never'], false)
    expect(await world.read(position)).toEqual(['aborted 0-1', 'good'])
    world.fed.stamp += abortedRetentionMs
    await world.clean()
    expect(world.fed.index(world.topicId)).toHaveLength(1)
    expect(await world.read(position)).toEqual(['aborted 0-1', 'good'])
  })

  it('is incomplete if a transaction that was open there has superseded a record', async () => {
    const world = finalized(compact)
    world.write(['old'], true)
    let position = 0
    world.write(['new'], true, () => {
      position = world.fed.machine.applied
    })
    const committed = world.fed.machine.applied
    world.fed.produce(world.topicId, [{ key: 'other', value: 'last' }])
    await world.compact()
    expect(await world.read(position)).toEqual(['incomplete', 'compacted 0-1', 'aborted 1-2'])
    expect(await world.read(committed)).toEqual(['compacted 0-1', 'new'])
  })

  it('hides transactions that the partition no longer remembers', async () => {
    const world = finalized(compact)
    let position = 0
    world.write(['open'], true, () => {
      position = world.fed.machine.applied
    })
    for (let i = 0; i <= compactedTransactionsMax.value; i++) world.write(['later'], true)
    await world.fed.commit()
    const { topicId } = world
    world.fed.propose({
      type: 'compacting',
      topicId,
      partition: 0,
      to: world.fed.partition(topicId).next,
    })
    expect(await world.read(position)).toEqual(['incomplete', 'compacted 0-1'])
    await world.fed.commit()
    const rows = world.fed.store.range({ low: Uint8Array.of(23), high: Uint8Array.of(24) })
    expect(rows).toHaveLength(compactedTransactionsMax.value + 1)
    const { compacting, historyFrom } = world.fed.partition(topicId)
    expect((await world.fed.rebuilt()).topics.partition(topicId, 0)).toMatchObject({
      compacting,
      historyFrom,
    })
  })

  it('stays complete while a snapshot runs, even if a pass had begun', () => {
    const { fed, topicId } = finalized(compact)
    fed.produce(topicId, [{ key: 'k', value: 'v' }])
    fed.propose({ type: 'holdSnapshot', hold: 'h', ms: 1000, maxMs: 1000, begins: true })
    expect(fed.propose({ type: 'compacting', topicId, partition: 0, to: 1 })).toMatchObject({
      result: { installed: false },
    })
    expect(fed.partition(topicId).compacting).toBeUndefined()
  })
})
