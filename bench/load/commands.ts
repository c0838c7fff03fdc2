// The commands of a load generator process. Each method is one command, whose arguments and result are JSON. Commands
// other than `produce` and `start` use the first target.

import { setTimeout as sleep } from 'node:timers/promises'
import { Counter } from './counter.ts'
import type { Driver, Replay, Sender } from './drivers/driver.ts'
import type { Limit, Load, LoadResult, Subscribers } from './load.ts'
import { Meter } from './meter.ts'
import { checkEvent } from './records.ts'
import { runShape } from './shapes.ts'
import { type Received, subscribe } from './subscribers.ts'
import { Tally, type Totals } from './tally.ts'

/** What the group or the subscribers of this process receive. */
interface Deliveries {
  readonly counter: Counter
  readonly perRecord: number
  expected: number
}

/** An SQL query counts its records only at its end. */
const stallMs = 30_000

export class Commands {
  readonly #drivers: readonly Driver[]
  #background: { readonly meter: Meter; readonly done: Promise<void> } | undefined
  #deliveries: Deliveries | undefined
  #received: Received | undefined
  #leave: (() => Promise<unknown>) | undefined

  constructor(drivers: readonly Driver[]) {
    this.#drivers = drivers
  }

  create(topic: string, partitions: number): Promise<void> {
    return this.#operation('create')(topic, partitions)
  }

  /** Runs a load up to its limit, and waits for all acks. */
  async produce(load: Load, limit: Limit): Promise<LoadResult> {
    const senders = this.#senders(load)
    const meter = new Meter(limit, load)
    await runShape(load.shape, senders, meter)
    return meter.take()
  }

  /** Runs a load until `finish`. */
  async start(load: Load): Promise<void> {
    if (this.#background !== undefined) throw new Error('a load is already running')
    const senders = this.#senders(load)
    const meter = new Meter(undefined, load)
    this.#background = { meter, done: runShape(load.shape, senders, meter) }
  }

  /** The figures of the running load since the previous sample. */
  async sample(): Promise<LoadResult> {
    if (this.#background === undefined) throw new Error('no load is running')
    return this.#background.meter.take()
  }

  /** Ends the running load, waits for its acks, and takes a last sample. The clients stay connected. */
  async finish(): Promise<LoadResult> {
    this.#background?.meter.stop()
    await this.#background?.done
    const result = await this.sample()
    this.#background = undefined
    return result
  }

  /** See {@link Driver.read}. */
  async read(topic: string, records: number, as: 'bytes' | 'json'): Promise<LoadResult> {
    const meter = new Meter()
    await this.#operation('read')(topic, records, as)
    meter.ack(records)
    return meter.take()
  }

  /** See {@link Driver.replay}. Its clients stay connected until `leave`. If it stalls, the process fails. */
  async replay(replay: Replay): Promise<Totals> {
    const tally = new Tally()
    let seen = 0
    const watchdog = setInterval(() => {
      if (tally.records === seen)
        throw new Error(`the replay has stalled after ${seen} of ${replay.records} records`)
      seen = tally.records
    }, stallMs)
    this.#leave = await this.#operation('replay')(replay, tally)
    clearInterval(watchdog)
    return tally
  }

  /** See {@link Driver.work}. The jobs are events. */
  async work(
    topic: string,
    jobs: number,
    concurrency: number,
    handlerMs: number,
  ): Promise<LoadResult> {
    const meter = new Meter()
    await this.#operation('work')(topic, jobs, concurrency, jobHandler(handlerMs))
    meter.ack(jobs)
    return meter.take()
  }

  /** Works on jobs until the process ends. `sample` counts them. */
  async startWork(topic: string, concurrency: number, handlerMs: number): Promise<void> {
    const meter = new Meter()
    const handle = jobHandler(handlerMs)
    const done = this.#operation('work')(topic, Infinity, concurrency, async value => {
      await handle(value)
      meter.ack(1)
    })
    this.#background = { meter, done }
  }

  /** Joins a new consumer group, and waits until it has handled `records` events. It runs until `leave`. */
  async join(topic: string, records: number): Promise<LoadResult> {
    const meter = new Meter()
    const counter = new Counter()
    this.#deliveries = { counter, perRecord: 1, expected: records }
    this.#leave = await this.#operation('join')(topic, async value => {
      checkEvent(value)
      counter.add()
    })
    await counter.reached(records)
    meter.ack(records)
    return meter.take()
  }

  async leave(): Promise<void> {
    await this.#leave?.()
    this.#leave = undefined
    this.#deliveries = undefined
  }

  /** Needs no target. */
  async subscribe(subscribers: Subscribers): Promise<void> {
    this.#received = await subscribe(subscribers)
    if (subscribers.countsEvents)
      this.#deliveries = {
        counter: this.#received.events,
        perRecord: subscribers.count,
        expected: 0,
      }
  }

  /** The bytes that the subscribers have received so far. */
  async receivedBytes(): Promise<number> {
    return this.#received?.bytes ?? 0
  }

  #operation<K extends keyof Driver>(name: K): NonNullable<Driver[K]> {
    const operation = this.#drivers[0]?.[name]
    if (operation === undefined) throw new Error(`the target does not support ${name}`)
    return operation
  }

  #senders(load: Load): readonly Sender[] {
    const senders = this.#drivers.flatMap(({ sender: createSender }, position) => {
      if (load.target !== undefined && load.target !== position) return []
      if (createSender === undefined) throw new Error('the target does not support sending')
      const length = load.producers ?? 1
      const sender = joinSenders(Array.from({ length }, (_, i) => createSender(load, position, i)))
      return [load.awaitsDelivery ? this.#awaitingDelivery(sender) : sender]
    })
    if (senders.length === 0) throw new Error('the load has no target')
    return senders
  }

  #awaitingDelivery(sender: Sender): Sender {
    const deliveries = this.#deliveries
    if (deliveries === undefined) throw new Error('awaitsDelivery needs a group or subscribers')
    return {
      records: sender.records,
      send: () => {
        deliveries.expected += sender.records * deliveries.perRecord
        return Promise.all([sender.send(), deliveries.counter.reached(deliveries.expected)])
      },
    }
  }
}

function jobHandler(ms: number): (value: unknown) => Promise<void> | undefined {
  return value => {
    checkEvent(value)
    return ms === 0 ? undefined : sleep(ms)
  }
}

function joinSenders(senders: readonly Sender[]): Sender {
  if (senders.length === 1) return senders[0] as Sender
  return {
    records: senders.reduce((sum, { records }) => sum + records, 0),
    send: () => Promise.all(senders.map(sender => sender.send())),
  }
}
