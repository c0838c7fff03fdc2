// Repairs a changelog that has lost records, so that the rows are its fold again and a snapshot has them all.
//
//   offsets   0        oldestRevision        start               next
//             |--------------|---- trimmed ----|---- changelog ----|
//                            rows with these revisions are put again
//
// A forced trim moves the start past rows that still exist. Unreadable batches must first be turned into the same case,
// by trimming through the last of them: they may hold tombstones, so an earlier put could bring a deleted row back.
// That deletes history, so this task does it only for batches that a volatile loglet has lost. Other storage may come
// back or be restored, so the operator decides, with `topic trim`.

import { LogloomError } from '../../../wire/errors.ts'
import { keyAfter, tableLimits } from '../../../wire/tables.ts'
import type { BrokerCore } from '../../core/api.ts'
import { idleIf, type Task } from '../../core/host/background-tasks.ts'
import { type Finding, finding } from '../../core/host/health.ts'
import { commandOf } from '../../core/state/application.ts'
import type { Command } from '../../core/state/commands.ts'
import type { PartitionState, TopicState } from '../../core/state/topics/topics.ts'
import type { ApplicationBroker } from '../../service/application-context.ts'
import { acceptedOrThrow } from '../../service/propose.ts'
import { type AtomicWrite, appendRecords } from '../../service/write/append.ts'
import { replaceRows, tableBatch } from './build-batch.ts'
import { type Row, type RowsRewritten, tableState } from './state/table-machine.ts'
import { isTable } from './state/topic-rules.ts'

const intervalMs = 1000
const throttledMs = 250
const entriesPerSlice = 1000
/** With its headers and one more row, a page fits in a batch. */
const page = { limit: tableLimits.commitWritesMax, bytesMax: tableLimits.tableBatchBytesMax / 2 }

export function repairTask(broker: BrokerCore): Task {
  let isFirstRun = true
  return {
    name: 'table-repair',
    consequence: 'the changelogs of tables lack rows, and snapshots fail',
    intervalMs,
    async run(signal) {
      // A volatile loglet is lost only at a restart.
      if (isFirstRun)
        for (const topic of [...broker.topics()].filter(isTable))
          await trimVolatileLoss(broker, topic, signal)
      isFirstRun = false
      if (!broker.isLeader) return undefined
      const topics = incomplete(broker)
      for (const topic of topics) await rewrite(broker, topic, signal)
      return idleIf(topics.length === 0)
    },
  }
}

/** For `health`. */
export function repairFindings(broker: BrokerCore): readonly Finding[] {
  const [first, ...others] = incomplete(broker)
  if (first === undefined) return []
  const more = others.length === 0 ? '' : ` and ${others.length} more`
  const problem = `the changelog of table ${first.name}${more} has lost records, so snapshots would lack rows`
  return [
    finding(
      'TABLE_CHANGELOG_LOST',
      `wait until a writable broker has rewritten the rows: ${problem}`,
    ),
  ]
}

/** @throws LOG_LOST, which clients retry if the rows are being rewritten */
export function checkSnapshot(broker: BrokerCore): void {
  const [first] = incomplete(broker)
  if (first === undefined) return
  throw new LogloomError(
    'LOG_LOST',
    `the changelog of table ${first.name} has lost records, so the snapshot would lack rows`,
    { topic: first.name },
    { retriable: !broker.isReadOnly, hint: 'retry once the rows are rewritten, or use --force' },
  )
}

function incomplete(broker: BrokerCore): readonly TopicState[] {
  const machine = broker.machineOf(tableState)
  const isIncomplete = ({ id, partitions: [log] }: TopicState): boolean =>
    (log?.start ?? 0) > machine.stats(id).oldestRevision
  return [...machine.tableIds()].flatMap(id => broker.topicById(id) ?? []).filter(isIncomplete)
}

async function trimVolatileLoss(
  broker: BrokerCore,
  { id, partitions }: TopicState,
  signal: AbortSignal,
): Promise<void> {
  const lost = broker.describeLog().segments.filter(s => s.volatile && s.state === 'lost')
  if (lost.length === 0) return
  const log = partitions[0] as PartitionState
  let before = 0
  // Apply may change the index between slices, so each slice starts a new lookup.
  for (let at = log.start, seen = entriesPerSlice; seen === entriesPerSlice; ) {
    await broker.clock.sleep(0, signal)
    if (broker.topicById(id) === undefined) return
    seen = 0
    for (const { base, length, lsn, span } of broker.entriesFrom(log, at)) {
      at = base + span
      if (length > 0 && lost.some(({ start, end }) => start <= lsn && lsn < (end ?? 0))) before = at
      if (++seen === entriesPerSlice) break
    }
  }
  const command = { type: 'deleteRecords', topicId: id, partition: 0, forced: true } as const
  for (let step = 0; step < before; ) {
    step = broker.stepBelow(id, 0, before) ?? before
    if (!(await tryPropose(broker, { ...command, before: step }, signal))) return
  }
}

/** Puts the rows whose records are trimmed again, a page at a time. */
async function rewrite(broker: BrokerCore, topic: TopicState, signal: AbortSignal): Promise<void> {
  const machine = broker.machineOf(tableState)
  const { start } = topic.partitions[0] as PartitionState
  for (let from: Uint8Array | undefined = new Uint8Array(); from !== undefined; ) {
    await broker.clock.sleep(0, signal)
    if (!broker.isLeader || broker.topicById(topic.id) === undefined) return
    const { rows, more } = machine.range(topic.id, { from }, page)
    const trimmed = rows.filter(({ revision }) => revision < start)
    if (trimmed.length > 0) {
      const putAgain = replaceRows(trimmed, tableBatch(topic.id, trimmed, broker.now))
      // After a conflict, the same page has fewer such rows.
      if (!(await tryPropose(broker, putAgain, signal))) continue
    }
    from = more ? keyAfter((rows.at(-1) as Row).key) : undefined
  }
  const command: RowsRewritten = { type: 'rowsRewritten', topicId: topic.id, before: start }
  await tryPropose(broker, commandOf(tableState, command), signal)
}

/** Waits while the broker is overloaded. @returns false if a row has changed, or the table was deleted */
export async function tryPropose(
  broker: ApplicationBroker,
  change: Command | AtomicWrite,
  signal?: AbortSignal,
): Promise<boolean> {
  for (;;)
    try {
      const proposed = 'type' in change ? broker.propose(change) : appendRecords({ broker }, change)
      return acceptedOrThrow(await proposed).ok
    } catch (error) {
      const { code } = error as LogloomError
      if (code === 'CONFLICT' || code === 'UNKNOWN_TOPIC') return false
      if (code !== 'THROTTLED') throw error
      await broker.clock.sleep(throttledMs, signal)
    }
}
