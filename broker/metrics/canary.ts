// The canary periodically writes a record and reads it back, so that the whole path is monitored even without traffic.
// It is off by default.

import type { Clock } from '../../loglets/ports/ports.ts'
import { decodeBatch, encodeBatch, readBatchHeader } from '../../wire/batches/batch.ts'
import type { BrokerCore } from '../core/api.ts'
import { isDecision, type ProposalOutcome } from '../core/engine/proposal.ts'
import { readPage } from '../core/engine/read/read-range.ts'
import { logUnexpected } from '../core/host/background-proposals.ts'
import type { BrokerLogger } from '../core/host/logger.ts'
import { systemTopics } from '../core/state/topics/topic-roles.ts'
import { Histogram } from '../core/stats/stats.ts'
import { rejectionError } from '../service/propose.ts'
import { produceCommand, proposeBatches } from '../service/write/append.ts'

/** Has a short retention: the records are not needed once they have been read back. */
export const canaryTopic = systemTopics.canary.name
const { retentionMs } = systemTopics.canary
const readBytesMax = 1 << 16

export class CanaryStats {
  readonly roundtrips = new Histogram()
  /** Records that were acked but missing when read back. */
  lost = 0
  /** Probes that failed because the log or the broker was unavailable. */
  failed = 0
}

export interface CanaryOptions {
  readonly broker: BrokerCore
  readonly clock: Clock
  readonly logger: BrokerLogger
  readonly nodeId: string
  readonly intervalMs: number
  readonly stats: CanaryStats
}

/** Runs until the signal is aborted. Never rejects. */
export async function runCanary(options: CanaryOptions, signal: AbortSignal): Promise<void> {
  const { clock, intervalMs, logger, stats } = options
  const report = logUnexpected(logger, 'canary probe', ['SHUTTING_DOWN', 'OUTCOME_UNKNOWN'])
  for (let serial = 0; !signal.aborted; serial++) {
    try {
      await clock.sleep(intervalMs, signal)
    } catch {
      return
    }
    try {
      await probe(options, serial)
    } catch (error) {
      stats.failed++
      report(error)
    }
  }
}

/** Writes and reads one record. @throws if the write is rejected or the read fails */
async function probe(
  { broker, clock, nodeId, stats }: Omit<CanaryOptions, 'intervalMs'>,
  serial: number,
): Promise<void> {
  const topicId = await ensureTopic(broker)
  const value = `${nodeId}:${serial}`
  const batch = encodeBatch([{ key: nodeId, value }], { now: broker.now })
  const startedMs = clock.now()
  const command = produceCommand(topicId, 0, batch, readBatchHeader(batch))
  const decision = (await proposeBatches({ broker }, [command]))[0] as ProposalOutcome
  if (!isDecision(decision)) throw decision
  if (!decision.ok) throw rejectionError(decision)
  const offset = decision.offsets?.[0]?.offset ?? 0
  const range = { topicId, partition: 0, from: offset, bytesMax: readBytesMax }
  const { items } = await readPage(broker, range)
  const [item] = items
  if (item?.kind === 'gap' && item.gap === 'trimmed') throw new Error('the record was trimmed')
  const records = item?.kind === 'batch' ? await decodeBatch(item.batch) : []
  const found = records.some(
    record => new TextDecoder().decode(record.value ?? undefined) === value,
  )
  if (item === undefined || item.offset !== offset || !found) stats.lost++
  else stats.roundtrips.observe((clock.now() - startedMs) / 1000)
}

async function ensureTopic(broker: BrokerCore): Promise<number> {
  const existing = broker.topicByName(canaryTopic)
  if (existing !== undefined) return existing.id
  const decision = await broker.propose({
    type: 'createTopic',
    topic: canaryTopic,
    partitions: 1,
    config: { 'retention.ms': String(retentionMs) },
    ifNotExists: true,
  })
  if (!decision.ok) throw rejectionError(decision)
  return decision.result?.['topicId'] as number
}
