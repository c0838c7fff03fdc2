// A node with a failed disk responds to its peers, but cannot store a vote.

import { expect, it } from 'vitest'
import { planMembers } from '../../../../broker/cluster/member-changes.ts'
import type { NodeDescription } from '../../../../broker/cluster/node-description.ts'
import { canRemove, votesOf } from '../../../../broker/cluster/votes.ts'
import type { DiskCondition } from '../../../../wire/responses/links.ts'

const nodes = ['n1', 'n2', 'n3']

function upWith(disk: DiskCondition): NodeDescription[] {
  return nodes.map(node => ({
    node,
    incarnation: node,
    version: '1',
    level: 0,
    finalized: 0,
    ...(node === 'n2' && { disk }),
  }))
}

it('rejects a removal after which the quorum would need a failed disk', () => {
  expect(canRemove(votesOf(nodes, upWith('slow')), 'n3')).toBe(true)
  expect(canRemove(votesOf(nodes, upWith('failed')), 'n3')).toBe(false)
  expect(canRemove(votesOf(nodes, upWith('failed')), 'n2')).toBe(true)
})

it('promotes no learner that the quorum would need in place of a failed disk', () => {
  const view = { members: ['n1', 'n2'], learners: ['n3'], isVoted: true }
  expect(planMembers({ ...view, up: upWith('full') })).toEqual(nodes)
  expect(planMembers({ ...view, up: upWith('failed') })).toEqual(view.members)
})
