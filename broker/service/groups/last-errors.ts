// Stores the last error of each group in the log (core/state/groups/group-status.ts), so that it outlives the member
// and the broker that saw it. A group that keeps failing costs one command a second on each broker.

import { hasCode } from '../../../wire/errors.ts'
import type { GroupError } from '../../../wire/responses/group-failures.ts'
import type { Unbranded } from '../../../wire/responses/responses.ts'
import type { BrokerCore } from '../../core/api.ts'
import {
  logUnexpected,
  type RetryContext,
  unavailableCodes,
} from '../../core/host/background-proposals.ts'
import { type Grant, limitsReads } from '../../core/security/grant.ts'
import type { Principal } from '../../core/security/principal.ts'
import { groupStatusLevel } from '../../core/state/feature-level.ts'
import type { Group } from '../../core/state/groups/group.ts'
import type { ReportedError, StoredError } from '../../core/state/groups/group-status.ts'
import { positionOf } from '../../core/state/groups/read-topics.ts'
import { type ShareGroup, topicPartitionKey } from '../../core/state/share/share-group.ts'
import type { Caller } from '../caller.ts'

const intervalMs = 1000

export class LastErrors {
  private readonly broker: BrokerCore
  private readonly context: RetryContext
  /** By group: the latest error, until the log has it. */
  private readonly unstored = new Map<string, StoredError>()
  /** The groups whose interval is running. */
  private readonly waiting = new Set<string>()

  constructor(broker: BrokerCore, context: RetryContext) {
    this.broker = broker
    this.context = context
  }

  /** An error that has stopped a consumer is stored at once, because no later one will follow it. */
  add(group: string, error: ReportedError): void {
    const { broker } = this
    const exists = (broker.group(group) ?? broker.shareGroup(group)) !== undefined
    if (!exists || !broker.levels.has(groupStatusLevel)) return
    this.unstored.set(group, { ...error, at: broker.now })
    if (!this.waiting.has(group)) void this.storeUntilNone(group)
    else if (error.kind === 'stopped') void this.store(group)
  }

  /** What the caller may see of the group's last error. */
  describe(
    group: Group | ShareGroup,
    { access, principal }: Caller,
  ): Unbranded<GroupError> | undefined {
    const error = this.of(group)
    const topic = error && this.broker.topicById(error.topicId)?.name
    if (error === undefined || topic === undefined) return undefined
    if (access?.mayDescribe('topic', topic) === false) return undefined
    const { kind, partition, offset, at, message } = error
    const mayRead = !isEndUser(principal) && access?.may('topic', topic, 'read') !== false
    const isFinished = this.isFinished(group, topic, error)
    return {
      kind,
      topic,
      partition,
      offset,
      at,
      ...(mayRead && { message }),
      ...(isFinished !== undefined && { isFinished }),
    }
  }

  of({ name, lastError }: Group | ShareGroup): StoredError | undefined {
    return this.unstored.get(name) ?? lastError
  }

  /** Undefined while the partition has replayed records, whose errors name the offsets of their originals. */
  private isFinished(
    group: Group | ShareGroup,
    topic: string,
    { topicId, partition, offset }: StoredError,
  ): boolean | undefined {
    const { broker } = this
    const replayId = broker.replayTopics(group.name).get(topic)?.id ?? -1
    if ('holdings' in group) {
      const replayed = positionOf(group, replayId, partition)?.offset
      if (replayed !== undefined && broker.lagRecords(replayId, partition, replayed) > 0)
        return undefined
      return offset < (positionOf(group, topicId, partition)?.offset ?? 0)
    }
    if (broker.shareLag(group, replayId, partition) > 0) return undefined
    const share = group.partitions.get(topicPartitionKey(topicId, partition))
    return share !== undefined && offset < share.end && !share.records.has(offset)
  }

  private async storeUntilNone(group: string): Promise<void> {
    this.waiting.add(group)
    while (this.unstored.has(group)) {
      await this.store(group)
      await new Promise<void>(resolve => this.context.timers.after(intervalMs, resolve))
    }
    this.waiting.delete(group)
  }

  /** The error stays unstored if the log is full or unavailable. */
  private async store(group: string): Promise<void> {
    const latest = this.unstored.get(group)
    if (latest === undefined) return
    const { at: _, ...error } = latest
    try {
      await this.broker.propose({ type: 'recordGroupError', group, error })
    } catch (failure) {
      if (hasCode(failure, unavailableCodes)) return
      logUnexpected(this.context.logger, "store a group's last error", [])(failure)
    }
    if (this.unstored.get(group) === latest) this.unstored.delete(group)
  }
}

/** Its token has a subject, or any grant that is limited to some keys or rows. */
function isEndUser({ subject, scope = [] }: Principal): boolean {
  const isLimited = (grant: Grant): boolean =>
    grant.resource === 'row' || grant.key !== undefined || limitsReads(grant)
  return subject !== undefined || scope.some(isLimited)
}
