// Reads through the key index against the scan, over random histories with each way to lose or outdate the index. No key
// is a prefix of another, so a read with `keyPrefix` is the same read without the index.

import { cpSync, existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { expect, it, onTestFinished, vi } from 'vitest'
import { checkpointsDir } from '../../../broker/cluster/cluster-node.ts'
import type { PartitionState } from '../../../broker/core/state/topics/topics.ts'
import { Gateway } from '../../../broker/gateway/gateway.ts'
import type { KeyIndexes } from '../../../broker/service/read/key-index/key-indexes.ts'
import { type Client, connect, type ReadOptions } from '../../../client/index.ts'
import { compressBatch, encodeBatch } from '../../../wire/batches/batch.ts'
import {
  copyAfterPowerCut,
  corrupt,
  type StoredBroker,
  storedBroker,
} from '../../support/broker/data-copies.ts'
import { RawClient, withCrc } from '../../support/broker/gateway/raw-client.ts'
import { sideOf } from '../../support/broker/kafka/side-of.ts'
import { FuzzRandom } from '../../support/fuzz/random.ts'
import type { Codec } from '../../support/kafka/codecs.ts'
import type { Side } from '../../support/kafka/side.ts'
import { begin, end, type Producer, transactional, write } from '../../support/kafka/steps.ts'
import { lowerKnobs } from '../../support/lower-knobs.ts'
import { testSeed } from '../../support/seed.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'

const topic = 't'
const setting = 'logloom.key.index'
/** Kafka's batches have the first ten. The last two have the same hash. */
const keys = [...Array.from({ length: 10 }, (_, i) => `key ${i}`), 'é', 'c6wgfc6ra', 'c7pxrz7as']
const gzip = { id: 1, pack: (bytes: Uint8Array) => gzipSync(bytes) } as unknown as Codec

class History {
  comparedRecords = 0
  private readonly random: FuzzRandom
  private readonly gateways = vi.spyOn(Gateway.prototype, 'start')
  private running!: StoredBroker
  private client!: Client
  private raw!: RawClient
  private side!: Side
  private transaction: { producer: Producer; sequences: number[]; isOpen: boolean } | undefined
  private positions: number[] = []
  private backup: string | undefined
  /** Whether the log has a corrupt entry, whose records cannot return. */
  private isDamaged = false
  /** Copies of the index from this and from abandoned histories. */
  private readonly savedIndexes: string[] = []

  constructor(random: FuzzRandom) {
    this.random = random
  }

  private get partitions(): readonly PartitionState[] {
    return this.running.broker.topicByName(topic)?.partitions ?? []
  }

  private get directory(): string {
    return join(this.running.data, 'key-index')
  }

  async start(data: string): Promise<void> {
    const settings = {
      tailCacheBytes: this.random.pick([64 << 10, 1 << 20]),
      logCleanerTailBytes: 0,
      historyMs: 3_600_000,
    }
    this.running = await storedBroker({ data, settings })
    this.client = await connect(this.running.url)
    this.raw = await RawClient.connect(this.running.url)
    this.side = sideOf({ broker: this.running })
    this.transaction = undefined
    this.positions = []
    // This aborts the transaction of the previous start.
    await transactional(this.side)
    await this.raw.call('createTopic', {
      topic,
      ifNotExists: true,
      config: { [setting]: true, 'retention.ms': -1 },
    })
  }

  async stop(): Promise<void> {
    this.side.close()
    await Promise.all([this.client.close(), this.raw.close()])
    await this.running.close()
  }

  /** Each step, with its weight. */
  readonly steps: Readonly<Record<string, readonly [number, () => unknown]>> = {
    compare: [60, () => this.compare()],
    search: [10, () => this.compareSearch()],
    native: [30, () => this.writeNative()],
    partitioned: [10, () => this.publish(keys.map(key => ({ topic, key, value: key })))],
    kafka: [10, () => this.writeKafka()],
    transactional: [10, () => this.writeTransactional()],
    endTransaction: [12, () => this.endTransaction()],
    update: [20, () => this.indexes.update()],
    position: [4, async () => this.positions.push(await this.client.snapshot())],
    trim: [3, () => this.trim()],
    undoTrim: [3, () => this.undoTrim()],
    compact: [3, () => this.compact()],
    addPartition: [
      1,
      () => this.raw.call('alterTopic', { topic, partitions: this.partitions.length + 1 }),
    ],
    disable: [1, () => this.disable()],
    damage: [3, () => this.damage()],
    restart: [10, () => this.restart()],
  }

  /** The index catches up, and keeps little more than the live records. */
  async expectProgress(): Promise<void> {
    const { indexes } = this
    await expect
      .poll(
        async () => {
          await indexes.update()
          return this.partitions.map(state => {
            const { runs = [], next } = indexes.of(state)?.list ?? {}
            const records = runs.reduce((sum, { summary }) => sum + summary.records, 0)
            return next === state.next && records <= (8 / 7) * state.records
          })
        },
        { timeout: 30_000 },
      )
      .not.toContain(false)
  }

  private publish(records: readonly object[]): Promise<unknown> {
    return this.raw.call('publish', { records })
  }

  private get indexes(): KeyIndexes {
    return (this.gateways.mock.contexts.at(-1) as Gateway).keyIndexes
  }

  private async compare(): Promise<void> {
    const { random } = this
    const state = random.pick(this.partitions)
    const { changes, partition, start, next } = state
    const pickOffset = (): number =>
      random.oneIn(2)
        ? Math.min(next, start + random.size(2000))
        : Math.max(0, next - random.size(2000))
    const asOf = random.oneIn(4) ? random.pick(this.positions) : undefined
    const options: ReadOptions = {
      partition,
      from: random.pick<NonNullable<ReadOptions['from']>>([
        'beginning',
        pickOffset(),
        { last: 1 + random.size(700) },
      ]),
      until: random.oneIn(3) ? pickOffset() : 'end',
      ...(asOf !== undefined && { asOf }),
      ...(random.oneIn(4) && { headers: { h: 'x' } }),
      ...(random.oneIn(4) && { maxBytes: 4096 }),
    }
    const key = random.pick(keys)
    const indexed = await this.read({ ...options, key })
    const scanned = await this.read({ ...options, keyPrefix: key })
    // The cleaner has run between the two.
    if (state.changes !== changes) return
    expect(indexed, JSON.stringify({ ...options, key })).toEqual(scanned)
    this.comparedRecords += scanned.records.length
  }

  private async compareSearch(): Promise<void> {
    const { random } = this
    const state = random.pick(this.partitions)
    const { changes, partition } = state
    const [key, order] = [random.pick(keys), random.pick(['oldest', 'newest'] as const)]
    const found: number[] = []
    for await (const { records } of this.client
      .admin()
      .searchRecords(topic, { key, order, limit: random.pick([7, 100]) }))
      found.push(
        ...records.filter(each => each.partition === partition).map(({ offset }) => offset),
      )
    const { records } = await this.read({
      partition,
      keyPrefix: key,
      from: 'beginning',
      until: 'end',
    })
    const offsets = records.map(text => (JSON.parse(String(text)) as number[])[0])
    if (state.changes === changes)
      expect(found).toEqual(order === 'newest' ? offsets.reverse() : offsets)
  }

  /** Where a gap is split depends on the size of a step, so adjacent ones are joined. */
  private async read(options: ReadOptions) {
    const records: unknown[] = []
    const gaps: { type: string; offset: number; next: number }[] = []
    let isCompacted = false
    const onGap: ReadOptions['onGap'] = ({ type, offset, next }) => {
      const last = gaps.at(-1)
      if (type === 'compacted') isCompacted = true
      else if (last?.type === type && last.next === offset) last.next = next
      else gaps.push({ type, offset, next })
    }
    try {
      const reader = this.client.read(topic, { ...options, as: 'text', onCorrupt: 'skip', onGap })
      for await (const { offset, timestamp, key, value, headers } of reader)
        records.push(JSON.stringify([offset, timestamp, key, value, headers]))
      return { records, gaps, isCompacted }
    } catch (error) {
      // The options may be outside the partition.
      const { code } = error as { code: string }
      expect(
        ['OFFSET_OUT_OF_RANGE', 'UNKNOWN_PARTITION', 'INVALID_CONFIG'],
        String(error),
      ).toContain(code)
      return { records, code }
    }
  }

  private async writeNative(): Promise<void> {
    const { random } = this
    const hotKey = random.pick(keys)
    const records = Array.from({ length: 1 + random.size(700) }, () => ({
      key: random.oneIn(30)
        ? null
        : random.oneIn(2)
          ? hotKey
          : random.pick([...keys, `u${random.below(999)}`]),
      value: random.oneIn(20) ? null : `${random.below(1e9)}`.padEnd(random.size(300)),
      timestamp: Date.now() - random.size(100_000),
      headers: Array.from(
        { length: random.below(3) },
        () => ['h', random.pick(['', 'x'])] as const,
      ),
    }))
    let batch = encodeBatch(records, { now: 1 })
    if (random.oneIn(40)) batch = withCrc(batch.fill(0xc1, -1))
    else if (random.oneIn(4)) batch = await compressBatch(batch, 'gzip')
    await this.raw.call('produce', {
      topic,
      partition: random.below(this.partitions.length),
      batch,
    })
  }

  private async writeKafka(): Promise<void> {
    const { random } = this
    const batch = { count: 1 + random.below(10), ...(random.oneIn(3) && { codec: gzip }) }
    await write(this.side, { name: topic, index: random.below(this.partitions.length) }, batch)
  }

  private async writeTransactional(): Promise<void> {
    this.transaction ??= { producer: await transactional(this.side), sequences: [], isOpen: false }
    const { producer, sequences } = this.transaction
    const target = { name: topic, topicId: '', index: this.random.below(this.partitions.length) }
    const baseSequence = sequences[target.index] ?? 0
    sequences[target.index] = baseSequence + 10
    await begin(this.side, producer, target)
    await write(
      this.side,
      target,
      { ...producer, baseSequence, count: 10, attributes: 16 },
      producer.transactionalId,
    )
    this.transaction.isOpen = true
  }

  private async endTransaction(): Promise<void> {
    if (this.transaction?.isOpen !== true) return
    await end(this.side, this.transaction.producer, this.random.oneIn(2))
    this.transaction.isOpen = false
  }

  private async trim(): Promise<void> {
    const { partition, start, next } = this.random.pick(this.partitions)
    await this.raw.call('deleteRecords', {
      topic,
      partition,
      before: Math.min(next, start + this.random.size(1000)),
    })
  }

  /** In between, the index may drop the records, and the broker may restart. */
  private async undoTrim(): Promise<void> {
    const { partition, start, next } = this.random.pick(this.partitions)
    if (start === next || this.isDamaged) return
    await this.endTransaction()
    await this.raw.call('deleteRecords', { topic, partition, before: next })
    await this.writeNative()
    await this.indexes.update()
    const [event] = (await this.client.admin().describeHistory({ limit: 1 })).events
    await this.client.admin().restore({ before: event?.id ?? 0 })
    expect(this.partitions[partition]?.start).toBe(start)
    if (this.random.oneIn(3)) await this.restart()
    for (let i = 0; i < 5; i++) await this.compare()
  }

  /** Reads run beside the pass. */
  private async compact(): Promise<void> {
    await this.raw.call('alterTopic', {
      topic,
      config: { 'cleanup.policy': 'compact', 'min.cleanable.dirty.ratio': 0 },
    })
    this.running.broker.enforceRetention()
    for (let i = 0; i < 10; i++) await this.compare()
    await this.raw.call('alterTopic', { topic, config: { 'cleanup.policy': 'delete' } })
  }

  private async disable(): Promise<void> {
    const { indexes } = this
    await this.raw.call('alterTopic', { topic, config: { [setting]: false } })
    if (this.random.oneIn(2)) await indexes.update()
    await this.writeNative()
    await this.raw.call('alterTopic', { topic, config: { [setting]: true } })
  }

  private async damage(): Promise<void> {
    const { directory, random } = this
    await this.indexes.update()
    if (!existsSync(directory)) return
    const name = random.pick(
      readdirSync(directory, { recursive: true, encoding: 'utf8' }).filter(each =>
        each.endsWith('.run'),
      ),
    )
    if (name === undefined || random.oneIn(5)) return rmSync(directory, { recursive: true })
    const bytes = readFileSync(join(directory, name))
    const at = random.below(bytes.length)
    writeFileSync(
      join(directory, name),
      random.oneIn(3) ? bytes.subarray(0, at) : bytes.fill(0, at, Math.min(bytes.length, at + 512)),
    )
  }

  private async restart(): Promise<void> {
    const { directory, random } = this
    const { data } = this.running
    const kind = random.pick([
      'clean',
      'backup',
      'restore',
      'restore',
      'power cut',
      'corrupt entry',
    ])
    const marker = `marker ${random.below(1e9)}`
    await this.publish([{ topic, key: 'key 0', value: marker }])
    await this.writeNative()
    await this.indexes.update()
    const cut = temporaryDirectory()
    if (kind === 'power cut') {
      copyAfterPowerCut(data, cut)
      if (existsSync(join(data, checkpointsDir)))
        cpSync(join(data, checkpointsDir), join(cut, checkpointsDir), { recursive: true })
    }
    await this.writeNative()
    await this.stop()
    if (existsSync(directory)) this.savedIndexes.push(copyOf(directory))
    if (kind === 'backup' || this.backup === undefined) this.backup = copyOf(data)
    else if (kind === 'restore') {
      // In place, so that the broker may not notice.
      for (const name of directoriesOf(data)) rmSync(join(data, name), { recursive: true })
      for (const name of directoriesOf(this.backup))
        cpSync(join(this.backup, name), join(data, name), { recursive: true })
    } else if (kind === 'corrupt entry') {
      corrupt(data, marker)
      this.isDamaged = true
      for (const name of readdirSync(join(data, 'state')))
        if (name !== 'checkpoints') rmSync(join(data, 'state', name), { recursive: true })
    }
    const next = kind === 'power cut' ? cut : data
    if (this.savedIndexes.length > 0) {
      if (random.oneIn(2)) rmSync(join(next, 'key-index'), { recursive: true, force: true })
      cpSync(random.pick(this.savedIndexes), join(next, 'key-index'), { recursive: true })
    }
    const { recoveredAt } = this.running.broker.history
    await this.start(next)
    if (kind !== 'corrupt entry' || this.running.broker.history.recoveredAt !== recoveredAt) return
    // A checkpoint had the entry. An older index knows its keys, and reports the loss only to their readers.
    await this.stop()
    this.savedIndexes.length = 0
    rmSync(directory, { recursive: true, force: true })
    await this.start(data)
  }
}

function directoriesOf(data: string): readonly string[] {
  const entries = readdirSync(data, { withFileTypes: true })
  return entries
    .filter(each => each.isDirectory() && each.name !== 'key-index')
    .map(({ name }) => name)
}

function copyOf(directory: string): string {
  const copy = temporaryDirectory()
  cpSync(directory, copy, { recursive: true })
  return copy
}

const runs = Array.from({ length: Number(process.env.KEY_INDEX_RUNS ?? 4) }, (_, run) => run)

it.each(runs)('the index gives the result of the scan: run %i', async run => {
  const random = new FuzzRandom(1000 * testSeed + run)
  onTestFinished(() => void vi.restoreAllMocks())
  lowerKnobs({ 'keyIndex.runPostings': random.pick([1, 30, 500]) })
  const history = new History(random)
  await history.start(temporaryDirectory())
  const steps = Object.values(history.steps).flatMap(([weight, step]) =>
    Array<typeof step>(weight).fill(step),
  )
  for (let i = 0; i < 250; i++) await random.pick(steps)()
  await history.expectProgress()
  await history.stop()
  expect(history.comparedRecords).toBeGreaterThan(100)
})
