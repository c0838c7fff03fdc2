// A writer for each node, which never fails over, so that each node that acknowledges writes is noticed. Also a reader.

import { runAfter } from '../../../loglets/ports/timers.ts'
import { recordValue } from '../../support/operator/disk-oracle.ts'
import type { SimClient } from '../operator/sim-client.ts'
import { temporaryErrors } from '../operator/sim-commands.ts'
import { recordsOf } from '../service/record-model.ts'
import type { SimConnection } from '../service/sim-connection.ts'
import type { Acks, StoredRecord } from './acks.ts'
import type { Context } from './context.ts'

const partition = { topic: 'records', partition: 0 }
const pauseMsMax = 1200
const writeTimeoutMs = 3000
const writeErrors = [...temporaryErrors, 'LOG_DIVERGED', 'LOG_LOST', 'STATE_BEHIND']

export class Clients {
  private readonly context: Context
  private readonly client: SimClient
  private readonly acks: Acks
  private serial = 0

  constructor(context: Context, client: SimClient, acks: Acks) {
    this.context = context
    this.client = client
    this.acks = acks
  }

  /** Writes through the node whenever it listens, until the run ends. */
  async keepWriting(node: string, isListening: () => boolean): Promise<void> {
    const { clock, strict } = this.context
    let connection: SimConnection | undefined
    for (; ; await clock.latency(pauseMsMax)) {
      if (!isListening()) continue
      await strict.call('write', writeErrors, async () => {
        if (connection?.isOpen !== true) connection = await this.client.connect(node)
        await this.write(connection)
      })
    }
  }

  /** Writes a record through the node, and then reads all records there. Undefined after a temporary error. */
  writeAndRead(node: string): Promise<readonly StoredRecord[] | undefined> {
    return this.context.strict.call('read', temporaryErrors, async () => {
      const connection = await this.client.connect(node)
      const end = (await this.write(connection)) + 1
      connection.close()
      const records: StoredRecord[] = []
      for (let from = 0; from < end; ) {
        const { items, next } = await this.client.request(node, 'fetch', { ...partition, from })
        records.push(...recordsOf(items))
        from = next
      }
      return records.filter(({ offset }) => offset < end)
    })
  }

  /** @returns the offset */
  private async write(connection: SimConnection): Promise<number> {
    const value = recordValue(this.serial++)
    const onAck = this.acks.beginWrite(connection.node.name, value)
    const cancel = runAfter(this.context.clock, writeTimeoutMs, () => connection.close())
    const records = [{ ...partition, value }]
    const { offsets } = await connection.request('publish', { records }).finally(cancel)
    const offset = offsets[0]?.offset as number
    onAck(offset)
    return offset
  }
}
