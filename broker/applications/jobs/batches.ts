// Builds the batches that the broker appends for jobs, and proposes them with the command that accounts for them.

import { readBatchHeader } from '../../../wire/batches/batch.ts'
import { BatchBuilder, type RecordInput } from '../../../wire/batches/batch-builder.ts'
import { jobIdHeader, repeatHeader } from '../../../wire/jobs.ts'
import type { ProposalResult } from '../../core/engine/proposal.ts'
import { commandOf } from '../../core/state/application.ts'
import type { PartitionBatch } from '../../core/state/commands.ts'
import type { ApplicationBroker, ApplicationContext } from '../../service/application-context.ts'
import { appendRecords } from '../../service/write/append.ts'
import type { WritePolicy } from '../../service/write/write-policy.ts'
import type { JobPublishCommand } from './state/commands.ts'
import { jobState } from './state/machine.ts'
import type { Schedule } from './state/rows.ts'

/** Per command, so that apply takes a few milliseconds. */
export const batchJobsMax = 100
const batchBytesMax = 512 << 10
/** A job touches its schedule, its row and the expiry index. */
export const rowsPerJob = 3

export function recordOf({ value, headers, id, repeat }: Schedule): RecordInput {
  if (id === undefined) return { value, headers }
  return { value, headers: [...headers, [repeat ? repeatHeader : jobIdHeader, id]] }
}

/** One batch for a topic of jobs. The first record always fits, because the topic's limit may have been lowered. */
export class JobBatch {
  readonly policy: WritePolicy
  private readonly broker: ApplicationBroker
  private readonly bytesMax: number
  private readonly now: number
  private builder: BatchBuilder
  private isFull = false

  constructor(broker: ApplicationBroker, policy: WritePolicy, now = broker.clockGuard.time) {
    this.now = now
    this.broker = broker
    this.policy = policy
    this.bytesMax = Math.min(policy.bytesMax, batchBytesMax)
    this.builder = new BatchBuilder({ bytesMax: this.bytesMax, now })
  }

  /** @returns false if the batch is full */
  tryAppend(record: RecordInput): boolean {
    if (this.isFull) return false
    try {
      return this.builder.tryAppend(record)
    } catch (error) {
      if ((error as { code?: unknown }).code !== 'MESSAGE_TOO_LARGE') throw error
      this.builder = new BatchBuilder({ bytesMax: Infinity, now: this.now })
      this.isFull = true
      return this.builder.tryAppend(record)
    }
  }

  /** The batch, if it has records. Its partition is random. */
  build(): readonly PartitionBatch[] {
    if (this.builder.count === 0) return []
    const batch = this.builder.build()
    const { id: topicId, partitions } = this.policy.topic
    const partition = Math.floor(this.broker.random.next() * partitions.length)
    return [{ topicId, partition, batch, header: readBatchHeader(batch) }]
  }
}

export function proposeWithBatches(
  context: ApplicationContext,
  command: Exclude<JobPublishCommand, { readonly type: 'changeJobs' }>,
  batches: readonly PartitionBatch[],
): Promise<ProposalResult> {
  const rows = rowsPerJob * command.jobs.length
  const action = { command: commandOf(jobState, command, { rows }), batches }
  return appendRecords(context, { action })
}
