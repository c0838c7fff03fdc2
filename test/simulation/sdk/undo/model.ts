// The SDK's producer and consumer through mistakes and their undo, on a standalone broker that crashes meanwhile. The
// model is that of the `restores` scenario, whose own clients only follow the SDK's rules.

import type { Admin, Client } from '../../../../client/index.ts'
import { hasCode } from '../../../../wire/errors.ts'
import { check, checkEqual } from '../../service/checks.ts'
import {
  type Deletion,
  defaultPartitions,
  type FoundRecord,
  openOutcome,
  TopicModel,
} from '../../undo/restores/topic-model.ts'
import type { ClientProcess } from '../client-process.ts'
import { type Simulation, simulate } from '../simulation.ts'

const topic = 'orders'
const config = { 'retention.ms': '259200000' }
const settings = {
  numPartitions: defaultPartitions,
  historyMs: 3_600_000,
  retentionCheckIntervalMs: 300,
}

export function runUndoModel(seed: number): Promise<void> {
  return simulate(seed, settings, async simulation => {
    const { rng } = simulation
    const operator = await simulation.spawn().connect()
    const admin = operator.admin()
    const partitions = 1 + rng.int(4)
    await admin.createTopic(topic, { partitions, config })
    const model = new TopicModel(topic, () => simulation.now)
    const [writer, reader] = [simulation.spawn(), simulation.spawn()]
    const consumed = await consume(simulation, reader, model)
    void produce(simulation, writer, model).catch(error => simulation.world.fail(error))
    await simulation.sleep(500)
    for (let left = 3, consumedUntil = 0; left > 0; left--) {
      const [last] = (await admin.describeHistory({ topic })).events
      const deletion = await makeMistake(simulation, admin, model, partitions)
      const { events } = await admin.describeHistory({ topic })
      const event = events.findLast(({ id }) => id > (last?.id ?? 0))
      await simulation.sleep(rng.int(1500))
      await Promise.all([
        admin.restore({ ...event?.restore, before: event?.id ?? 0 }),
        injectFault(simulation, [writer, writer, reader]),
      ])
      const undoneAt = simulation.now
      if (deletion !== undefined) deletion.undoneAt = undoneAt
      await simulation.sleep(500)
      const now = simulation.now
      const required = model.committedIn({ from: deletion ? consumedUntil : undoneAt, to: now })
      await simulation.until('reading each record', 60_000, () =>
        required.every(({ value }) => consumed.has(value)),
      )
      await simulation.until('writing again', 60_000, () =>
        model.committedIn({ from: now, to: Infinity }).some(({ value }) => consumed.has(value)),
      )
      consumedUntil = undoneAt
      const readAt = simulation.now
      model.compare(await readAll(operator), readAt)
      const described = await admin.describeTopic(topic)
      checkEqual('the topic', [described.partitions.length, described.config], [partitions, config])
    }
  })
}

async function makeMistake(
  simulation: Simulation,
  admin: Admin,
  model: TopicModel,
  partitions: number,
): Promise<Deletion | undefined> {
  const kind = simulation.rng.pick(['retention', 'trim', 'deletion', 'deletion'] as const)
  if (kind === 'retention') await admin.alterTopic(topic, { 'retention.ms': '200ms' })
  else if (kind === 'trim') {
    for (const { partition, endOffset } of (await admin.describeTopic(topic)).partitions)
      await admin.deleteRecords(topic, partition, endOffset)
  } else {
    const deletion = model.beginDeletion(partitions)
    await admin.deleteTopic(topic)
    deletion.to = simulation.now
    return deletion
  }
  return undefined
}

/** A severed connection loses the responses in flight, so their requests are repeated after the restore. */
async function injectFault(simulation: Simulation, clients: readonly ClientProcess[]) {
  const { rng } = simulation
  await simulation.sleep(rng.next() * rng.pick([2, 20]))
  if (rng.chance(0.5)) await simulation.outage(rng.int(1000))
  else rng.pick(clients).severConnections()
}

/** A send may fail only because a deletion has reset its lane. */
async function produce(simulation: Simulation, process: ClientProcess, model: TopicModel) {
  const { rng, world } = simulation
  process.network.latencyMs = 20
  const producer = (await process.connect()).producer()
  for (;;) {
    await process.latency(60)
    const outcome = openOutcome(false)
    const record = model.create('sdk', `key ${rng.int(6)}`, outcome)
    record.isInDoubt = true
    producer
      .send(topic, { key: record.key, value: record.value })
      .then(
        ack => {
          model.acknowledge([record], ack)
          model.end(outcome, 'committed')
        },
        (error: unknown) => {
          check(hasCode(error, ['OUTCOME_UNKNOWN', 'UNKNOWN_TOPIC']), String(error))
          model.checkLaneReset('sdk', 0)
          model.end(outcome, 'unknown')
        },
      )
      .catch(error => world.fail(error))
  }
}

async function consume({ rng, world }: Simulation, process: ClientProcess, model: TopicModel) {
  const consumed = new Set<string>()
  const consumer = (await process.connect()).consumer({
    groupId: 'readers',
    topics: [topic],
    as: 'text',
    keyAs: 'text',
    autoOffsetReset: 'earliest',
    autoCommitIntervalMs: rng.pick([200, 5000]),
  })
  consumer
    .run(async ({ key, offset, value }) => {
      await process.latency(rng.chance(0.01) ? 1000 : 5)
      consumed.add(model.observe({ key: String(key), offset, value: String(value) }).value)
    })
    .catch(error => world.fail(new Error(`the consumer has ended: ${String(error)}`)))
  return consumed
}

async function readAll(client: Client): Promise<readonly FoundRecord[]> {
  const options = { from: 'beginning', until: 'end', as: 'text', keyAs: 'text' } as const
  return Array.fromAsync(client.read(topic, options), ({ key, offset, partition, value }) => ({
    key: String(key),
    value: String(value),
    offset,
    partition,
  }))
}
