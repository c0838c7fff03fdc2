// Undoes a statement in the live tables (docs/internals/design/restore.md). Each row is put back with a check of its
// revision, so a row that a client has written since stays, and a second run changes nothing.

import { isUtf8 } from 'node:buffer'
import { LogloomError } from '../../../../wire/errors.ts'
import type { RestoredTopic } from '../../../../wire/responses/restores.ts'
import { compareKeys, tableLimits } from '../../../../wire/tables.ts'
import type { TopicState } from '../../../core/state/topics/topics.ts'
import { describeSubject } from '../../../core/state/undo/operations.ts'
import { digestTopics } from '../../../core/state/undo/subject-digest.ts'
import type { RestoreAttempt, RestoreResult } from '../../../service/undo/restore-attempt.ts'
import type { InPlacePlan } from '../../../service/undo/restore-plan.ts'
import { describeInPlace } from '../../../service/undo/undo-removals.ts'
import { replaceRows, tableBatch } from '../build-batch.ts'
import { tryPropose } from '../repair.ts'
import { tableState } from '../state/table-machine.ts'
import { type ReplacedRow, ReplacedRows } from './replaced-rows.ts'

/** `restored` rows are as before the statement, and `changed` ones have been written since. */
type RowStatus = 'restored' | 'changed' | 'pending'

/** @returns those of the pending rows that it has put back */
type RowWriter = (
  topicId: number,
  rows: readonly ReplacedRow[],
) => Promise<ReadonlySet<ReplacedRow>>

/** A row may have a large value. */
const rowsPerPage = 16
/** With its headers and one more row, a commit fits into a batch. */
const commitMax = { rows: 500, bytes: tableLimits.tableBatchBytesMax / 2 }
const listedMax = { keys: 1000, length: 64 << 10 }

export function undoRows(
  attempt: RestoreAttempt,
  { topics, event }: InPlacePlan,
): Promise<RestoreResult> {
  return attempt.withPast(async (builder, source) => {
    const ids = topics.map(({ id }) => id)
    const replaced = new ReplacedRows(topics, event?.request)
    const digest = attempt.context.broker.undo.checks.digestTopics(ids)
    const { moment } = await builder.replay(source, attempt.operation.target, {
      follower: replaced,
      verify: machine => digestTopics(machine, ids) === digest,
      subject: describeSubject(attempt.operation),
    })
    const scan = async (write?: RowWriter) => {
      const tallies: Tally[] = []
      for (const topic of topics) tallies.push(await scanTable(attempt, replaced, topic, write))
      const described = tallies.map(tally => tally.describe())
      const { position, time } = moment
      const report = { position, time, topics: described, groups: [], kept: [], warnings: [] }
      return { report, pendingBytes: tallies.reduce((sum, each) => sum + each.pendingBytes, 0) }
    }
    const { report, pendingBytes } = await scan()
    const needs = { indexedBytes: 0, copiedBytes: pendingBytes, batches: 0, partitions: 0 }
    const hasChanges = pendingBytes > 0
    if (!hasChanges || !(await attempt.approve(report, needs))) return { report, hasChanges }
    const count = attempt.beginStage('restoring', pendingBytes)
    const final = await scan(async (topicId, rows) => {
      const written = await putBack(attempt, topicId, rows)
      count(rows.reduce((sum, row) => sum + sizeOf(row), 0))
      return written
    })
    return { report: final.report, hasChanges }
  })
}

/** With `write`, it gets the pending rows, and those that it leaves count as changed. */
async function scanTable(
  attempt: RestoreAttempt,
  replaced: ReplacedRows,
  topic: TopicState,
  write?: RowWriter,
): Promise<Tally> {
  const tally = new Tally(topic)
  let [pending, bytes]: [ReplacedRow[], number] = [[], 0]
  const flush = async (): Promise<void> => {
    const written = await write?.(topic.id, pending)
    for (const row of pending) tally.add(row, written?.has(row) === false ? 'changed' : 'pending')
    ;[pending, bytes] = [[], 0]
  }
  for (const page of replaced.pages(topic.id, rowsPerPage)) {
    for (const row of page) {
      const status = statusOf(attempt, topic.id, row)
      if (status !== 'pending') {
        tally.add(row, status)
        continue
      }
      bytes += sizeOf(row)
      if (pending.push(row) >= commitMax.rows || bytes >= commitMax.bytes) await flush()
    }
    await attempt.pace()
  }
  await flush()
  return tally
}

/** @returns the rows that no client has changed first */
async function putBack(
  attempt: RestoreAttempt,
  topicId: number,
  all: readonly ReplacedRow[],
): Promise<ReadonlySet<ReplacedRow>> {
  const { broker } = attempt.context
  for (let rows = all; ; ) {
    if (broker.topicById(topicId) === undefined)
      throw new LogloomError('UNKNOWN_TOPIC', 'the table was deleted during the restore', {
        topicId,
      })
    rows = rows.filter(row => statusOf(attempt, topicId, row) === 'pending')
    if (rows.length === 0) return new Set()
    const writes = rows.map(({ key, before }) => ({ key, ...before }))
    const write = replaceRows(rows, tableBatch(topicId, writes, broker.now))
    if (await attempt.retry(() => tryPropose(broker, write, attempt.signal))) return new Set(rows)
  }
}

function statusOf({ context }: RestoreAttempt, topicId: number, row: ReplacedRow): RowStatus {
  const { before, isChanged, key, revision } = row
  const now = context.broker.machineOf(tableState).get(topicId, key)
  const isAsBefore =
    now === undefined || before === undefined
      ? now === undefined && before === undefined
      : compareKeys(now.value, before.value) === 0 &&
        now.expiresAt === before.expiresAt &&
        now.lease === before.lease
  if (isAsBefore) return 'restored'
  return isChanged || (now?.revision ?? null) !== revision ? 'changed' : 'pending'
}

function sizeOf({ key, before }: ReplacedRow): number {
  return key.length + (before?.value.length ?? 0) + 1
}

class Tally {
  pendingBytes = 0
  private readonly topic: TopicState
  private readonly restored = { rows: 0, bytes: 0 }
  private readonly changed = { count: 0, keys: [] as string[] }
  private listedLength = 0

  constructor(topic: TopicState) {
    this.topic = topic
  }

  add(row: ReplacedRow, status: RowStatus): void {
    const { changed, restored } = this
    if (status === 'pending') this.pendingBytes += sizeOf(row)
    if (status !== 'changed') {
      restored.rows++
      restored.bytes += sizeOf(row)
    } else if (++changed.count <= listedMax.keys && this.listedLength < listedMax.length) {
      const key = Buffer.from(row.key)
      this.listedLength += key.length
      changed.keys.push(isUtf8(key) ? key.toString() : `base64:${key.toBase64()}`)
    }
  }

  describe(): RestoredTopic {
    const { changed, restored, topic } = this
    const described = describeInPlace(topic, restored.rows, restored.bytes)
    return { ...described, ...(changed.count > 0 && { changedRows: changed }) }
  }
}
