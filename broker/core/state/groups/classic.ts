// The state of a classic Kafka group, in which the leader assigns partitions and the broker only relays the assignment.
//
// The coordinator writes it once per completed rebalance (broker/kafka/groups/). Pending joins and heartbeat times
// exist only in the coordinator's memory.

export interface ClassicMember {
  readonly id: string
  readonly instanceId: string | undefined
  readonly clientId: string
  readonly clientHost: string
  readonly sessionTimeoutMs: number
  readonly rebalanceTimeoutMs: number
  /** The member's subscription and assignment, opaque to the broker. */
  readonly subscription: Uint8Array
  readonly assignment: Uint8Array
}

/** The group as of its last rebalance. Immutable, so changes can be detected by identity. */
export interface ClassicArrangement {
  /** `consumer` for consumers. Other clients use groups for their own purposes. */
  readonly protocolType: string
  /** The assignor that the members agreed on. */
  readonly protocol: string
  readonly leader: string
  readonly members: ReadonlyMap<string, ClassicMember>
}

/** A member as encoded in commands and rows. */
export type ClassicMemberRow = readonly [
  id: string,
  instanceId: string | null,
  clientId: string,
  clientHost: string,
  sessionTimeoutMs: number,
  rebalanceTimeoutMs: number,
  subscription: Uint8Array,
  assignment: Uint8Array,
]

/** Counts both native and classic members. */
export function memberCount({
  members,
  classic,
}: {
  readonly members: ReadonlyMap<string, unknown>
  readonly classic: ClassicArrangement | undefined
}): number {
  return members.size + (classic?.members.size ?? 0)
}

export function rowOf(member: ClassicMember): ClassicMemberRow {
  const { id, instanceId, clientId, clientHost, sessionTimeoutMs, rebalanceTimeoutMs } = member
  const { subscription, assignment } = member
  const times = [sessionTimeoutMs, rebalanceTimeoutMs] as const
  return [id, instanceId ?? null, clientId, clientHost, ...times, subscription, assignment]
}

/** The bytes are copied, because the originals are views of a larger buffer. */
export function membersFrom(rows: readonly ClassicMemberRow[]): ReadonlyMap<string, ClassicMember> {
  return new Map(
    rows.map(([id, instanceId, clientId, clientHost, sessionMs, rebalanceMs, ...bytes]) => [
      id,
      {
        id,
        instanceId: instanceId ?? undefined,
        clientId,
        clientHost,
        sessionTimeoutMs: sessionMs,
        rebalanceTimeoutMs: rebalanceMs,
        subscription: new Uint8Array(bytes[0]),
        assignment: new Uint8Array(bytes[1]),
      },
    ]),
  )
}
