// Steps of classic group members. The broker delays JoinGroup and SyncGroup until other members act, so those steps
// only send the request. Its response is compared after the step that completes it, in `takeDelayedResponses`.

import {
  writeAssignment,
  writeSubscription,
} from '../../../../../broker/core/state/groups/consumer-protocol.ts'
import { apiVersions } from '../../../../../wire/kafka/messages/cluster.ts'
import {
  heartbeat as heartbeatApi,
  joinGroup,
  leaveGroup,
  syncGroup,
} from '../../../../../wire/kafka/messages/groups.ts'
import { groupBarrier } from '../barriers.ts'
import type { Clients } from '../clients.ts'
import { NoResponse, until } from '../connections.ts'
import { hasMembers, withEmptyGroupBarrier } from './group-admin.ts'

export interface ClassicMember {
  readonly group: number
  readonly instanceId: string | null
  /** The assignors that it started with. */
  readonly protocols: readonly string[]
  memberId: string
  generationId: number
  /** The number of its successful joins. */
  joins: number
  hasAssignment: boolean
  /** From the last JoinGroup response. Only the leader is told the members. */
  joined: { protocolName: string | null; members: readonly string[] }
  /** The request in flight, and its response once that has arrived. */
  delayed: { readonly op: string; response?: object } | undefined
}

export interface MemberStep {
  readonly group: number
  readonly member: number
}

export interface ClassicStep extends MemberStep {
  readonly version: number
  readonly isStale?: true
}

/** Longer than any sequence, so that no result depends on time. */
const timeouts = { sessionTimeoutMs: 600_000, rebalanceTimeoutMs: 600_000 }
const unknownMemberId = 25
const memberIdRequired = 79

export function memberClient({ group, member }: MemberStep): string {
  return `g${group}m${member}`
}

export interface Join extends ClassicStep {
  /** The client starts without a member id, as after a restart, and with this instance id. */
  readonly start?: { readonly instance: number | null }
  readonly protocolType: string
  readonly protocols: readonly string[]
  readonly topics: readonly number[]
}

export async function join(clients: Clients, step: Join) {
  const { group, protocolType, start, version } = step
  const client = memberClient(step)
  const before = clients.classicMembers.get(client)
  const member = start === undefined ? before : newMember(step, start.instance)
  if (member === undefined || before?.delayed !== undefined) return undefined
  if (await hasMembers(clients, group, 'consumer')) return undefined
  if (start !== undefined && member.instanceId !== null) {
    const restarts = [...clients.classicMembers.values()].some(
      each => each.instanceId === member.instanceId,
    )
    if (restarts) clients.lastingFacts.add('a static member has restarted')
  }
  clients.consumerMembers.delete(client)
  clients.classicMembers.set(client, member)
  await clients.connections.connect(client, true)
  // The broker must have accepted the connection, or a later request could overtake the join.
  await clients.connections.request(apiVersions, 2, {}, client)
  const metadata = writeSubscription(step.topics.map(topic => clients.topicName(topic)))
  if (start === undefined && member.protocols.join() !== step.protocols.join())
    clients.lastingFacts.add('a member has changed its assignors')
  const protocols = step.protocols.map(name => ({ name, metadata }))
  const request = { ...senderOf(clients, member, step), ...timeouts, protocolType, protocols }
  const isFirst = !(await hasMembers(clients, group, 'classic'))
  const sent = clients.connections.send(joinGroup, version, request, client)
  const result = delay(member, 'join', sent, response => {
    const { errorCode, generationId, leader, memberId, protocolName } = response
    const members = response.members.map(each => each.memberId)
    for (const id of [memberId, leader, ...members]) clients.memberIdSeen(id)
    if (errorCode === unknownMemberId) Object.assign(member, { memberId: '', hasAssignment: false })
    if (errorCode === memberIdRequired) member.memberId = memberId
    if (errorCode !== 0) return { errorCode }
    Object.assign(member, { memberId, generationId, joined: { protocolName, members } })
    member.joins++
    return response
  })
  // Kafka completes a group's first rebalance from a timer, which no barrier covers.
  if (isFirst) await until(async () => member.delayed?.response, Boolean)
  return result
}

/** The leader assigns each member a partition that differs by member and by rebalance. */
export async function sync(clients: Clients, step: ClassicStep) {
  const member = idleMember(clients, step)
  if (member === undefined) return undefined
  const { members, protocolName } = member.joined
  const assignments = members.map(memberId => {
    const [topic = ''] = memberId.split('-')
    return { memberId, assignment: writeAssignment([{ topic, partitions: [member.joins] }]) }
  })
  const protocol = { protocolType: 'consumer', protocolName }
  const request = { ...senderOf(clients, member, step), ...protocol, assignments }
  const sent = clients.connections.send(syncGroup, step.version, request, memberClient(step))
  return delay(member, 'sync', sent, response => {
    member.hasAssignment ||= response.errorCode === 0
    return response
  })
}

export async function heartbeat(clients: Clients, step: ClassicStep) {
  const member = clients.classicMembers.get(memberClient(step))
  if (member === undefined || member.memberId === '') return undefined
  return clients.connections.request(heartbeatApi, step.version, senderOf(clients, member, step))
}

/** `byInstanceId`: an administrator removes a static member without knowing its member id. */
export async function leave(
  clients: Clients,
  step: ClassicStep & { readonly byInstanceId?: true },
) {
  const member = clients.classicMembers.get(memberClient(step))
  if (member === undefined || member.memberId === '') return undefined
  const { groupId, instanceId, memberId } = senderOf(clients, member, step)
  clients.lastingFacts.add('a classic member has left')
  const members = [{ memberId: step.byInstanceId === true ? '' : memberId, instanceId }]
  return withEmptyGroupBarrier(clients, step.group, () =>
    clients.connections.request(leaveGroup, step.version, { groupId, memberId, members }),
  )
}

/**
 * The responses to delayed requests of a group that have arrived, by client. `expected` are those that Kafka has sent;
 * Logloom may still be writing to its log, so they are awaited.
 */
export async function takeDelayedResponses(
  clients: Clients,
  group: number,
  expected: readonly string[] = [],
): Promise<Record<string, object>> {
  const waiting = [...clients.classicMembers].filter(([, m]) => m.group === group && m.delayed)
  if (waiting.length === 0) return {}
  const arrived = () => waiting.filter(([, { delayed }]) => delayed?.response !== undefined)
  await groupBarrier(clients, group)
  const done = await until(
    async () => arrived(),
    found => expected.every(client => found.some(([each]) => each === client)),
  )
  const responses: Record<string, object> = {}
  for (const [client, member] of done) {
    responses[client] = { op: member.delayed?.op, ...member.delayed?.response }
    member.delayed = undefined
  }
  return responses
}

function newMember({ group, protocols }: Join, instance: number | null): ClassicMember {
  const instanceId = instance === null ? null : `g${group}i${instance}`
  const joined = { protocolName: 'range', members: [] }
  return {
    group,
    instanceId,
    protocols,
    memberId: '',
    generationId: -1,
    joins: 0,
    hasAssignment: false,
    joined,
    delayed: undefined,
  }
}

function idleMember(clients: Clients, step: MemberStep): ClassicMember | undefined {
  const member = clients.classicMembers.get(memberClient(step))
  return member?.delayed === undefined && member?.memberId !== '' ? member : undefined
}

function senderOf(clients: Clients, member: ClassicMember, { isStale }: ClassicStep) {
  const { generationId, group, instanceId, memberId } = member
  const groupId = clients.groupId(group)
  return { groupId, memberId, instanceId, generationId: generationId - (isStale ? 1 : 0) }
}

function delay<R>(
  member: ClassicMember,
  op: string,
  sent: Promise<R>,
  take: (response: R) => object,
) {
  const delayed: NonNullable<ClassicMember['delayed']> = { op }
  member.delayed = delayed
  void sent.then(take, noResponse).then(response => Object.assign(delayed, { response }))
  return { isSent: true }
}

function noResponse(error: unknown): object {
  if (error instanceof NoResponse) return { none: error.message }
  throw error
}
