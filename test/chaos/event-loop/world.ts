// A broker with a large state, to exercise the worst case of each command.

import { setTimeout as sleep } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { topicRow } from '../../../broker/core/snapshot/rows.ts'
import type { Command } from '../../../broker/core/state/commands.ts'
import { type RunningBroker, startBroker } from '../../../broker/index.ts'
import { type Frame, packFrame } from '../../../wire/frames/frame.ts'
import { encodeBatch, readBatchHeader } from '../../../wire/index.ts'
import { batchesRequest, type Span } from '../../support/broker/core/snapshot/imports.ts'
import { RawClient } from '../../support/broker/gateway/raw-client.ts'
import { createDirectory, removeDirectory } from '../../support/temp-directory.ts'

export interface Sizes {
  /** Topics of one partition. */
  readonly topics: number
  /** Partitions of one topic. */
  readonly partitions: number
  /** Groups of each kind. */
  readonly groups: number
  readonly permissions: number
  /** Only the cases for streams create them. */
  readonly streams: number
}

export const largest: Sizes = {
  topics: 10_000,
  partitions: 10_000,
  groups: 10_000,
  permissions: 10_000,
  streams: 100_000,
}

/** Commands in flight while the state is filled. */
const concurrency = 500

export class World {
  readonly running: RunningBroker
  readonly sizes: Sizes
  private readonly directory: string
  private made = 0
  private readonly snapshots: string[] = []
  private raw: RawClient | undefined

  private constructor(running: RunningBroker, directory: string, sizes: Sizes) {
    this.running = running
    this.directory = directory
    this.sizes = sizes
  }

  static async make(sizes: Sizes): Promise<World> {
    // The same flags as the CLI sets.
    setFlagsFromString('--no-allocation-site-pretenuring --no-parallel-scavenge')
    const directory = createDirectory()
    const running = await startBroker({
      data: directory,
      port: 0,
      logLevel: 'silent',
      stateCommitIntervalMs: 20,
    })
    const world = new World(running, directory, sizes)
    await world.fill()
    return world
  }

  get url(): string {
    return this.running.url
  }

  /** An unused name. */
  name(kind: string): string {
    return `${kind}-${this.made++}`
  }

  async propose(command: Command): Promise<Readonly<Record<string, unknown>>> {
    const decision = await this.running.broker.propose(command)
    if (!decision.ok) throw new Error(`${command.type}: ${decision.message}`)
    return decision.result ?? {}
  }

  async proposeAll(commands: readonly Command[]): Promise<void> {
    for (let i = 0; i < commands.length; i += concurrency)
      await Promise.all(commands.slice(i, i + concurrency).map(command => this.propose(command)))
  }

  /** @returns the topic id */
  async topic(topic: string, partitions = this.sizes.partitions): Promise<number> {
    const made = { topic, partitions, config: {}, ifNotExists: false }
    return (await this.propose({ type: 'createTopic', ...made }))['topicId'] as number
  }

  /** One small batch in each of the partitions, or many in one. */
  async produce(topicId: number, partitions: readonly number[]): Promise<void> {
    const batch = encodeBatch([{ key: 'k', value: 'v' }], { now: 1 })
    const header = readBatchHeader(batch)
    const command = { type: 'produce', topicId, batch, header } as const
    await this.proposeAll(partitions.map(partition => ({ ...command, partition })))
  }

  /** A consumer group with an offset in every partition of the topic. */
  async group(group: string, topicId: number, partitions = this.sizes.partitions): Promise<void> {
    const offsets = this.numbers(partitions).map(p => [topicId, p, 0, -1, ''] as const)
    await this.propose({ type: 'commitOffsets', group, offsets })
  }

  async shareGroup(group: string, topicId: number): Promise<void> {
    const rules = { reset: 'earliest', deliveryCountLimit: 5, keepsDead: false } as const
    await this.propose({ type: 'openShareGroup', group, topics: [topicId], ...rules })
  }

  /** A client for untimed setup. */
  async client(): Promise<RawClient> {
    this.raw ??= await RawClient.connect(this.url)
    return this.raw
  }

  async snapshot(): Promise<string> {
    const reply = await (await this.client()).call('openSnapshot', { security: true })
    this.snapshots.push(reply['snapshot'] as string)
    return reply['snapshot'] as string
  }

  async closeSnapshots(): Promise<void> {
    for (const snapshot of this.snapshots.splice(0))
      await (await this.client()).call('closeSnapshot', { snapshot })
  }

  /** A snapshot page with the row of a topic with many partitions, under a new name. */
  async restoredPage(): Promise<Uint8Array> {
    const topic = this.name('restored')
    const ranges = this.numbers().map((): [number, number] => [0, 1])
    const row = { topic, config: {}, createdAt: 1, epochs: [[ranges.length, []]], ranges }
    return packFrame({ rows: [topicRow(row as never)] })
  }

  /** Starts a restore of one topic and leaves it unfinished. */
  async restored(): Promise<string> {
    const restore = this.name('restore')
    const client = await this.client()
    await client.call('restoreTopic', { restore, index: 0, page: await this.restoredPage() })
    return restore
  }

  /** The `importTopic` request for a topic with many partitions. */
  async importRow(): Promise<Frame> {
    const leaderEpochs = new Uint8Array(8 * this.sizes.partitions)
    const page = await this.restoredPage()
    return { restore: 'import', page, sourceId: 'source', leaderEpochs, copiedAt: 1 }
  }

  /** Starts an import, whose first partition has more batches than one read returns. @returns its request */
  async imported(): Promise<Frame> {
    const client = await this.client()
    const row = await this.importRow()
    await client.call('importTopic', row)
    const spans = this.numbers(600).map((offset): Span => [offset, offset + 1])
    await client.call('restoreBatches', batchesRequest('import', 0, 0, spans, { valueBytes: 2000 }))
    return row
  }

  /** The first page of this kind of a snapshot. */
  async statePage(kind: string): Promise<Uint8Array> {
    const { pages } = await this.running.broker.captureImage(true)
    const found = pages.find(page => page.type === kind)
    if (found === undefined) throw new Error(`no page of ${kind}`)
    return found.page
  }

  /** Resolves once the current state is persisted. */
  async stored(): Promise<void> {
    const { machine, persister } = this.running.broker['engine']
    for (const { applied } = machine; persister.persisted < applied; ) await sleep(5)
  }

  numbers(count = this.sizes.partitions): number[] {
    return Array.from({ length: count }, (_, i) => i)
  }

  async close(): Promise<void> {
    this.raw?.ws.terminate()
    await this.running.close()
    await removeDirectory(this.directory)
  }

  private async fill(): Promise<void> {
    const { groups, permissions, topics } = this.sizes
    const made = { partitions: 1, config: {}, ifNotExists: false }
    await this.proposeAll(
      this.numbers(topics).map(i => ({ type: 'createTopic', topic: `t${i}`, ...made })),
    )
    const wide = await this.topic('wide')
    await this.produce(wide, this.numbers())
    await this.group('wide', wide)
    await this.shareGroup('wide-queue', wide)
    await this.proposeAll(
      this.numbers(groups).flatMap((i): Command[] => [
        { type: 'commitOffsets', group: `g${i}`, offsets: [[1, 0, 0, -1, '']] },
      ]),
    )
    const rules = { reset: 'earliest', deliveryCountLimit: 5, keepsDead: false } as const
    await this.proposeAll(
      this.numbers(groups - 200).map(i => ({
        type: 'openShareGroup',
        group: `q${i}`,
        topics: [1],
        ...rules,
      })),
    )
    const bindings = this.numbers(permissions - 10).map(i => ({
      principal: `User:u${i}`,
      resource: 'topic' as const,
      pattern: 'literal' as const,
      name: `t${i}`,
      operation: 'read' as const,
      permission: 'allow' as const,
    }))
    for (let i = 0; i < bindings.length; i += 500)
      await this.propose({ type: 'createAcls', bindings: bindings.slice(i, i + 500) })
    await this.proposeAll(
      this.numbers(permissions - 10).map(i => ({
        type: 'setQuota',
        principal: `User:u${i}`,
        quota: { connections: 5 },
      })),
    )
  }
}
