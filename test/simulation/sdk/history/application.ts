// The long-running clients of the history model, each in a process of its own, and what they have seen.

import type { Client, GroupRecord } from '../../../../client/index.ts'
import { hasCode } from '../../../../wire/errors.ts'
import { check } from '../../service/checks.ts'
import type { ClientProcess } from '../client-process.ts'
import type { Simulation } from '../simulation.ts'

export class Application {
  isWriting = true
  /** The recoveries so far that have lost entries. */
  losses = 0
  /** Each acknowledged value of the topic `in`, with the broker's time. A client may report it much later. */
  readonly acked = new Map<string, number>()
  /** The values that each reader has delivered. */
  readonly reads: string[][] = []
  /** The rows of the table `chain`, as its watch has them. */
  watched = new Map<string, string>()
  /** They end once `isWriting` is false. */
  readonly writers: Promise<void>[] = []
  readonly #simulation: Simulation

  constructor(simulation: Simulation) {
    this.#simulation = simulation
    for (const name of ['a', 'b', 'named']) {
      this.writers.push(this.#spawn((client, process) => this.#produce(client, process, name)))
    }
    for (const name of ['x', 'y']) {
      this.writers.push(this.#spawn((client, process) => this.#extendChain(client, process, name)))
      void this.#spawn((client, process) => this.#read(client, process))
      void this.#spawn((client, process) => this.#consume(client, process))
      void this.#spawn((client, process) => this.#work(client, process))
    }
    void this.#spawn((client, process) => this.#watch(client, process))
  }

  /** An error fails the run. */
  #spawn(main: (client: Client, process: ClientProcess) => Promise<void>): Promise<void> {
    const { rng, world } = this.#simulation
    const process = this.#simulation.spawn()
    process.network.latencyMs = rng.pick([0.5, 5, 40])
    return process
      .connect()
      .then(client => main(client, process))
      .catch(error => world.fail(new Error(`${String(main)} failed`, { cause: error })))
  }

  async #produce(client: Client, process: ClientProcess, name: string): Promise<void> {
    const { rng } = this.#simulation
    const create = () =>
      client.producer({
        compressionType: 'none',
        ...(name === 'named' && { transactionalId: name }),
      })
    let producer = create()
    let isFenced = false
    let fencings = 0
    const send = async (value: string): Promise<void> => {
      try {
        const { timestamp } = await producer.send('in', { key: value, value })
        this.acked.set(value, timestamp)
      } catch (error) {
        // Each loss after the first can lose the epoch that the producer got after an earlier one.
        const mayBeFenced = name === 'named' && fencings < this.losses - 1
        if (mayBeFenced && hasCode(error, ['PRODUCER_FENCED'])) isFenced = true
        else if (!hasCode(error, ['OUTCOME_UNKNOWN'])) throw error
        check(process.warnings.length > 0, `the send of ${value} has failed, without a warning`)
      }
    }
    for (let n = 0; this.isWriting; await process.sleep(rng.int(600))) {
      await Promise.all(Array.from({ length: 1 + rng.int(3) }, () => send(`${name}${n++}`)))
      if (!isFenced) continue
      producer = create()
      isFenced = false
      fencings++
    }
  }

  async #read(client: Client, process: ClientProcess): Promise<void> {
    const values: string[] = []
    this.reads.push(values)
    for await (const { value } of client.read('in', { from: 'beginning' })) {
      values.push(String(value))
      await this.#pause(process)
    }
  }

  async #consume(client: Client, process: ClientProcess): Promise<void> {
    const consumer = client.consumer({
      groupId: 'group',
      topics: 'in',
      autoOffsetReset: 'earliest',
      autoCommit: false,
    })
    const handler = async (record: GroupRecord<string>): Promise<void> => {
      await this.#pause(process)
      await client.transaction(tx => {
        tx.send('consumed', { value: record.value })
        tx.commit(record)
      })
    }
    await consumer.run(handler, { order: 'partition', concurrency: 3 })
  }

  async #work(client: Client, process: ClientProcess): Promise<void> {
    const queue = client.queue({
      group: 'queue',
      topics: 'in',
      autoOffsetReset: 'earliest',
      deliveryCountLimit: 100,
    })
    await queue.run(
      async record => {
        await this.#pause(process)
        await client.transaction(tx => {
          tx.send('worked', { value: record.value })
          tx.ack(record)
        })
      },
      { concurrency: 4 },
    )
  }

  /** Each value of the row names the value that it has replaced. */
  async #extendChain(client: Client, process: ClientProcess, name: string): Promise<void> {
    const table = client.table('chain')
    for (let n = 0; this.isWriting; n++) {
      try {
        await table.update('head', async (before = '') => {
          await process.sleep(this.#simulation.rng.int(1500))
          return `${name}${n}<${before.split('<')[0]}`
        })
      } catch (error) {
        if (!hasCode(error, ['OUTCOME_UNKNOWN', 'UNKNOWN_TOPIC'])) throw error
        await process.sleep(100)
      }
    }
  }

  async #watch(client: Client, process: ClientProcess): Promise<void> {
    for (;;) {
      try {
        for await (const { rows } of client.table('chain').watch()) {
          this.watched = new Map([...rows].map(([key, { value }]) => [key, value]))
        }
      } catch (error) {
        // Only the operator creates the table again.
        if (!hasCode(error, ['UNKNOWN_TOPIC'])) throw error
        await process.sleep(100)
      }
    }
  }

  /** Some handlers outlast a recovery. */
  #pause(process: ClientProcess): Promise<void> {
    const { rng } = this.#simulation
    return process.sleep(this.isWriting && rng.chance(0.03) ? rng.int(4000) : 1)
  }
}
