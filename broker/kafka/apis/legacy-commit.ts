// OffsetCommit from a `group.protocol=consumer` member while the feature level is below `integrityLevel`, that is,
// during a rolling upgrade from 0.2.0. Old brokers only accept commits for partitions that the member owns, up to the
// end offset.

import type { RequestOf, ResponseOf } from '../../../wire/kafka/codec/api.ts'
import type { offsetCommit as api } from '../../../wire/kafka/messages/offsets.ts'
import { claimKey } from '../../core/state/groups/claim.ts'
import type { ClassicOffset, OffsetCommit } from '../../core/state/groups/commands.ts'
import type { Group } from '../../core/state/groups/group.ts'
import { countCommit } from '../../service/groups/groups.ts'
import { proposeOrThrow } from '../../service/propose.ts'
import type { RequestContext } from '../api-handler.ts'
import { kafkaError } from '../errors.ts'
import { groupCodeOf } from '../groups/coordinator.ts'

type Commit = RequestOf<typeof api>
type Response = ResponseOf<typeof api>

/** `topics` is the response so far; `rows` are the offsets still to be committed. */
export async function commitAtOldLevel(
  ctx: RequestContext,
  { generationOrEpoch: epoch, groupId, memberId }: Commit,
  { claims }: Group,
  topics: Response['topics'],
  rows: readonly ClassicOffset[],
): Promise<Response> {
  const { broker } = ctx.context
  const stale = new Set<string>()
  const offsets: OffsetCommit[] = []
  for (const [topicId, partition, offset, metadata] of rows) {
    const claim = claims.get(claimKey(topicId, partition))
    if (claim?.owner === memberId && claim.generation < epoch)
      offsets.push([topicId, partition, offset, claim.generation, metadata])
    else stale.add(`${broker.topicById(topicId)?.name} ${partition}`)
  }
  let errorCode = 0
  try {
    if (offsets.length > 0)
      await proposeOrThrow(ctx.context, {
        type: 'commitOffsets',
        group: groupId,
        memberId,
        offsets,
      })
    countCommit(ctx.context, groupId)
  } catch (error) {
    const code = groupCodeOf(error)
    // Consumer groups report this as a stale member epoch.
    errorCode = code === kafkaError.illegalGeneration ? kafkaError.staleMemberEpoch : code
  }
  return {
    topics: topics.map(({ name = '', partitions, ...topic }) => ({
      ...topic,
      name,
      partitions: partitions.map(each => {
        if (each.errorCode !== 0) return each
        const isStale = stale.has(`${name} ${each.index}`)
        return { ...each, errorCode: isStale ? kafkaError.staleMemberEpoch : errorCode }
      }),
    })),
  }
}
