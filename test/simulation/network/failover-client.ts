// A client that writes a record to its own partition, reads it back, and records how long both took. Like the SDK, it
// leaves a broker that closes the connection, hangs, or reports `unavailable` while another one serves. Its own
// connections have no faults.

import { BatchBuilder } from '../../../wire/batches/batch-builder.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { temporaryErrors } from '../operator/sim-commands.ts'
import type { SimDeployment } from '../operator/sim-deployment.ts'
import { checkEqual } from '../service/checks.ts'
import { recordsOf } from '../service/record-model.ts'
import type { Response } from '../service/responses.ts'
import { SimConnection } from '../service/sim-connection.ts'

/** A write or a read, with its retries. */
export interface Operation {
  readonly kind: 'write' | 'read'
  readonly startedAt: number
  endedAt?: number
}

export const topic = 'records'
/** The SDK's default `brokerTimeoutMs`, and the interval of its checks. */
const hangMsMax = 3000
const retryMs = 200
const pauseMsMax = 2000

export class FailoverClient {
  /** The broker that it starts on. */
  readonly home: string
  readonly operations: Operation[] = []
  /** When a broker last told it to move. */
  hintedAt = Number.NEGATIVE_INFINITY
  broker: string
  isStopped = false
  private readonly deployment: SimDeployment
  private readonly partition: { readonly topic: string; readonly partition: number }
  private readonly acked: string[] = []
  private connection: SimConnection | undefined
  private isPinned = false

  constructor(deployment: SimDeployment, home: string, partition: number) {
    this.deployment = deployment
    this.home = home
    this.broker = home
    this.partition = { topic, partition }
  }

  async run(): Promise<void> {
    const { acked, partition } = this
    const { clock } = this.deployment
    const producer = await this.send('initProducer', {})
    while (!this.isStopped) {
      const value = `${this.home} ${acked.length}`
      const builder = new BatchBuilder({ bytesMax: 1000, now: Math.floor(clock.wall()) })
      builder.tryAppend({ value })
      const batch = builder.build({ ...producer, baseSequence: acked.length })
      const { offset } = await this.time('write', this.send('produce', { ...partition, batch }))
      checkEqual(`the offset of "${value}"`, offset, acked.length)
      acked.push(value)
      await this.time('read', this.readBack(offset))
      await clock.latency(pauseMsMax)
    }
  }

  /** From now on, it uses only its first broker. */
  pin(): void {
    this.isPinned = true
    if (this.broker !== this.home) this.moveTo(this.home)
  }

  /** Reacts to the hints of its broker, and to a broker that hangs. Call it regularly. */
  checkBroker(): void {
    const { connection } = this
    if (connection?.isOpen !== true) return
    const isHinted = connection.pushes
      .splice(0)
      .some(({ op }) => op === 'unavailable' || op === 'slow')
    if (isHinted) this.hintedAt = this.deployment.clock.now()
    if (isHinted || connection.node.process.pausedMs >= hangMsMax) this.failOver()
  }

  /** Checks that the partition has exactly the acknowledged records from that offset on. */
  async readBack(start: number): Promise<void> {
    const values: string[] = []
    for (let from = start; from < this.acked.length; ) {
      const { items, next } = await this.retry('fetch', async connection => {
        await connection.request('snapshot', {})
        return connection.request('fetch', { ...this.partition, from })
      })
      if (next === from) break
      values.push(...recordsOf(items).map(({ value }) => value))
      from = next
    }
    checkEqual(`the partition on ${this.broker}`, values, this.acked.slice(start))
  }

  private failOver(): void {
    const { deployment } = this
    if (this.isPinned) return
    const serving = deployment.operator.nodes.filter(name => {
      const { node } = deployment.machine(name)
      if (name === this.broker || node?.process.pausedMs !== 0) return false
      return node.broker.isReady && !node.context.cluster?.brokers.shouldAvoid()
    })
    if (serving.length > 0) this.moveTo(deployment.rng.pick(serving))
  }

  private moveTo(broker: string): void {
    this.deployment.print(`the client of ${this.home} moves from ${this.broker} to ${broker}`)
    this.deployment.count('a client has moved')
    this.broker = broker
    this.connection?.close()
  }

  private async time<T>(kind: Operation['kind'], work: Promise<T>): Promise<T> {
    const { clock } = this.deployment
    const operation: Operation = { kind, startedAt: clock.now() }
    this.operations.push(operation)
    const result = await work
    operation.endedAt = clock.now()
    const tookMs = Math.round(operation.endedAt - operation.startedAt)
    if (tookMs > retryMs) this.deployment.print(`a ${kind} on ${this.broker} took ${tookMs} ms`)
    return result
  }

  private send<Op extends string>(op: Op, fields: Frame): Promise<Response<Op>> {
    return this.retry(op, connection => connection.request(op, fields))
  }

  private async retry<T>(
    name: string,
    work: (connection: SimConnection) => Promise<T>,
  ): Promise<T> {
    const { clock, strict } = this.deployment
    for (;;) {
      const result = await strict.call(name, temporaryErrors, async () => {
        if (this.connection?.isOpen !== true) await this.connect()
        return this.connection && work(this.connection)
      })
      if (result !== undefined) return result
      await clock.latency(retryMs)
    }
  }

  private async connect(): Promise<void> {
    const { node } = this.deployment.machine(this.broker)
    this.connection = node && new SimConnection(this.deployment, node)
    if (this.connection === undefined) this.failOver()
    else await this.connection.request('hello', { protocol: 1, client: this.home, failover: true })
  }
}
