// The batches of the jobs that one request appends. Jobs of a topic share a batch if their ids are expected to be new.
//
// Apply cannot split a batch. If such an id exists by then, it rejects the command without using up its sequence
// number, and the request is proposed again with a batch per job.

import type { PartitionBatch } from '../../core/state/commands.ts'
import type { TopicState } from '../../core/state/topics/topics.ts'
import type { ApplicationContext } from '../../service/application-context.ts'
import type { Caller } from '../../service/caller.ts'
import { WritePolicy } from '../../service/write/write-policy.ts'
import { JobBatch, recordOf } from './batches.ts'
import { requireJobTopic } from './open.ts'
import type { Schedule } from './state/rows.ts'

export class RequestBatches {
  private readonly context: ApplicationContext
  private readonly caller: Caller
  private readonly policies = new Map<TopicState, WritePolicy>()
  private readonly batches: JobBatch[] = []
  /** Each topic's last batch, if it is shared. */
  private readonly shared = new Map<TopicState, JobBatch>()

  constructor(context: ApplicationContext, caller: Caller) {
    this.context = context
    this.caller = caller
  }

  /** For a job that is appended later. @throws if the topic would not accept the record now */
  check(job: Schedule, topic: TopicState): void {
    buildChecked(this.startBatch(job, this.checkRecord(job, topic)))
  }

  /** @returns true if the job has joined the topic's last batch */
  append(job: Schedule, topic: TopicState, isShared: boolean): boolean {
    const policy = this.checkRecord(job, topic)
    if (isShared && this.shared.get(topic)?.tryAppend(recordOf(job)) === true) return true
    const batch = this.startBatch(job, policy)
    this.batches.push(batch)
    if (isShared) this.shared.set(topic, batch)
    else this.shared.delete(topic)
    return false
  }

  /** @throws MESSAGE_TOO_LARGE */
  build(): readonly PartitionBatch[] {
    return this.batches.map(buildChecked)
  }

  private checkRecord(job: Schedule, topic: TopicState): WritePolicy {
    const policy = this.policies.getOrInsertComputed(topic, () => {
      requireJobTopic(topic)
      return new WritePolicy(this.context, topic, this.caller.access)
    })
    policy.checkRecord(job, 0)
    return policy
  }

  private startBatch(job: Schedule, policy: WritePolicy): JobBatch {
    const batch = new JobBatch(this.context.broker, policy)
    batch.tryAppend(recordOf(job))
    return batch
  }
}

function buildChecked(builder: JobBatch): PartitionBatch {
  const { policy } = builder
  const built = builder.build()[0] as PartitionBatch
  if (built.batch.length > policy.bytesMax) throw policy.tooLarge(built.batch.length)
  return built
}
