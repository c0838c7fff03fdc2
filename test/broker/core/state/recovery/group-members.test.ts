// A recovery fences the generations of all group members, and removes Kafka's clients.

import { expect, it } from 'vitest'
import type { Decision } from '../../../../../broker/core/state/commands.ts'
import { LossyLog, topicId } from './lossy-log.ts'

const group = 'g'

/** Returns the member's epoch. */
function join(log: LossyLog, memberId: string, isKafka = true): number {
  const timeouts = { sessionTimeoutMs: 1000, rebalanceTimeoutMs: 1000 }
  const member = { group, memberId, topics: ['t'], assignor: 'sticky', ...timeouts } as const
  log.propose({ type: 'joinGroup', ...member, ...(isKafka && { readsAtOnce: true }) })
  return Number(log.machine.groups.registry.byName.get(group)?.generation) + 1
}

function commit(log: LossyLog, memberId: string, generation: number): Decision {
  const { term } = log.machine.sessions
  const offsets = [[topicId, 0, 5, '']] as const
  return log.propose({ type: 'commitClassicOffsets', group, term, memberId, generation, offsets })
}

it('rejects the lost epochs of a member that has joined again, and keeps SDK members', async () => {
  const log = new LossyLog()
  join(log, 'sdk', false)
  const first = join(log, 'kafka')
  log.recover('copy', log.machine.applied)
  await log.restart()
  expect([...(log.machine.groups.registry.byName.get(group)?.members.keys() ?? [])]).toEqual([
    'sdk',
  ])
  const current = join(log, 'kafka')
  for (let lost = first; lost < first + 10; lost++) {
    expect(commit(log, 'kafka', lost)).toMatchObject({ code: 'STALE_GENERATION' })
  }
  expect(commit(log, 'kafka', current).ok).toBe(true)
})

it('removes classic members at a recovery, but not at a restart', async () => {
  const log = new LossyLog()
  log.propose({
    type: 'arrangeClassicGroup',
    group,
    term: log.machine.sessions.term,
    generation: 1,
    protocolType: 'consumer',
    protocol: 'range',
    leader: 'm',
    members: [['m', null, '', '', 1000, 1000, new Uint8Array(), new Uint8Array()]],
  })
  await log.restart()
  expect(commit(log, 'm', 1).ok).toBe(true)
  log.recover('loss', log.machine.applied)
  await log.restart()
  expect(commit(log, 'm', 1)).toMatchObject({ code: 'UNKNOWN_MEMBER' })
})

it.each(['has survived', 'was lost'])(
  'gives an SDK member a new generation at each restore if its group %s',
  async fate => {
    const log = new LossyLog()
    const generations = new Set<number | undefined>()
    for (let restores = 0; restores < 3; restores++) {
      join(log, 'sdk', false)
      const [claim] = log.machine.groups.registry.byName.get(group)?.claims.values() ?? []
      generations.add(claim?.generation)
      log.recover('copy', log.start + (fate === 'was lost' ? 0 : 1))
      await log.restart()
    }
    expect(generations.size).toBe(3)
  },
)
