// Bugs in the history window and in restores, as dedicated tests, which do not change with a scenario as seeds do.

import { expect, it } from 'vitest'
import type { Broker } from '../../../broker/broker.ts'
import { BatchBuilder } from '../../../wire/batches/batch-builder.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { ServiceClient } from '../service/service-client.ts'
import type { ServiceCluster } from '../service/service-cluster.ts'
import { DiskError } from '../sim-disk.ts'
import { simulateHistory, tierTo, type Variant } from './history-cluster.ts'
import { Mistakes } from './mistakes.ts'

interface Context {
  readonly cluster: ServiceCluster
  readonly client: ServiceClient
  readonly broker: Broker
  readonly variant: Variant
}

/** Runs the test without faults, by default on a standalone broker. */
async function simulate(
  test: (context: Context) => Promise<void>,
  overrides: Partial<Variant> = {},
): Promise<void> {
  const variant = {
    isStandalone: true,
    isTiered: false,
    erases: false,
    forcesTrims: false,
    appendsInFlightMax: 4,
    ...overrides,
  }
  await simulateHistory(1, variant, cluster => ({
    clients: [],
    faults: async () => {},
    async verify() {
      const { broker } = await cluster.pick()
      await test({ cluster, client: new ServiceClient(cluster), broker, variant })
    },
  }))
}

/** Runs `work` once a restore point has its floor, and before its checkpoint. */
function beforeNextPoint(broker: Broker, work: () => Promise<unknown>): void {
  const { checkpointer } = broker['engine']
  const writeAndUse = checkpointer.writeAndUse.bind(checkpointer)
  checkpointer.writeAndUse = (use, isFull) => {
    checkpointer.writeAndUse = writeAndUse
    return work().then(() => writeAndUse(use, isFull))
  }
}

/** Undoes the last event. @returns the restore once it has ended */
async function undoLast(client: ServiceClient) {
  const [event] = (await client.read('describeHistory')).events
  let { restore } = await client.write('startRestore', { asOf: { event: event?.id } })
  while (restore.outcome === 'running') {
    const { restores } = await client.read('listRestores', { restoreId: restore.id, waitMs: 1000 })
    restore = restores[0] ?? restore
  }
  return restore
}

it('frees a topic that was deleted while the last restore point of an idle log was written', () =>
  simulate(async ({ broker, client, cluster }) => {
    const topic = await new Mistakes(cluster).createTopic(client, 60, 1000)
    const position = broker.applied
    beforeNextPoint(broker, () => new ServiceClient(cluster).command('deleteTopic', { topic }))
    await client.write('setHistory', { windowMs: 1000 })
    await cluster.clock.sleep(10_000)
    expect(broker.describeLog().trim).toBeGreaterThanOrEqual(position)
  }))

it('reports a full disk as STORAGE_FULL when the window is set', () =>
  simulate(async ({ broker, client }) => {
    const { checkpointer } = broker['engine']
    checkpointer.writeAndUse = () => Promise.reject(new DiskError('ENOSPC', 'a checkpoint'))
    const request = client.send(await client.connect(), 'setHistory', { windowMs: 1000 })
    await expect(request).rejects.toMatchObject({ code: 'STORAGE_FULL' })
  }))

it('does not count it as a failure if the log fills up while a restore point is written', () =>
  simulate(async ({ broker, client, cluster, variant }) => {
    await client.write('setHistory', { windowMs: 1000 })
    beforeNextPoint(broker, async () => {
      variant.space = { name: 'the disk', watermark: 50_000, available: 1000 }
      await cluster.clock.sleep(200)
      throw new LogloomError('STORAGE_FULL', 'the log is full')
    })
    await new Mistakes(cluster).createTopic(client, 1, 10)
    await cluster.clock.sleep(5000)
    expect(variant.space).toBeDefined()
    expect(broker['engine'].tasks.failures.get('history')).toBe(0)
  }))

it('tiers a segment that only the window keeps', () =>
  simulate(
    async ({ broker, client, cluster }) => {
      await client.write('setHistory', { windowMs: 3_600_000 })
      await client.command('deleteTopic', {
        topic: await new Mistakes(cluster).createTopic(client, 5, 1000),
      })
      await client.write('sealLog')
      await cluster.clock.sleep(10_000)
      expect(broker['engine'].options.log.chain.segments[0]).toMatchObject({
        index: 0,
        spec: tierTo,
      })
    },
    { isTiered: true },
  ))

it('keeps the window if only the clock of the maintenance leader is ahead', () =>
  simulate(
    async ({ client, cluster }) => {
      await client.write('setHistory', { windowMs: 60_000 })
      const topic = await new Mistakes(cluster).createTopic(client, 5, 1000)
      const { position } = await client.read('snapshot')
      await client.command('deleteTopic', { topic })
      const leader = cluster.nodes.find(({ broker }) => broker['engine'].isLeader)
      for (const node of cluster.machines.nodes) if (node.id === leader?.name) node.wallMs = 300_000
      await cluster.clock.sleep(15_000)
      expect((await client.read('describeHistory')).oldest?.position).toBeLessThan(position)
    },
    { isStandalone: false },
  ))

it('keeps the restore point of a restore that takes longer than the window', () =>
  simulate(async ({ broker, client, cluster }) => {
    const mistakes = new Mistakes(cluster)
    await client.write('setHistory', { windowMs: 1000 })
    await client.command('deleteTopic', { topic: await mistakes.createTopic(client, 30, 1000) })
    await cluster.clock.sleep(6000)
    expect(broker.describeLog().trim).toBeGreaterThan(0)
    await client.command('deleteTopic', { topic: await mistakes.createTopic(client, 1, 10) })
    const withPast = broker.undo.withPast.bind(broker.undo)
    broker.undo.withPast = async (signal, use) => {
      for (let i = 0; i < 8; i++) {
        await mistakes.createTopic(new ServiceClient(cluster), 30, 1000)
        await cluster.clock.sleep(1000)
      }
      return withPast(signal, use)
    }
    expect(await undoLast(client)).toMatchObject({ outcome: 'restored' })
  }))

it('continues the undo of a group whose replay topic an interrupted attempt has left hidden', () =>
  simulate(async ({ broker, client, cluster }) => {
    await client.write('setHistory', { windowMs: 60_000 })
    const topic = await new Mistakes(cluster).createTopic(client, 1, 10)
    for (const group of ['shipping', 'billing']) {
      await client.write('commitOffsets', { group, offsets: [{ topic, partition: 0, offset: 1 }] })
      const origin = Object.entries({ topic, group, partition: '0', offset: '0' })
      const headers = Object.fromEntries(origin.map(([key, text]) => [`__dlq.errors.${key}`, text]))
      await client.command('publish', { records: [{ topic: 'dlq', partition: 0, headers }] })
    }
    await client.write('replayDeadLetters', { topic: 'dlq', partition: 0, from: 0, to: 2 })
    await client.write('deleteGroup', { group: 'billing' })
    const propose = broker.propose.bind(broker)
    broker.propose = (command, ...rest) => {
      if (command.type !== 'revealTopics') return propose(command, ...rest)
      broker.propose = propose
      return Promise.reject(new LogloomError('OUTCOME_UNKNOWN', 'the append has timed out'))
    }
    expect(await undoLast(client)).toMatchObject({ outcome: 'restored', groups: [{ replays: 1 }] })
    expect(broker).toHaveProperty('propose', propose)
  }))

it('recognizes a retried batch for a partition that only the replaced topic had', () =>
  simulate(async ({ client, cluster }) => {
    await client.write('setHistory', { windowMs: 60_000 })
    const topic = await new Mistakes(cluster).createTopic(client, 1, 10)
    await client.command('deleteTopic', { topic })
    await client.command('createTopic', { topic, partitions: 3 })
    const identity = await client.identity()
    const produce = async (baseSequence: number) => {
      const builder = new BatchBuilder({ bytesMax: 1000, now: 0 })
      builder.tryAppend({ key: 'key', value: 'value' })
      const batch = builder.build({ ...identity, baseSequence })
      return client.send(await client.connect(), 'produce', {
        topic,
        partition: 2,
        partitions: 3,
        batch,
      })
    }
    await produce(0)
    expect(await undoLast(client)).toMatchObject({ topics: [{ partitions: 1, appended: 1 }] })
    expect(await produce(0)).toMatchObject({ duplicate: true })
    await expect(produce(1)).rejects.toMatchObject({
      code: 'STALE_PARTITIONS',
      details: { partitions: 1 },
    })
  }))

it('rejects the appends of a leader that has paused while the next one took its restore over', () =>
  simulate(
    async ({ client, cluster }) => {
      await client.write('setHistory', { windowMs: 60_000 })
      const topic = await new Mistakes(cluster).createTopic(client, 1, 10)
      await client.command('deleteTopic', { topic })
      await client.command('publish', { records: [{ topic, partition: 0, value: 'newer' }] })
      await cluster.converge()
      const former = cluster.nodes.find(({ broker }) => broker.isLeader)
      const resumed = Promise.withResolvers<unknown>()
      let delayed: Promise<unknown> | undefined
      for (const node of cluster.nodes) {
        const propose = node.broker.propose.bind(node.broker)
        node.broker.propose = async (command, ...rest) => {
          if (command.type !== 'restoreBatches') return propose(command, ...rest)
          if (node === former) {
            node.process.pause()
            const decision = resumed.promise.then(() => propose(command, ...rest))
            delayed = decision
            return decision
          }
          former?.process.resume()
          resumed.resolve(undefined)
          await delayed
          return propose(command, ...rest)
        }
      }
      cluster.pick = async () => cluster.rng.pick(cluster.nodes.filter(node => node !== former))
      const restore = await undoLast(new ServiceClient(cluster))
      expect(restore).toMatchObject({ outcome: 'restored', topics: [{ appended: 1 }] })
      expect(await delayed).toMatchObject({ ok: false, code: 'PRODUCER_FENCED' })
    },
    { isStandalone: false },
  ))

it.each([
  ['a standalone broker', true],
  ['a cluster', false],
])('copies the batches that %s is about to trim', (_, isStandalone) =>
  simulate(
    async ({ client, cluster }) => {
      const topic = await new Mistakes(cluster).createTopic(client, 30, 1000)
      const [decided, restored] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
      for (const { broker } of cluster.nodes) {
        const { log } = broker['engine'].options
        const prefixTrim = log.prefixTrim.bind(log)
        log.prefixTrim = async before => {
          if (broker.topicByName(topic) === undefined) {
            decided.resolve()
            await restored.promise
          }
          return prefixTrim(before)
        }
      }
      await client.command('deleteTopic', { topic })
      await decided.promise
      expect(await undoLast(client)).toMatchObject({ outcome: 'restored' })
      restored.resolve()
      await cluster.clock.sleep(2000)
      expect(cluster.machines.newestLog()?.trimPoint).toBeGreaterThan(30)
      const { items } = await client.read('fetch', { stored: true, topic, partition: 0, from: 0 })
      expect(items.filter(item => 'batch' in item)).toHaveLength(30)
    },
    { isStandalone },
  ),
)
