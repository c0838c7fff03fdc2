// One `consumer.run` and its model. It uses only the public API: handler calls, events and `position`.

import type { Client, Consumer, GroupRecord } from '../../../../client/index.ts'
import { check } from '../../service/checks.ts'
import type { ClientProcess } from '../client-process.ts'
import type { Simulation } from '../simulation.ts'
import { handlerMsMax, type Partition, type PlannedRecord } from './workload.ts'

export interface Group {
  readonly id: string
  readonly partitions: readonly Partition[]
  readonly maxRetries: number
  /** Records whose handler has returned, and those whose last attempt has failed. */
  readonly succeeded: Set<PlannedRecord>
  readonly exhausted: Set<PlannedRecord>
}

/** A partition from an assignment or a seek until the next. */
interface Reading {
  readonly source: Partition
  /** The first record that has not had its last call. */
  first: number
  isPaused: boolean
  readonly calls: Map<PlannedRecord, number>
  readonly done: Set<PlannedRecord>
  /** Since when it has had a record that may start, without any running handler. */
  waitingSince: number
}

export const batchBytes = 32 << 10
const idleMsMax = 1000
const maxBackoffMs = 3000

export class Member {
  readonly consumer: Consumer<Uint8Array>
  readonly process: ClientProcess
  readonly group: Group
  readonly readings = new Map<string, Reading>()
  isClosed = false
  hasEnded = false
  /** Called when a last attempt fails. */
  onExhausted = (): void => {}
  readonly #simulation: Simulation
  readonly #concurrency: number
  readonly #isByKey: boolean
  readonly #maxBytes: number
  /** The ordering units with a running handler. */
  readonly #running = new Map<string, Partition>()
  /** The ordering units whose record waits for a retry, and until when at most. */
  readonly #backoffs = new Map<string, number>()
  /** A retry gets the same object, and belongs to the reading of its first call. */
  readonly #deliveries = new WeakMap<object, Reading>()
  #idleSince: number

  constructor(simulation: Simulation, process: ClientProcess, client: Client, group: Group) {
    const { rng, world } = simulation
    const order = rng.pick(['key', 'partition'] as const)
    this.#simulation = simulation
    this.process = process
    this.group = group
    this.#concurrency = rng.pick([1, 2, 4, 16])
    this.#isByKey = order === 'key' && this.#concurrency > 1
    this.#maxBytes = rng.pick([64 << 10, 4 << 20])
    this.#idleSince = simulation.now
    this.consumer = client.consumer({
      groupId: group.id,
      topics: [...new Set(group.partitions.map(({ topic }) => topic))],
      as: 'bytes',
      keyAs: 'text',
      autoOffsetReset: 'earliest',
      autoCommitIntervalMs: rng.pick([200, 5000]),
      sessionTimeoutMs: 6000,
      rebalanceTimeoutMs: 6000,
      maxBytes: this.#maxBytes,
    })
    this.#trackAssignment()
    const retry = {
      [rng.pick(['maxRetries', 'attempts'])]: group.maxRetries,
      backoffMs: rng.pick([10, maxBackoffMs]),
      maxBackoffMs,
    }
    const options = { concurrency: this.#concurrency, order, retry, deadLetter: `${group.id}.dlq` }
    this.consumer
      .run(record => this.#handle(record), options)
      .then(() => {
        check(this.isClosed, 'it resolved')
        this.hasEnded = true
      })
      .catch(error => process.alive && world.fail(new Error(`run ended: ${String(error)}`)))
  }

  /** Call this after an assignment or a seek. */
  restart(source: Partition): void {
    this.readings.set(source.name, {
      source,
      first: this.consumer.position(source.topic, source.partition) ?? 0,
      isPaused: this.readings.get(source.name)?.isPaused ?? false,
      calls: new Map(),
      done: new Set(),
      waitingSince: this.#simulation.now,
    })
  }

  /** Call this periodically. Unless `isHealthy`, records may be unable to arrive. */
  checkProgress(isHealthy: boolean): void {
    const { now } = this.#simulation
    const busy = new Set(this.#running.values())
    const waiting: string[] = []
    // One round over the partitions, in which a few handlers take their maximum.
    const delayMsMax = idleMsMax + 3 * handlerMsMax + (200 * this.readings.size) / this.#concurrency
    for (const reading of this.readings.values()) {
      const { name } = reading.source
      const record = isHealthy ? this.#startable(reading) : undefined
      if (record !== undefined) waiting.push(`${name} ${record.offset}`)
      if (record === undefined || busy.has(reading.source)) reading.waitingSince = now
      check(now - reading.waitingSince < delayMsMax, `other partitions delay ${name}`)
      this.#checkMemory(reading)
    }
    if (waiting.length === 0 || this.#running.size === this.#concurrency) this.#idleSince = now
    check(
      now - this.#idleSince < idleMsMax,
      `idle handlers: ${this.#running.size} of ${this.#concurrency} run while ${waiting[0]} waits`,
    )
  }

  #checkMemory({ source, first, done }: Reading): void {
    const position = this.consumer.position(source.topic, source.partition) ?? 0
    const decoded = source.records.slice(first, position).filter(record => !done.has(record))
    const bytes = (decoded.length - 17 * this.#concurrency) * source.valueBytes
    check(
      bytes <= this.#maxBytes + (256 << 10),
      `memory: ${decoded.length} records of ${source.name} are decoded`,
    )
  }

  /** A record that may start now, among those that fit in the partition's share of `maxBytes`. */
  #startable({ source, first, done, isPaused }: Reading): PlannedRecord | undefined {
    if (isPaused) return undefined
    const { now } = this.#simulation
    const count = this.#maxBytes / this.group.partitions.length / (source.valueBytes + 300)
    return source.records.slice(first, first + Math.max(1, count)).find(record => {
      const unit = this.#unit(source, record)
      const isBusy = this.#running.has(unit) || (this.#backoffs.get(unit) ?? 0) > now
      return !isBusy && !done.has(record) && record.writtenAt < now
    })
  }

  #unit({ name }: Partition, { key }: PlannedRecord): string {
    return this.#isByKey ? `${name} ${key}` : name
  }

  #trackAssignment(): void {
    this.consumer.on('assigned', assigned => {
      const names = new Set(assigned.map(partitionName))
      for (const source of this.group.partitions) if (names.has(source.name)) this.restart(source)
    })
    for (const event of ['revoked', 'lost'] as const) {
      this.consumer.on(event, gone => {
        for (const each of gone) this.readings.delete(partitionName(each))
      })
    }
  }

  async #handle(delivered: GroupRecord<Uint8Array>): Promise<void> {
    if (!this.process.alive) return
    let reading: Reading
    try {
      reading = this.#checkStart(delivered)
    } catch (error) {
      return this.#simulation.world.fail(error)
    }
    const { source, calls, done } = reading
    const record = source.records[delivered.offset] as PlannedRecord
    const [unit, call] = [this.#unit(source, record), (calls.get(record) ?? 0) + 1]
    calls.set(record, call)
    reading.waitingSince = this.#simulation.now
    this.#backoffs.delete(unit)
    this.#running.set(unit, source)
    if (record.isSynchronous) {
      this.process.block(record.ms)
      this.#idleSince = this.#simulation.now
    } else if (record.ms > 0) await this.process.sleep(record.ms)
    this.#running.delete(unit)
    const fails = call <= record.failures
    if (fails && call <= this.group.maxRetries)
      this.#backoffs.set(unit, this.process.now() + maxBackoffMs)
    else {
      done.add(record)
      while (done.has(source.records[reading.first] as PlannedRecord)) reading.first++
      this.group[fails ? 'exhausted' : 'succeeded'].add(record)
      if (fails) this.onExhausted()
    }
    if (fails) throw new Error('planned failure')
  }

  #checkStart(delivered: GroupRecord<Uint8Array>): Reading {
    const where = `${partitionName(delivered)} ${delivered.offset}`
    const retried = this.#deliveries.get(delivered)
    const reading = retried ?? this.readings.get(partitionName(delivered))
    check(reading !== undefined && !delivered.signal.aborted, `call after revocation: ${where}`)
    const { source, first, calls, done } = reading
    const record = source.records[delivered.offset] as PlannedRecord
    const unit = this.#unit(source, record)
    check(this.#running.size < this.#concurrency, `concurrency exceeded by ${where}`)
    check(!this.#running.has(unit), `order: ${where} overlaps another handler`)
    check(record.offset >= first && !done.has(record), `attempts: one call too many for ${where}`)
    check(this.readings.get(source.name)?.isPaused !== true, `call during a pause: ${where}`)
    if (retried !== undefined) return reading
    check(!this.isClosed && !calls.has(record), `unexpected delivery of ${where}`)
    const skipped = source.records
      .slice(first, record.offset)
      .find(earlier => !done.has(earlier) && this.#unit(source, earlier) === unit)
    check(
      skipped === undefined,
      `order: ${where} starts before the last attempt of ${skipped?.offset}`,
    )
    this.#deliveries.set(delivered, reading)
    return reading
  }
}

export const partitionName = (of: { readonly topic: string; readonly partition: number }): string =>
  `${of.topic}[${of.partition}]`
