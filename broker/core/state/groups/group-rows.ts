// The state store row of a consumer group, with its members and claims.

import type { Frame } from '../../../../wire/frames/frame.ts'
import type { Steps } from '../steps.ts'
import { listOf, packLongRow } from '../store/long-row.ts'
import { unpackRow } from '../trusted-frame.ts'
import type { BalancedGroup } from './balance.ts'
import { type Claim, claimKey } from './claim.ts'
import { type ClassicMemberRow, membersFrom, rowOf } from './classic.ts'
import type { Assignor, Member } from './group.ts'
import { decodeStatus, encodeStatus, type StatusRow } from './group-status.ts'
import { Holdings } from './holdings.ts'

export function encodeGroup(group: BalancedGroup): Steps<Uint8Array> {
  const { id, name, assignor, generation, emptySince, members, claims, classic, history } = group
  const fields = {
    id,
    name,
    a: assignor,
    n: generation,
    e: emptySince,
    ...classicField(classic),
    ...(group.hadKafkaMember ? { h: 1 } : {}),
    ...(history && { s: [history.topics, history.patterns, history.excluded] }),
    ...(group.hasOnlyStarts && { o: 1 }),
    ...(group.usedCopies?.size ? { u: [...group.usedCopies] } : {}),
    ...encodeStatus(group),
  }
  return packLongRow(fields, { m: listOf(members, rowOfMember), c: listOf(claims, rowOfClaim) })
}

function classicField(classic: BalancedGroup['classic']): Frame {
  if (classic === undefined) return {}
  const { protocolType, protocol, leader, members } = classic
  return { k: [protocolType, protocol, leader, [...members.values()].map(rowOf)] }
}

function rowOfMember(member: Member): MemberRow {
  const row = [
    member.id,
    member.instanceId ?? null,
    member.topics,
    member.pattern ?? null,
    member.sessionTimeoutMs,
    member.rebalanceTimeoutMs,
    member.session ?? null,
    member.attachment,
    member.detachedAt ?? null,
    member.commitSequence,
    member.former,
  ] as const
  const { client, epochFloor = null, hasLeft = false, isClassic = false, readsAtOnce } = member
  if (client !== undefined || hasLeft || member.takesReplays) {
    const origin = client === undefined ? null : ([client.id, client.host] as const)
    const full = [...row, readsAtOnce ? 1 : null, epochFloor, origin, isClassic, hasLeft] as const
    return member.takesReplays ? [...full, true] : full
  }
  if (readsAtOnce === undefined) return row
  return epochFloor === null ? [...row, 1] : [...row, 1, epochFloor]
}

const rowOfClaim = (claim: Claim): ClaimRow => [
  claim.topicId,
  claim.partition,
  claim.owner ?? null,
  claim.generation,
  claim.target ?? null,
  claim.revokedAt ?? null,
]

type MemberRow = readonly [
  string,
  string | null,
  readonly string[],
  string | null,
  number,
  number,
  number | null,
  number,
  number | null,
  number,
  /** Absent in older rows. */
  former?: readonly string[],
  readsAtOnce?: 1 | null,
  epochFloor?: number | null,
  client?: readonly [id: string, host: string] | null,
  isClassic?: boolean,
  hasLeft?: boolean,
  takesReplays?: true,
]
type ClassicRow = readonly [string, string, string, readonly ClassicMemberRow[]]
type ClaimRow = readonly [number, number, string | null, number, string | null, number | null]

interface GroupRow extends StatusRow {
  id: number
  name: string
  a: Assignor
  /** `generation` */
  n: number
  /** `emptySince` */
  e: number
  m: readonly MemberRow[]
  c: readonly ClaimRow[]
  k?: ClassicRow
  /** `history` */
  s?: readonly [topics: string[], patterns: string[], excluded: string[]]
  /** Present if `hadKafkaMember`. */
  h?: unknown
  /** Present if `hasOnlyStarts`. */
  o?: unknown
  /** `usedCopies` */
  u?: readonly number[]
}

export function decodeGroup(value: Uint8Array): BalancedGroup {
  const row = unpackRow<GroupRow>(value)
  const members = row.m.map(
    ([id, instance, topics, pattern, sessionMs, rebalanceMs, session, ...rest]): [
      string,
      Member,
    ] => [
      id,
      {
        id,
        instanceId: instance ?? undefined,
        topics,
        pattern: pattern ?? undefined,
        sessionTimeoutMs: sessionMs,
        rebalanceTimeoutMs: rebalanceMs,
        session: session ?? undefined,
        attachment: rest[0],
        detachedAt: rest[1] ?? undefined,
        commitSequence: rest[2],
        former: rest[3] ?? [],
        ...(rest[4] === 1 ? { readsAtOnce: true } : {}),
        ...(typeof rest[5] === 'number' ? { epochFloor: rest[5] } : {}),
        ...(rest[6] ? { client: { id: rest[6][0], host: rest[6][1] } } : {}),
        ...(rest[7] === true ? { isClassic: true } : {}),
        ...(rest[8] === true ? { hasLeft: true } : {}),
        ...(rest[9] === true ? { takesReplays: true } : {}),
      },
    ],
  )
  const claims = row.c.map(
    ([topicId, partition, owner, generation, target, revokedAt]): [string, Claim] => [
      claimKey(topicId, partition),
      {
        topicId,
        partition,
        owner: owner ?? undefined,
        generation,
        target: target ?? undefined,
        revokedAt: revokedAt ?? undefined,
      },
    ],
  )
  const byKey = new Map(claims)
  // Only present for classic groups.
  const classic = row.k
  const history = row.s
  return {
    id: row.id,
    name: row.name,
    assignor: row.a,
    generation: row.n,
    members: new Map(members),
    claims: byKey,
    offsets: new Map(),
    emptySince: row.e,
    holdings: new Holdings(byKey.values()),
    balance: undefined,
    hadKafkaMember: row.h !== undefined,
    history: history && { topics: history[0], patterns: history[1], excluded: history[2] },
    hasOnlyStarts: row.o !== undefined,
    ...(row.u && { usedCopies: new Set(row.u) }),
    ...decodeStatus(row),
    classic: classic && {
      protocolType: classic[0],
      protocol: classic[1],
      leader: classic[2],
      members: membersFrom(classic[3]),
    },
  }
}
