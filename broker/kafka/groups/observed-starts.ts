// Notices where Kafka's consumers start in partitions without a committed offset, so that they have lag before their
// first commit. The protocol does not carry `auto.offset.reset`, but such a consumer resolves it with ListOffsets.
//
// That request names no group, and may go to any broker. It is attributed to the member that owns the partition, and
// has the same client id and address. If the connection has fetched a group's offsets, only that group is considered.

import { scanLimits, TimeSlicer } from '../../../wire/async/time-slice.ts'
import { logUnexpected, unavailableCodes } from '../../core/host/background-proposals.ts'
import { groupStatusLevel } from '../../core/state/feature-level.ts'
import { claimKey } from '../../core/state/groups/claim.ts'
import { memberCount } from '../../core/state/groups/classic.ts'
import { committed, type Group } from '../../core/state/groups/group.ts'
import { classicOwners } from '../../service/groups/classic-groups.ts'
import type { RequestContext } from '../api-handler.ts'

export type ListedOffset = readonly [topicId: number, partition: number, offset: number]

/** Runs in the background, so that the response does not wait for the log. */
export function observeStarts(ctx: RequestContext, offsets: readonly ListedOffset[]): void {
  const { broker, logger } = ctx.context
  if (offsets.length === 0 || !broker.levels.has(groupStatusLevel)) return
  recordStarts(ctx, offsets).catch(
    logUnexpected(logger, 'record where a consumer starts', unavailableCodes),
  )
}

async function recordStarts(ctx: RequestContext, offsets: readonly ListedOffset[]): Promise<void> {
  const { broker } = ctx.context
  const { access, resumedGroup } = ctx.caller
  // The coordinator may have applied the assignment before this broker.
  await ctx.topics.fresh()
  const own = resumedGroup === undefined ? undefined : broker.group(resumedGroup)
  const slicer = new TimeSlicer(broker.clock, scanLimits)
  const candidates = own !== undefined && hasClient(ctx, own) ? [own] : []
  for (const group of candidates.length > 0 ? [] : broker.groups()) {
    if (slicer.step(1 + memberCount(group))) await slicer.next()
    if (hasClient(ctx, group)) candidates.push(group)
  }
  await Promise.all(
    candidates.map(async group => {
      const { name, generation } = group
      const starts = newStarts(ctx, group, offsets)
      if (starts.length > 0 && access?.may('group', name, 'read') !== false)
        await broker.propose({ type: 'recordGroupStarts', group: name, generation, starts })
    }),
  )
}

function hasClient({ clientId, caller }: RequestContext, { members, classic }: Group): boolean {
  return classic === undefined
    ? members
        .values()
        .some(({ client }) => client?.id === clientId && client.host === caller.address)
    : classic.members.values().some(member => member.clientId === clientId)
}

function newStarts(
  { context, clientId, caller }: RequestContext,
  group: Group,
  offsets: readonly ListedOffset[],
): readonly ListedOffset[] {
  const missing = offsets.filter(
    ([topicId, partition]) =>
      committed(group, topicId, partition) === undefined &&
      group.starts?.get(claimKey(topicId, partition))?.generation !== group.generation,
  )
  if (missing.length === 0) return missing
  const owners = classicOwners(context.broker, group)
  return missing.filter(([topicId, partition]) => {
    const key = claimKey(topicId, partition)
    const classic = owners.get(key)?.member
    if (classic !== undefined)
      return classic.clientId === clientId && classic.clientHost === `/${caller.address}`
    const { client, readsAtOnce } = group.members.get(group.claims.get(key)?.owner ?? '') ?? {}
    return readsAtOnce === true && client?.id === clientId && client.host === caller.address
  })
}
