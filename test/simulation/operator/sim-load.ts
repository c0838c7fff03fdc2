// An idempotent producer without timeouts: it leaves a broker only if that closes the connection.

import { BatchBuilder } from '../../../wire/batches/batch-builder.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { recordValue, type Write } from '../../support/operator/disk-oracle.ts'
import { checkEqual } from '../service/checks.ts'
import { recordsOf } from '../service/record-model.ts'
import type { Response } from '../service/responses.ts'
import type { SimConnection } from '../service/sim-connection.ts'
import { temporaryErrors } from './sim-commands.ts'
import type { SimDeployment } from './sim-deployment.ts'

const partition = { topic: 'records', partition: 0 }
const pauseMsMax = 1000

export class SimLoad {
  /** Each acknowledged value that was not deleted. The offset is its serial number. */
  readonly acked = new Map<string, Write>()
  isStopped = false
  private readonly deployment: SimDeployment
  private readonly lsns: number[] = []
  private start = 0
  private connection: SimConnection | undefined

  constructor(deployment: SimDeployment) {
    this.deployment = deployment
  }

  get count(): number {
    return this.lsns.length
  }

  async run(): Promise<void> {
    const { clock } = this.deployment
    const config = { 'retention.ms': '-1' }
    await this.send('createTopic', {
      topic: partition.topic,
      partitions: 1,
      config,
      ifNotExists: true,
    })
    const producer = await this.send('initProducer', {})
    while (!this.isStopped) {
      const value = recordValue(this.count)
      const builder = new BatchBuilder({ bytesMax: 1000, now: Math.floor(clock.wall()) })
      builder.tryAppend({ key: 'key', value })
      const batch = builder.build({ ...producer, baseSequence: this.count })
      const { offset, lsn } = await this.send('produce', { ...partition, batch })
      checkEqual(`the offset of ${value}`, offset, this.count)
      this.lsns.push(lsn)
      this.acked.set(value, { lsn, at: clock.now() })
      await clock.latency(pauseMsMax)
    }
  }

  async moveTo(node: string): Promise<void> {
    this.connection = await this.deployment.connect(node)
  }

  /** Deletes the oldest third of the records, and returns the position of the first one that stays. */
  async deleteOldRecords(via: string): Promise<number> {
    if (this.count === 0) return 0
    const before = this.start + Math.floor((this.count - this.start) / 3)
    while (this.start < before) this.acked.delete(recordValue(this.start++))
    await this.deployment.request(via, 'deleteRecords', { ...partition, before })
    return this.lsns[before] as number
  }

  async readBack(via: string): Promise<void> {
    const { request } = this.deployment
    await request(via, 'snapshot', {})
    const values: string[] = []
    for (let from = this.start; from < this.count; ) {
      const { items, next } = await request(via, 'fetch', { ...partition, from })
      values.push(...recordsOf(items).map(({ value }) => value))
      from = next
    }
    checkEqual(`the records on ${via}`, values, [...this.acked.keys()])
  }

  private async send<Op extends string>(op: Op, fields: Frame): Promise<Response<Op>> {
    const { clock, operator, rng, strict } = this.deployment
    for (;;) {
      const response = await strict.call(op, temporaryErrors, async () => {
        const last = this.connection?.node.name
        const others = operator.nodes.filter((node, _, all) => node !== last || all.length === 1)
        if (this.connection?.isOpen !== true) await this.moveTo(rng.pick(others))
        return this.connection?.request(op, fields)
      })
      if (response !== undefined) return response
      await clock.sleep(200)
    }
  }
}
