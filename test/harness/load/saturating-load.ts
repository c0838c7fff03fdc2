// An SDK producer with default settings on each node of a lab. It records each ack, to find gaps and lost records.

import type { Client } from '../../../client/index.ts'
import { sumBy } from '../../../wire/statistics.ts'
import type { LabCluster } from '../lab/lab-cluster.ts'
import { bulk, Writer } from './writer.ts'

const topic = 'load'
const partitions = 6
/** A value begins with its record's name. A key would change how the producer fills batches. */
const nameBytes = 16

const locate = (record: { readonly partition: number; readonly offset: number }): number =>
  record.offset * partitions + record.partition

export class SaturatingLoad {
  readonly client: Client
  private readonly writers: readonly Writer[]
  private running: Promise<unknown> | undefined

  private constructor(client: Client, writers: readonly Writer[]) {
    this.client = client
    this.writers = writers
  }

  static async connect(
    cluster: Pick<LabCluster, 'connect'>,
    nodes: readonly string[],
    adminNode = 'n1',
  ): Promise<SaturatingLoad> {
    const client = await cluster.connect(adminNode)
    await client.admin().createTopic(topic, { partitions })
    const writers = nodes.map(async node => {
      const producer = (await cluster.connect(node)).producer()
      return new Writer(node, async (name, bytes) => {
        const value = Buffer.from(bytes)
        value.write(name.padEnd(nameBytes))
        return locate(await producer.send(topic, { value }))
      })
    })
    return new SaturatingLoad(client, await Promise.all(writers))
  }

  get errors(): readonly string[] {
    return this.writers.flatMap(writer => writer.errors)
  }

  get ackedBytes(): number {
    return sumBy(this.writers, writer => writer.ackedBytes)
  }

  /** Each producer keeps this much unacknowledged. */
  start(inFlightBytes: number): void {
    const records = Math.ceil(inFlightBytes / bulk.recordBytes)
    this.running = Promise.all(this.writers.map(writer => writer.saturate(records)))
  }

  /** Waits for the outstanding acks. */
  async stop(): Promise<void> {
    for (const writer of this.writers) writer.stop()
    await this.running
  }

  /** The longest times without an ack in a period: for all producers together, and for a single one. */
  longestGaps(
    from: number,
    to = performance.now(),
  ): { readonly gapMs: number; readonly producerGapMs: number } {
    const longest = (writers: readonly Writer[]): number =>
      Writer.jointGapsMs(writers, from, to).reduce((a, b) => Math.max(a, b))
    return {
      gapMs: longest(this.writers),
      producerGapMs: Math.max(...this.writers.map(writer => longest([writer]))),
    }
  }

  /** @returns the number of acknowledged records @throws unless each is stored once, at its offset */
  async verify(): Promise<number> {
    const positions = new Map<string, number>()
    const options = { from: 'beginning', until: 'end', as: 'bytes' } as const
    for await (const record of this.client.read(topic, options)) {
      const name = new TextDecoder().decode(record.value?.subarray(0, nameBytes)).trimEnd()
      if (positions.has(name)) throw new Error(`record ${name} is stored twice`)
      positions.set(name, locate(record))
    }
    const acked = this.writers.flatMap(writer => writer.acked)
    const lost = acked.filter(({ key, position }) => positions.get(key) !== position)
    if (lost.length > 0)
      throw new Error(`${lost.length} acknowledged records are lost, such as ${lost[0]?.key}`)
    return acked.length
  }
}
