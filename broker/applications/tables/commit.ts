// The rows of a transaction (protocol.md 14.3): a batch for each table, and conditions that apply tests.

import type { RecordInput } from '../../../wire/batches/batch-builder.ts'
import { invalidRequest, LogloomError } from '../../../wire/errors.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { compareKeys } from '../../../wire/tables.ts'
import { conditionsOf } from '../../core/state/application.ts'
import type { PartitionBatch, PartitionOffset } from '../../core/state/commands.ts'
import { undoInPlaceLevel } from '../../core/state/feature-level.ts'
import type { TopicState } from '../../core/state/topics/topics.ts'
import type { EventNote } from '../../core/state/undo/commands.ts'
import type {
  PreparedPart,
  TransactionPart,
  TransactionRequest,
} from '../../gateway/transaction.ts'
import { transactionOperation } from '../../gateway/transaction.ts'
import type { ApplicationContext } from '../../service/application-context.ts'
import type { Caller } from '../../service/caller.ts'
import { eventBy } from '../../service/undo/event-note.ts'
import { WritePolicy } from '../../service/write/write-policy.ts'
import { type RowWrite, tableBatch } from './build-batch.ts'
import { tableNamed } from './find-table.ts'
import { checkLease, checkWrite, requireLimit, throwIfRejected } from './limits.ts'
import { mayCommitRows } from './permissions.ts'
import { parseCommit, type TableCommit, type TableCommitRequest, type Write } from './requests.ts'
import { checkTablesSize } from './size-limit.ts'
import {
  type Conditions,
  checkConditionLimits,
  checkedRows,
  type TableChecks,
} from './state/conditions.ts'
import { tableState } from './state/table-machine.ts'
import { isTable } from './state/topic-rules.ts'
import { UnexpiredRows } from './unexpired-rows.ts'

/** A statement that changes fewer rows is listed in the history only if they are half of its table. */
const rewrittenRowsMin = 100

export const rowsPart: TransactionPart<TableCommitRequest> = {
  operation: 'commit',
  hasByteStrings: true,
  parse: parseCommit,
  authorize: mayCommitRows,
  check: checkRequest,
  async prepare(context, request, caller) {
    if (!request.tables.every(element => isKnown(context, element))) await context.broker.fresh()
    const topics = request.tables.map(element => topicOf(context, element))
    if (request.tables.some((each, i) => breaksRule(context, topics[i] as TopicState, each)))
      await context.broker.fresh()
    const given = conditionsFor(request, topics)
    const conditions = given && (await new UnexpiredRows(context.broker).prepare(given))
    const event = conditions && rewriteEvent(context, request, caller)
    return { ...prepare(context, request, topics, conditions), event }
  },
  readOnly: {
    applies: ({ tables }) => tables.every(({ writes = [] }) => writes.length === 0),
    respond: testOnly,
  },
}

/** For the HTTP routes. */
export const commitOperation = transactionOperation(rowsPart)

function respond(
  { tables }: TableCommitRequest,
  topics: readonly TopicState[],
  added: readonly PartitionOffset[],
): Frame {
  const bases = new Map(added.map(({ topicId, offset }) => [topicId, offset]))
  // The writes to one table share a batch, in the order of the request.
  const revisions = tables.map(({ writes = [] }, i) => {
    const { id } = topics[i] as TopicState
    const revision = bases.get(id)
    if (revision === undefined || writes.length === 0) return null
    bases.set(id, revision + writes.length)
    return revision
  })
  return { revisions, topicIds: topics.map(({ id }) => id) }
}

/** Answers a commit that writes nothing, like a lookup. */
async function testOnly(context: ApplicationContext, request: TableCommitRequest): Promise<Frame> {
  const { broker } = context
  await broker.fresh()
  const topics = request.tables.map(element => topicOf(context, element))
  const conditions = conditionsFor(request, topics)
  if (conditions !== undefined) throwIfRejected(await new UnexpiredRows(broker).test(conditions))
  return {
    lsn: broker.snapshotPosition - 1,
    timestamp: broker.now,
    offsets: [],
    revisions: topics.map(() => null),
    topicIds: topics.map(({ id }) => id),
  }
}

function checkRequest({ tables, leases = [] }: TableCommitRequest): void {
  leases.forEach(checkLease)
  requireLimit(tables.length, 'tables in a commit', 'commitTablesMax')
  let count = 0
  for (const { checks = [], writes = [] } of tables) {
    if (checks.length === 0 && writes.some(({ keepsExpiry }) => keepsExpiry === true))
      throw invalidRequest('commit: keepsExpiry needs a check of the row', { field: 'keepsExpiry' })
    // It would reveal that the table exists without needing any permission.
    if (checks.length + writes.length === 0)
      throw invalidRequest('commit: each table needs checks or writes', { field: 'tables' })
    count += writes.length
    writes.forEach(checkWrite)
  }
  requireLimit(count, 'writes in a commit', 'commitWritesMax')
}

/** Lists a statement in the history if it changes much of a table that the commit writes. */
function rewriteEvent(
  { broker }: ApplicationContext,
  { rewrites, statement, batches = [] }: TableCommitRequest & TransactionRequest,
  caller: Caller,
): EventNote | undefined {
  if (rewrites === undefined) return undefined
  const written = new Set(batches.map(({ topic }) => topic))
  const topicIds = rewrites.flatMap(({ table, rows }) => {
    const id = written.delete(table) ? broker.topicByName(table)?.id : undefined
    const total = id === undefined ? 0 : broker.machineOf(tableState).stats(id).rows
    return id !== undefined && total > 0 && rows >= Math.min(rewrittenRowsMin, total / 2) ? id : []
  })
  // The principal is part of the id, so that no client can add its writes to another one's statement.
  const request = statement !== undefined &&
    broker.levels.has(undoInPlaceLevel) && { request: `${statement} ${caller.principal.name}` }
  if (topicIds.length > 0) return eventBy(caller, 'rewriteRows', { topicIds, ...request })
  return request ? eventBy(caller, 'rewriteRows', { ...request, isMinor: true }) : undefined
}

/** If not, the local state may be stale. */
function isKnown(
  { broker }: ApplicationContext,
  { table, topicId, checks = [], writes = [] }: TableCommit,
): boolean {
  const topic = broker.topicByName(table)
  if (topic === undefined || !isTable(topic) || (topicId ?? topic.id) !== topic.id) return false
  const kept = writes.filter(({ keepsExpiry }) => keepsExpiry === true)
  // The expiry that a write keeps must be that of the row that the commit checks.
  const [check] = checks
  const isChecked = ({ key }: Write): boolean =>
    check !== undefined &&
    'key' in check &&
    compareKeys(check.key, key) === 0 &&
    broker.machineOf(tableState).head(topic.id, key)?.revision === check.revision
  return kept.every(isChecked)
}

function breaksRule(
  context: ApplicationContext,
  topic: TopicState,
  { writes = [] }: TableCommit,
): boolean {
  if (writes.length === 0) return false
  const policy = new WritePolicy(context, topic)
  return policy.hasRule && writes.some(write => policy.breaksRule(recordOf(write)))
}

const recordOf = ({ key, value }: Write): RecordInput => ({ key, value: value ?? null })

function withKeptExpiry({ broker }: ApplicationContext, topicId: number, write: Write): RowWrite {
  if (write.keepsExpiry !== true) return write
  const { expiresAt, lease } = broker.machineOf(tableState).head(topicId, write.key) ?? {}
  return {
    key: write.key,
    value: write.value,
    lease,
    ...(expiresAt !== undefined && { expiresAt }),
  }
}

function topicOf(
  context: ApplicationContext,
  { table, topicId, checks = [] }: TableCommit,
): TopicState {
  const topic = tableNamed(context, table, checks.length === 0 ? topicId : undefined)
  if ((topicId ?? topic.id) === topic.id) return topic
  throw new LogloomError('CONFLICT', `table ${table} was created again after it was read`, {
    table,
  })
}

function prepare(
  context: ApplicationContext,
  request: TableCommitRequest,
  topics: readonly TopicState[],
  conditions: Conditions | undefined,
): PreparedPart {
  const writesByTopic = new Map<TopicState, readonly Write[]>()
  request.tables.forEach(({ writes = [] }, i) => {
    const topic = topics[i] as TopicState
    if (writes.length > 0)
      writesByTopic.set(topic, writesByTopic.get(topic)?.concat(writes) ?? writes)
  })
  const batches: PartitionBatch[] = []
  for (const [topic, writes] of writesByTopic) {
    const policy = new WritePolicy(context, topic)
    if (policy.hasRule) writes.forEach((write, i) => policy.checkRule(recordOf(write), i))
    checkTablesSize(context, topic.id, writes)
    for (const rules of context.applications.rules)
      if (rules.checkRow !== undefined)
        for (const { key, value } of writes)
          if (value !== undefined) rules.checkRow(topic, key, value)
    const rows = writes.map(write => withKeptExpiry(context, topic.id, write))
    const built = tableBatch(topic.id, rows, context.broker.now)
    checkMessageBytes(context, policy, built.batch.length)
    batches.push(built)
  }
  return {
    batches,
    onlyDeletes: request.tables.every(({ writes = [] }) =>
      writes.every(w => w.value === undefined),
    ),
    conditions: conditions && conditionsOf(tableState, conditions, checkedRows(conditions)),
    respond: ({ added }) => respond(request, topics, added),
  }
}

/** Undefined for an unconditional commit. @throws LIMIT_EXCEEDED */
function conditionsFor(
  request: TableCommitRequest,
  topics: readonly TopicState[],
): Conditions | undefined {
  const tables: TableChecks[] = []
  const leases = [...(request.leases ?? [])]
  request.tables.forEach(({ checks = [], writes = [] }, i) => {
    if (checks.length > 0) tables.push({ topicId: (topics[i] as TopicState).id, checks })
    for (const { lease } of writes) if (lease !== undefined) leases.push(lease)
  })
  if (tables.length + leases.length === 0) return undefined
  const conditions = { tables, leases: leases.length > 1 ? [...new Set(leases)] : leases }
  throwIfRejected(checkConditionLimits(conditions))
  return conditions
}

function checkMessageBytes(
  context: ApplicationContext,
  { topic, bytesMax: limit }: WritePolicy,
  actual: number,
): void {
  if (actual <= limit) return
  const name = limit === context.settings.batchBytesMax ? 'batchBytesMax' : 'max.message.bytes'
  const message = `${actual} bytes of writes to ${topic.name}, the limit is ${limit} (${name})`
  throw new LogloomError('MESSAGE_TOO_LARGE', message, { limit, actual })
}
