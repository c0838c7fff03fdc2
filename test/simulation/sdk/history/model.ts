// The SDK through a random series of recoveries, at random points of the log. Some clients are unreachable until the
// new history has grown past their positions, or through several recoveries.
//
// At the end, the log has each write once that was acknowledged after the last recovery. Each reader has delivered its
// records, the transactional consumer and queue have copied each exactly once, and no update has used a lost row.

import { expect } from 'vitest'
import type { Client } from '../../../../client/index.ts'
import { type Simulation, simulate } from '../simulation.ts'
import { Application } from './application.ts'

const events = ['restart', 'rollback', 'copy', 'jump', 'power cut', 'wipe'] as const
type Event = (typeof events)[number]

export function runHistoryModel(seed: number): Promise<void> {
  return simulate(seed, { numPartitions: 3 }, async simulation => {
    const { broker, rng } = simulation
    const operator = await simulation.spawn().connect()
    const application = new Application(simulation)
    const clients = simulation.processes.slice(1)
    let lostAt = 0
    for (let left = 1 + rng.int(4); ; left--) {
      await operator.admin().createTable('chain', { ifNotExists: true })
      await simulation.sleep(500 + rng.int(4000))
      if (left === 0) break
      if (rng.chance(0.2)) await addPartition(operator)
      await simulation.sleep(rng.int(1000))
      for (const process of clients) {
        if (rng.chance(0.25) && process.network.stalledUntil < simulation.now - 5000)
          process.stall(rng.int(8000))
      }
      const event = rng.pick(broker.hasLoss ? (['restart', 'power cut', 'wipe'] as const) : events)
      if (event !== 'restart') {
        lostAt = simulation.driver.wall()
        application.losses++
      }
      await recover(simulation, event)
    }
    await simulation.sleep(10_000)
    application.isWriting = false
    await Promise.all(application.writers)
    // A restore can bring back the members and locks of an earlier history, which then time out.
    const count = async (topic: string): Promise<number> =>
      (await readValues(operator, topic)).length
    for (const deadline = simulation.now + 90_000; simulation.now < deadline; ) {
      await simulation.sleep(5000)
      if (Math.min(await count('consumed'), await count('worked')) >= (await count('in'))) break
    }
    await verify(operator, application, lostAt)
    const warnings = clients.flatMap(process => process.warnings)
    if (lostAt === 0) expect(warnings.filter(text => text.includes('HISTORY'))).toEqual([])
  })
}

async function addPartition(operator: Client): Promise<void> {
  const { partitions } = await operator.admin().createTopic('in', { ifNotExists: true })
  await operator.admin().createPartitions('in', partitions + 1)
}

async function recover({ broker, driver, rng }: Simulation, event: Event): Promise<void> {
  const tail = broker.node?.broker.applied ?? 0
  const end = Math.max(1, tail - rng.int(rng.pick([5, 50, tail])))
  broker.kill()
  await driver.sleep(100 + rng.int(1000))
  if (event === 'power cut') await broker.cutPower(end)
  else if (event !== 'restart') await broker.restore(event === 'wipe' ? 0 : end)
  await broker.start({
    firstTopicId: 1 + rng.int(1000),
    directoryCopyId: event === 'copy' ? rng.hex(8) : undefined,
    // The smallest jump is often too small.
    settings: { assumeLoss: event === 'jump', offsetJump: rng.pick([2, 1000, 2 ** 32]) },
  })
}

async function verify(client: Client, application: Application, lostAt: number): Promise<void> {
  const stored = await readValues(client, 'in')
  const isStored = new Set(stored)
  expect(stored.length, 'distinct records').toBe(isStored.size)
  const acked = [...application.acked].flatMap(([value, at]) => (at > lostAt ? value : []))
  expect(new Set(acked.map(value => value[0])).size, 'producers that have continued').toBe(3)
  expect(
    acked.filter(value => !isStored.has(value)),
    'lost writes',
  ).toEqual([])
  for (const values of application.reads) {
    const isRead = new Set(values)
    expect(
      stored.filter(value => !isRead.has(value)),
      'skipped records',
    ).toEqual([])
    if (lostAt === 0) expect(values.length, 'delivered records').toBe(stored.length)
  }
  for (const topic of ['consumed', 'worked']) {
    expect((await readValues(client, topic)).sort(), topic).toEqual(stored.toSorted())
  }
  const chain = await readValues(client, 'chain')
  const links = chain.map(value => value.split('<'))
  expect(
    links.map(([, before]) => before),
    'the values that updates have read',
  ).toEqual(['', ...links.slice(0, -1).map(([own]) => own)])
  expect([...application.watched], 'the watch').toEqual([['head', chain.at(-1)]])
}

async function readValues(client: Client, topic: string): Promise<string[]> {
  const values: string[] = []
  await client.admin().createTopic(topic, { ifNotExists: true })
  for await (const { value } of client.read(topic, { from: 'beginning', until: 'end' })) {
    values.push(String(value))
  }
  return values
}
