// Overwrites or deletes all rows of a table, or deletes the table, while an application writes single rows. After the
// undo, the table must be as if only the application had written.

import { BatchBuilder } from '../../../../wire/batches/batch-builder.ts'
import { checkEqual } from '../../service/checks.ts'
import { ServiceClient } from '../../service/service-client.ts'
import type { ServiceCluster } from '../../service/service-cluster.ts'
import { textOf } from '../../table-fold.ts'
import type { Mistake, UndoOperator } from './undo-operator.ts'

const table = 'stock'
const keys = Array.from({ length: 24 }, (_, i) => `row ${i}`)

export class TableMistakes {
  private readonly cluster: ServiceCluster
  private readonly operator: UndoOperator
  private readonly writer: ServiceClient
  /** What the application has written. */
  private rows = new Map<string, string>()
  private serial = 0

  constructor(cluster: ServiceCluster, operator: UndoOperator) {
    this.cluster = cluster
    this.operator = operator
    this.writer = new ServiceClient(cluster, { waitsForOutcome: true })
  }

  async run(mistakes: number): Promise<void> {
    const { cluster, operator } = this
    const { rng } = cluster
    await operator.client.write('createTable', { table, ifNotExists: true })
    for (let left = mistakes; left > 0 && !cluster.isHealed; left--) {
      await this.write(keys.map(key => ({ key, value: `value ${this.serial++}` })))
      await cluster.clock.latency(2000)
      const deletion = rng.chance(0.3) ? await this.deleteTable() : undefined
      let stop = this.startWriter(true)
      const mistake = deletion ?? (await this.rewrite())
      await operator.notice(mistake)
      // No revision shows that a missing row was deleted again, so the row returns if that races with the restore.
      if (mistake.name === 'delete') stop = await stop().then(() => this.startWriter(false))
      const isUndone = await operator.undo(mistake)
      if (isUndone) await operator.repeat(mistake)
      await stop()
      if (isUndone) await this.verify()
      else this.rows = await this.read()
    }
  }

  async verify(): Promise<void> {
    checkEqual(`the rows of ${table}`, await this.read(), this.rows)
    this.cluster.add('rows compared', this.rows.size)
  }

  /** The commits of an UPDATE or a DELETE without WHERE. With several, it is a bulk statement. */
  private rewrite(): Promise<Mistake> {
    const { clock, rng } = this.cluster
    const { client } = this.operator
    const [value, size] = [rng.pick(['wrong', null]), rng.pick([keys.length, 8])]
    const tables = [{ table, checks: [{ key: 'absent', revision: null }] }]
    const tags = { rewrites: [{ table, rows: keys.length }], statement: rng.hex(8) }
    return this.operator.make(value ? 'update' : 'delete', { topic: table }, async () => {
      for (let from = 0; from < keys.length; from += size) {
        const builder = new BatchBuilder({ bytesMax: 2000, now: Math.floor(clock.wall()) })
        for (const key of keys.slice(from, from + size)) builder.tryAppend({ key, value })
        const batches = [{ topic: table, partition: 0, batch: builder.build() }]
        await client.command('commit', { tables, batches, ...tags })
        await clock.latency(100)
      }
    })
  }

  /** The application creates it again. */
  private deleteTable(): Promise<Mistake> {
    const { client } = this.operator
    return this.operator.make('table deletion', { topic: table }, async () => {
      await client.command('deleteTopic', { topic: table })
      await client.command('createTable', { table })
    })
  }

  /** @returns a function that stops it */
  private startWriter(deletes: boolean): () => Promise<void> {
    const { clock, rng, world } = this.cluster
    const stopping = new AbortController()
    const writing = (async () => {
      for (; !stopping.signal.aborted; await clock.latency(400)) {
        const value = (!deletes || rng.chance(0.8)) && { value: `value ${this.serial++}` }
        await this.write([{ key: rng.pick(keys), ...value }])
      }
    })().catch(error => world.fail(error))
    return () => {
      stopping.abort()
      return writing
    }
  }

  /** A broker that lags may still know the deleted table. */
  private async write(writes: readonly { key: string; value?: string }[]): Promise<void> {
    const fields = { tables: [{ table, writes }] }
    while (!(await this.writer.tryCommand('commit', fields, ['UNKNOWN_TOPIC', 'OUTCOME_UNKNOWN'])));
    for (const { key, value } of writes) {
      if (value === undefined) this.rows.delete(key)
      else this.rows.set(key, value)
    }
  }

  private async read(): Promise<Map<string, string>> {
    const { rows } = await this.operator.client.read('lookup', { table })
    return new Map(rows.map(({ key, value }) => [textOf(key), textOf(value)]))
  }
}
