// Dimension: what happens between writing and reading. A step runs once, for the topics of all its cases.

import { join } from 'node:path'
import { createSnapshot } from '../../../broker/cli/snapshot/snapshot-create.ts'
import { restoreSnapshot } from '../../../broker/cli/snapshot/snapshot-restore.ts'
import { pausedConfigKey } from '../../../wire/jobs.ts'
import { FakeTieredStorage } from '../../support/broker/core/maintenance/tiering/tiered-storage.ts'
import { connected } from '../../support/broker/core/snapshot/dump.ts'
import { copyAfterPowerCut } from '../../support/broker/data-copies.ts'
import { until } from '../../support/until.ts'
import type { Model } from './model.ts'
import type { Row } from './pairwise.ts'
import type { TestBroker } from './test-broker.ts'

export interface Step extends Row {
  /** Does the same to the broker's topics and to their models. */
  readonly run: (broker: TestBroker, topics: readonly Model[]) => Promise<void>
  /** Readers that can follow are already running during the step. */
  readonly isLive?: true
  /** Log positions from before it have no meaning afterwards. */
  readonly startsNewLog?: true
}

function compaction(name: string, removesTombstones: boolean): Step {
  return {
    name,
    async run({ client, running: { broker } }, topics) {
      const config = {
        'min.cleanable.dirty.ratio': '0',
        ...(removesTombstones ? { 'delete.retention.ms': '0' } : {}),
      }
      for (const { kind, topic } of topics)
        await client.admin().alterTopic(topic, { ...config, ...kind.compaction.on })
      for (const model of topics) {
        const to = model.compact(removesTombstones)
        await until(() => {
          broker.enforceRetention()
          const state = broker.topicByName(model.topic)?.partitions[0]?.compaction
          return state?.to === to && (!removesTombstones || state.tombstones === 0)
        })
      }
      // Later writes must not be compacted.
      for (const { kind, topic } of topics)
        await client.admin().alterTopic(topic, kind.compaction.off)
    },
  }
}

export const compactions: readonly Step[] = [
  compaction('compaction', false),
  compaction('compaction that removes tombstones', true),
]

export const trim: Step = {
  name: 'trim',
  async run({ client }, topics) {
    // Within the writer's first batch.
    const start = 4
    for (const model of topics) {
      await client.admin().deleteRecords(model.topic, 0, start)
      model.trim(start)
    }
  },
}

const tiering: Step = {
  name: 'tiering',
  async run(broker) {
    const tierTo = 'cheap://store'
    const options = { tierTo, engines: new FakeTieredStorage().engines }
    const position = await broker.client.snapshot()
    await broker.restart({ ...options, tierAfterMs: 1000 })
    await until(async () => {
      const { segments } = await broker.client.admin().describeLog()
      return segments.every(({ spec, start }) => spec === tierTo || start >= position)
    })
    // Empties the tail cache.
    await broker.restart({ ...options, tierAfterMs: -1 })
  },
}

const restore: Step = {
  name: 'snapshot and restore',
  startsNewLog: true,
  async run(broker, topics) {
    const { path } = await connected(broker.running.url, to => createSnapshot(to, broker.root))
    await broker.restart({ data: join(broker.root, 'restored') })
    await connected(broker.running.url, to => restoreSnapshot(to, path))
    for (const model of topics) model.restore()
  },
}

const undoneDeletion: Step = {
  name: 'a deletion that is undone',
  startsNewLog: true,
  async run({ client }, topics) {
    const position = await client.snapshot()
    const names = topics.map(({ topic }) => topic)
    for (const topic of names) await client.admin().deleteTopic(topic)
    const restored = await client.admin().restore({ asOf: position, topics: names })
    for (const { topic, paused } of restored.topics ?? [])
      if (paused) await client.admin().alterTopic(topic, { [pausedConfigKey]: 'false' })
    for (const model of topics) model.restore()
  },
}

export const addedPartitions: Step = {
  name: 'added partitions',
  isLive: true,
  async run({ client }, topics) {
    for (const model of topics)
      await client.admin().createPartitions(model.topic, model.addPartition())
  },
}

const recreation: Step = {
  name: 'a re-created topic',
  async run({ client }, topics) {
    for (const model of topics) {
      await client.admin().deleteTopic(model.topic)
      await model.kind.create(client, model.topic)
      model.recreate()
    }
  },
}

const powerCut: Step = {
  name: 'a power cut',
  async run(broker, topics) {
    const data = join(broker.root, 'cut')
    copyAfterPowerCut(broker.running.data, data)
    await broker.restart({ data })
    for (const model of topics) model.cutPower()
  },
}

export const steps: readonly Step[] = [
  { name: 'nothing', run: async () => {} },
  ...compactions,
  trim,
  tiering,
  restore,
  undoneDeletion,
  addedPartitions,
  recreation,
  powerCut,
]
