// The members of share groups. The log records only who has locked records. Kafka's share consumers also send
// heartbeats, which only their coordinator sees, so the other brokers query it.

import { LogloomError } from '../../../wire/errors.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import type { StateView } from '../../core/api.ts'
import { holdersIn, type ShareGroup } from '../../core/state/share/share-group.ts'
import type { ClusterContext } from '../context.ts'

/** A member that uses Kafka's protocol. */
export type ShareConsumer = {
  readonly memberId: string
  readonly clientId: string
  readonly host: string
}

export interface ShareGroupMember {
  readonly memberId: string
  /** Null for an SDK worker. */
  readonly clientId: string | null
  readonly host: string | null
  /** The number of records that it has locked. */
  readonly records: number
}

/** Returns the consumers of a group. */
export type ShareConsumers = (group: string) => readonly ShareConsumer[]

const verb = 'share.consumers'
const timeoutMs = 1000
const coordinated = new WeakMap<StateView, ShareConsumers>()

/** Publishes the consumers that this broker coordinates. @returns a function that ends this */
export function serveShareConsumers(context: ClusterContext, local: ShareConsumers): () => void {
  const { broker, cluster } = context
  coordinated.set(broker, local)
  const stop = cluster?.net.handle(verb, async (_, { group }) => {
    const names =
      typeof group === 'string' ? [group] : [...broker.shareGroups()].map(({ name }) => name)
    const rows = names.map(name => [name, local(name)] as const)
    return { groups: rows.filter(([, consumers]) => consumers.length > 0) }
  })
  return stop ?? (() => {})
}

/** Fetches the consumers of one group, or of all. A coordinator that is down has none. */
export async function fetchShareConsumers(
  { broker, cluster, nodes }: ClusterContext,
  group?: string,
): Promise<ShareConsumers> {
  if (group === undefined && broker.shareGroups()[Symbol.iterator]().next().done) return () => []
  const coordinator = group === undefined ? undefined : broker.coordinator(group)?.node
  const others = nodes().filter(
    ({ node, self, url }) =>
      !self && url !== undefined && (group === undefined || node === coordinator),
  )
  const replies = await Promise.allSettled(
    others.map(async ({ node }) => cluster?.net.call(node, verb, { group }, { timeoutMs })),
  )
  const remote = new Map(
    replies.flatMap(reply =>
      reply.status === 'fulfilled'
        ? (reply.value?.['groups'] as readonly [string, readonly ShareConsumer[]][])
        : [],
    ),
  )
  return name => remote.get(name) ?? coordinated.get(broker)?.(name) ?? []
}

/** The group's Kafka consumers, and the other members that have locked records. */
export function shareMembersOf(
  group: ShareGroup,
  consumers: ShareConsumers,
): readonly ShareGroupMember[] {
  const members = new Map<string, ShareGroupMember>()
  for (const { memberId, clientId, host } of consumers(group.name))
    members.set(memberId, { memberId, clientId, host, records: 0 })
  for (const [memberId, records] of holdersIn(group))
    members.set(memberId, {
      memberId,
      clientId: null,
      host: null,
      ...members.get(memberId),
      records,
    })
  return [...members.values()]
}

/** For changes that need an empty group. The state machine checks only for locks. @throws GROUP_NOT_EMPTY */
export async function requireNoShareConsumers(
  context: ClusterContext,
  group: string,
): Promise<void> {
  if (context.broker.group(group) !== undefined) return
  const { length } = (await fetchShareConsumers(context, group))(group)
  if (length === 0) return
  const message = `share group ${group} has ${pluralize(length, 'member')}: stop them first`
  throw new LogloomError('GROUP_NOT_EMPTY', message, { group, actual: length })
}
