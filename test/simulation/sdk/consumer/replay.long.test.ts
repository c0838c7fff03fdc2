// A seeded model of replays. Two groups and a queue share a dead-letter topic, and their handlers keep failing, while
// overlapping replay commands, members and the broker are killed.
//
// Each handler finishes a record in a transaction, so a replay that is lost or repeated changes the number of outputs.
//
// Areas: client/consumer, client/queue, broker/applications/dead-letters

import { expect, it } from 'vitest'
import type { Client, DeadLetterOptions } from '../../../../client/index.ts'
import { pending, readAll } from '../../../broker/applications/dead-letters/helpers.ts'
import { testSeed } from '../../../support/seed.ts'
import { type Simulation, simulate } from '../simulation.ts'

const groups = ['a', 'b', 'queue'] as const
const records = 40
const seeds = Number(process.env['LOGLOOM_TEST_SEEDS'] ?? 4)
const common = { topics: 'orders', autoOffsetReset: 'earliest', onError: () => {} } as const

interface Received {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly key: string | null
  readonly value: string | null
  readonly headers: readonly (readonly [string, Uint8Array])[]
}

const describeRecord = ({ topic, partition, offset, key, value, headers }: Received): string =>
  [topic, partition, offset, key, value, ...headers.map(([name]) => name)].join(' ')

/** A member whose handler writes one output or one dead letter, atomically with its commit. */
async function startMember(simulation: Simulation, group: string, fails: () => boolean) {
  const process = simulation.spawn()
  const client = await process.connect()
  const finish = async (record: Received): Promise<void> => {
    await process.sleep(simulation.rng.next() * 40)
    const { key, value, topic, partition, offset, headers } = record
    const origin = Object.entries({
      topic,
      partition,
      offset,
      group,
      message: `error ${offset % 2}`,
    })
    const added = origin.map(([name, text]) => [`__dlq.errors.${name}`, `${text}`] as const)
    const isFailure = fails()
    if (isFailure && group === 'queue') throw new Error(`error ${offset % 2}`)
    await client.transaction(tx => {
      if (isFailure) tx.send('dlq', { key, value, headers: [...headers, ...added] })
      else tx.send('done', { key: group, value: describeRecord(record) })
      if (group === 'queue') tx.ack(record)
      else tx.commit(record)
    })
  }
  const run = (): Promise<void> =>
    group === 'queue'
      ? client
          .queue({
            group,
            ...common,
            deadLetter: 'dlq',
            deliveryCountLimit: 1,
            recordLockDurationMs: 3000,
          })
          .run(finish)
      : client
          .consumer({ groupId: group, ...common, autoCommit: false, sessionTimeoutMs: 3000 })
          .run(finish)
  // A transaction is rejected after a rebalance, which stops the consumer.
  const restart = (): void => void run().catch(() => process.sleep(100).then(restart))
  restart()
  return process
}

function selectionOf({ rng }: Simulation): DeadLetterOptions {
  const pick = (count: number): number => Math.floor(rng.next() * count)
  return {
    ...(rng.chance(0.4) && { group: groups[pick(3)] as string }),
    ...(rng.chance(0.3) && { key: `k${pick(7)}` }),
    ...(rng.chance(0.3) && { error: `error ${pick(2)}` }),
    ...(rng.chance(0.3) && {
      partition: pick(2),
      offsets: Array.from({ length: 20 }, () => pick(80)),
    }),
  }
}

async function isDrained(client: Client): Promise<boolean> {
  const lags = (await client.admin().listGroups()).map(({ lag }) => lag)
  return lags.join() === '0,0,0' && (await pending(client)).length === 0
}

it.each(Array.from({ length: seeds }, (_, i) => testSeed + i))(
  'each group finishes each record once (seed %i)',
  seed =>
    simulate(seed, {}, async simulation => {
      const { rng } = simulation
      const client = await simulation.spawn().connect()
      await client.admin().createTopics(['orders', 'dlq', 'done'], { partitions: 2 })
      for (let n = 0; n < records; n++)
        await client
          .producer()
          .send('orders', { key: `k${n % 7}`, value: `${n}`, headers: { own: 'x' } })
      const originals = (await readAll(client, 'orders')).map(describeRecord)
      let failureRate = 0.7
      const start = (i: number) =>
        startMember(simulation, groups[i % 3] as string, () => rng.chance(failureRate))
      const members = await Promise.all([0, 1, 2, 3, 4, 5].map(start))
      for (let step = 0; step < 30; step++) {
        await simulation.sleep(rng.next() * 500)
        const commands = [simulation.spawn(), simulation.spawn()]
        for (const command of commands) {
          const admin = (await command.connect()).admin()
          // The outcome shows in the outputs.
          void admin.replayDeadLetters('dlq', selectionOf(simulation)).catch(() => {})
        }
        await simulation.sleep(rng.next() * 60)
        const victim = Math.floor(rng.next() * members.length)
        if (rng.chance(0.5)) commands[0]?.kill()
        if (rng.chance(0.1)) await simulation.outage(500)
        else if (rng.chance(0.3)) members[victim]?.resetConnections()
        else if (rng.chance(0.35)) {
          members[victim]?.kill()
          members[victim] = await start(victim)
        }
        await simulation.sleep(200)
        for (const command of commands) command.kill()
      }
      failureRate = 0
      for (let round = 0; round < 60 && !(await isDrained(client)); round++) {
        await client.admin().replayDeadLetters('dlq')
        await simulation.sleep(2000)
      }
      const done = (await readAll(client, 'done')).map(({ key, value }) => `${key}: ${value}`)
      expect(done.sort()).toEqual(
        groups.flatMap(group => originals.map(each => `${group}: ${each}`)).sort(),
      )
      expect((await readAll(client, 'dlq')).length).toBeGreaterThan(3 * records)
      expect(await readAll(client, 'orders')).toHaveLength(records)
    }),
)
