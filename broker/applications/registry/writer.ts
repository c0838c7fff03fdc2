// Changes the registry in optimistic transactions, so that any broker can write, and none leads.
//
// A change is planned against the local state, and committed on condition that the table has not grown since. If
// another broker was first, it is planned again.

import { SerialQueue } from '../../../wire/async/serial-queue.ts'
import { deletionProtectionKey } from '../../../wire/deletion-protection.ts'
import { registryTable } from '../../../wire/registry.ts'
import { conditionsOf } from '../../core/state/application.ts'
import type { TopicState } from '../../core/state/topics/topics.ts'
import type { EventNote } from '../../core/state/undo/commands.ts'
import type { ApplicationContext } from '../../service/application-context.ts'
import { proposeOrThrow, rejectionError } from '../../service/propose.ts'
import { appendRecords } from '../../service/write/append.ts'
import { tableBatch } from '../tables/build-batch.ts'
import { checkWrite } from '../tables/limits.ts'
import { checkTablesSize } from '../tables/size-limit.ts'
import type { Conditions } from '../tables/state/conditions.ts'
import { tableState } from '../tables/state/table-machine.ts'
import { tableConfig } from '../tables/state/topic-rules.ts'
import type { Catalog } from './catalog.ts'
import type { Write } from './rows.ts'

export interface Change<T> {
  readonly result: T
  /** Empty if nothing changes. */
  readonly writes: readonly Write[]
}

export interface ChangeOptions {
  readonly isDryRun?: boolean
  /** Lists the change in `logloom history`, which can then undo it. */
  readonly event?: EventNote
}

/** It is called several times, so it should remember its slow steps. */
export type Plan<T> = () => Change<T> | Promise<Change<T>>

export class Writer {
  private readonly context: ApplicationContext
  private readonly catalog: Catalog
  /** Without it, all but one of this broker's concurrent changes would conflict. */
  private readonly queue = new SerialQueue()

  constructor(context: ApplicationContext, catalog: Catalog) {
    this.context = context
    this.catalog = catalog
  }

  /** The broker must have caught up with the log. @throws what `plan` throws, and the errors of a proposal */
  async change<T>(plan: Plan<T>, { isDryRun = false, event }: ChangeOptions = {}): Promise<T> {
    // The first plan runs outside the queue, so that a slow or failing one delays no other change.
    const { result, writes } = await plan()
    if (writes.length === 0 || isDryRun) return result
    return this.queue.run(async () => {
      for (;;) {
        const table = this.catalog.table ?? (await this.createTable())
        const end = table.partitions[0]?.next ?? 0
        const change = await plan()
        if (change.writes.length === 0 || (await this.commit(table, end, change.writes, event)))
          return change.result
      }
    })
  }

  private async createTable(): Promise<TopicState> {
    const config = { ...tableConfig, [deletionProtectionKey]: 'true' }
    const command = {
      type: 'createTopic',
      topic: registryTable,
      partitions: 1,
      config,
      ifNotExists: true,
    } as const
    await proposeOrThrow(this.context, command)
    return this.catalog.table ?? this.createTable()
  }

  /** @returns false after a conflict */
  private async commit(
    { id: topicId }: TopicState,
    tableEnd: number,
    writes: readonly Write[],
    event: EventNote | undefined,
  ): Promise<boolean> {
    const rows = writes.map(([key, value]) => ({
      key: Buffer.from(key),
      value: value && Buffer.from(JSON.stringify(value)),
    }))
    rows.forEach(checkWrite)
    checkTablesSize(this.context, topicId, rows)
    const check = { from: new Uint8Array(0), count: 0, newest: null, tableEnd }
    const conditions: Conditions = { tables: [{ topicId, checks: [check] }], leases: [] }
    const decision = await appendRecords(this.context, {
      batches: [tableBatch(topicId, rows, this.context.broker.now)],
      conditions: conditionsOf(tableState, conditions, 1),
      ...(event && { event: { ...event, topicIds: [topicId] } }),
    })
    if (decision.ok || decision.code === 'CONFLICT') return decision.ok
    throw rejectionError(decision)
  }
}
