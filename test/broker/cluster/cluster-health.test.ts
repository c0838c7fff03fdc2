// The cluster health findings that a node derives from its view.

import { expect, it } from 'vitest'
import {
  type ClusterView,
  clusterFindings,
  explainNotMember,
} from '../../../broker/cluster/cluster-health.ts'
import type { NodeDescription } from '../../../broker/cluster/roster.ts'
import { replicaCounts } from '../../../broker/cluster/segment-replicas.ts'
import { summarizeHealth } from '../../../broker/core/host/health.ts'
import type { Segment } from '../../../loglets/chain.ts'

const all = ['n1', 'n2', 'n3']

function segment(index: number, servers: readonly string[], sealed = false): Segment {
  return {
    index,
    id: `s${index}`,
    start: index * 10,
    spec: 'native',
    placement: [`n1@i1;${servers.join(',')}`],
    ...(sealed ? { end: (index + 1) * 10 } : {}),
  } as unknown as Segment
}

function view(up: readonly string[], change: Partial<ClusterView> = {}): ClusterView {
  return {
    self: 'n1',
    nodes: all.map(node => ({
      node,
      up: up.includes(node),
      self: node === 'n1',
      joining: false,
      peerUrl: `ws://${node}:1`,
    })),
    members: up.map((node): NodeDescription => {
      return {
        node,
        incarnation: `i${node.slice(1)}`,
        store: `d-${node}`,
        directory: `d-${node}`,
        version: '0',
        level: 0,
        finalized: 0,
      }
    }),
    segments: [segment(0, ['n1@d-n1', 'n2@d-n2', 'n3@d-n3'])],
    possible: () => [up.length],
    possibleLive: () => [up.length],
    lagging: [],
    isReplayable: true,
    voters: all.map(node => `${node}@d-${node}`),
    rejections: new Map(),
    notMemberError: undefined,
    ...change,
  }
}

function healthOf(seen: ClusterView) {
  const { status, problems } = summarizeHealth(clusterFindings(seen))
  return { status, problems }
}

it('a complete cluster is ok', () => {
  expect(healthOf(view(all))).toEqual({ status: 'ok', problems: [] })
})

it('a node that is down degrades it, and is named with the remedy', () => {
  const { status, problems } = healthOf(view(['n1', 'n2']))
  expect(status).toBe('degraded')
  expect(problems).toEqual([expect.stringMatching(/start node n3 .*cluster remove n3/)])
})

it('a node with a new disk and no vote yet degrades it, since no other node may stop', () => {
  const voters = ['n1@d-n1', 'n2@d-old', 'n3@d-n3']
  const { status, problems } = healthOf(view(all, { voters }))
  expect(status).toBe('degraded')
  expect(problems).toEqual([
    expect.stringMatching(/do not stop another node yet: node n2 .* regains its metastore vote/),
  ])
})

it('under-replicated sealed segments degrade it', () => {
  const segments = [segment(0, ['n1@d-n1', 'n2@d-n2'], true), ...view(all).segments]
  const { status, problems } = healthOf(view(all, { segments }))
  expect(status).toBe('degraded')
  expect(problems).toEqual([expect.stringMatching(/1 sealed segment is being replicated/)])
})

it('reports no repair while the node that could take a replica is down', () => {
  const segments = [segment(0, ['n1@d-n1', 'n2@d-n2'], true), ...view(all).segments]
  const { problems } = healthOf(view(['n1', 'n2'], { segments, possible: () => [3] }))
  expect(problems).toEqual([expect.stringContaining('n3')])
})

it('a joining node that is not up is only a notice', () => {
  const { nodes } = view(all)
  const joining = {
    node: 'n4',
    up: false,
    self: false,
    joining: true,
    peerUrl: 'ws://n4:1',
  }
  const { status, problems } = healthOf(view(all, { nodes: [...nodes, joining] }))
  expect([status, problems]).toEqual(['ok', [expect.stringContaining('--join')]])
})

it('nothing can be appended without a quorum of the log servers', () => {
  const { status, problems } = healthOf(view(['n1']))
  expect(status).toBe('unavailable')
  expect(problems[0]).toContain('1 of 3 log servers')
  expect(problems.join()).toContain('switching the log needs 2')
})

it('nothing can be appended without the sequencer and a quorum to replace it', () => {
  const segments = [segment(0, ['n2@d-n2'])]
  const nodes = view(['n2']).nodes
  const { status, problems } = healthOf(view(['n2'], { self: 'n2', segments, nodes }))
  expect([status, problems[0]]).toEqual(['unavailable', expect.stringContaining('sequencer')])
})

it('an under-replicated open segment degrades it', () => {
  const { status, problems } = healthOf(view(all, { segments: [segment(1, ['n1@d-n1'])] }))
  expect([status, problems]).toEqual([
    'degraded',
    [expect.stringContaining('has 1 replica and could have 3')],
  ])
})

it('sealed segments that lost replicas are named, with the remaining count', () => {
  const open = segment(2, ['n1@d-n1', 'n2@d-n2', 'n3@d-n3'])
  const lost = segment(0, ['n1@d-n1', 'n2@d-n2', 'n3@OLD'], true)
  const removed = segment(1, ['n1@d-n1', 'n9@d-n9'], true)
  const { status, problems } = healthOf(view(all, { segments: [lost, removed, open] }))
  expect(status).toBe('degraded')
  expect(problems).toEqual([
    expect.stringMatching(
      /do not stop another node yet: segment 0 has 2 of 3 replicas, those on n3 are lost/,
    ),
    expect.stringMatching(
      /do not stop another node yet: segment 1 has 1 of 2 replicas, those on n9 are lost/,
    ),
  ])
})

it('a node whose disk is full is named, and counts as in sync for sealed segments only', () => {
  const whole = view(all)
  const members = whole.members.map(member =>
    member.node === 'n2' ? { ...member, full: true } : member,
  )
  const segments = [
    segment(0, ['n1@d-n1', 'n2@d-n2', 'n3@d-n3'], true),
    segment(1, ['n1@d-n1', 'n2@d-n2', 'n3@d-n3']),
  ]
  expect(healthOf({ ...whole, members, segments })).toEqual({
    status: 'degraded',
    problems: [expect.stringContaining('free up space in the data directory of node n2')],
  })
  const counts = replicaCounts({ members: () => members, nodes: () => new Set(all) }, segments)
  expect(counts.map(({ state, replicas, inSync }) => [state, replicas, inSync])).toEqual([
    ['sealed', 3, 3],
    ['open', 3, 2],
  ])
})

it('the replica counts are those of the worst segment, which healthy ones do not hide', () => {
  const { members } = view(['n1', 'n2', 'n3'])
  const segments = [
    segment(0, ['n1@d-n1', 'n2@d-n2', 'n3@d-n3'], true),
    segment(1, ['n1@d-n1', 'n4@d-n4', 'n5@d-n5'], true),
    segment(2, ['n1@d-n1', 'n2@d-n2', 'n5@d-n5'], true),
  ]
  const nodes = new Set([...all, 'n4', 'n5'])
  expect(replicaCounts({ members: () => members, nodes: () => nodes }, segments)).toMatchObject([
    { state: 'sealed', replicas: 3, inSync: 1 },
  ])
})

it('a node with clock skew is named, with the amount', () => {
  const whole = view(all)
  const members = whole.members.map(member => ({
    ...member,
    ...(member.node === 'n3' ? { clockAheadMs: -90_000 } : {}),
  }))
  expect(healthOf({ ...whole, members })).toEqual({
    status: 'degraded',
    problems: ["synchronize the nodes' clocks: n3 is 90 s behind n1"],
  })
})

it('a replica on a node that is down is not lost', () => {
  const open = segment(1, ['n1@d-n1', 'n2@d-n2'])
  const sealed = segment(0, ['n1@d-n1', 'n2@d-n2', 'n3@d-n3'], true)
  const { problems } = healthOf(view(['n1', 'n2'], { segments: [sealed, open] }))
  expect(problems).toEqual([expect.stringContaining('node n3')])
})

it('a removed node and a node that was never added each report only that', () => {
  const removed = healthOf(
    view(['n1'], { notMemberError: explainNotMember('n1', ['n2', 'n3'], true) }),
  )
  expect(removed).toEqual({
    status: 'unavailable',
    problems: [expect.stringMatching(/n1 was removed .*n2, n3.*stop the node.*cluster add/)],
  })
  expect(explainNotMember('n4', ['n1'], false)).toMatchObject({
    code: 'PEER_UNKNOWN',
    hint: expect.stringContaining('logloom cluster add n4'),
  })
})

it('a node with a new directory regains its vote automatically only while a quorum is up', () => {
  const voters = ['n1@d-n1', 'n2@d-old', 'n3@d-n3']
  const { problems } = healthOf(view(['n1', 'n2'], { voters }))
  const findingText = problems.join('\n')
  expect(findingText).toMatch(
    /start node n3 .*with its data directory.* too few nodes are up to remove it/,
  )
  expect(findingText).toMatch(
    /node n2 has a new data directory, and regains its metastore vote once 2 voters/,
  )
  expect(findingText).not.toMatch(/automatically|cluster remove/)
})

it('two lost directories out of three refer the operator to the manual', () => {
  const voters = ['n1@d-n1', 'n2@d-old', 'n3@d-old']
  const segments = [segment(0, ['n1@d-n1', 'n2@d-old', 'n3@d-old'])]
  const { status, problems } = healthOf(view(all, { voters, segments }))
  expect(status).toBe('unavailable')
  expect(problems).toEqual([
    expect.stringMatching(
      /docs\/operate\/recover-cluster\.md, "Two of three .*: n2, n3 have new data directories/,
    ),
  ])
  // The replicas are lost with the directories, even if the metastore has other members.
  const { problems: copies } = healthOf(view(all, { segments }))
  expect(copies).toEqual([expect.stringMatching(/n2, n3 have new .* 2 of 3 replicas of the open/)])
  // The log may be elsewhere: it keeps working, but can never be reconfigured again.
  expect(healthOf(view(all, { voters })).status).toBe('degraded')
})

it('without a quorum, it does not advise removing a node or starting it with an empty directory', () => {
  const { problems } = healthOf(view(['n1']))
  expect(problems.join()).not.toContain('cluster remove')
  expect(problems.join()).toMatch(
    /do not start them with empty ones, but see docs\/operate\/recover-cluster\.md/,
  )
})

it('a running node that is rejected is not reported as down, whether it is a member or joining', () => {
  const rejections = new Map([['n3', { message: 'another secret', hint: 'give all the same' }]])
  const seen = view(['n1', 'n2'], { rejections })
  expect(healthOf(seen).problems).toEqual([
    expect.stringMatching(
      /^give all the same: node n3 .* is running, but .*rejected: another secret$/,
    ),
  ])
  const nodes = seen.nodes.map(node => ({ ...node, joining: node.node === 'n3' }))
  const segments = [segment(0, ['n1@d-n1', 'n2@d-n2'])]
  expect(healthOf({ ...seen, nodes, segments })).toMatchObject({
    status: 'ok',
    problems: [expect.stringContaining('is running, but')],
  })
})

it('nodes with different admin tokens are named, if they should have the same', () => {
  const whole = view(all)
  const withTokens = (tokens: readonly (string | undefined)[]): readonly string[] => {
    const members = whole.members.map((member, i) => {
      const adminToken = tokens[i]
      return adminToken === undefined ? member : { ...member, adminToken }
    })
    return healthOf({ ...whole, members }).problems
  }
  expect(withTokens(['a', 'b', 'a'])).toEqual([
    expect.stringMatching(/n1 has a different token than n2$/),
  ])
  expect(withTokens(['a', 'a', undefined])).toEqual([])
  expect(withTokens([undefined, 'b', 'a'])).toEqual([])
})

it('an imported segment is under-replicated, whatever its spec', () => {
  const imported = { ...segment(0, ['n1@d-n1'], true), spec: 'native,sync=1000ms' }
  const segments = [imported, segment(1, ['n1@d-n1', 'n2@d-n2', 'n3@d-n3'])]
  expect(healthOf(view(all, { segments }))).toEqual({
    status: 'degraded',
    problems: [expect.stringContaining('1 sealed segment is being replicated')],
  })
})

it('a state that the log cannot rebuild must be on a majority of the brokers', () => {
  const serving = (count: number, isReplayable: boolean) => {
    const members = view(all).members.map((member, i) => ({
      ...member,
      broker: true,
      ...(i < count && { url: 'ws://host:1' }),
    }))
    return healthOf(view(all, { members, isReplayable })).problems
  }
  expect(serving(1, false)).toEqual([expect.stringContaining('still being loaded on n2, n3')])
  expect([serving(2, false), serving(1, true)]).toEqual([[], []])
})

it.each([
  ['was removed', []],
  [
    'stopped before it had joined',
    [{ node: 'n4', up: false, self: false, joining: true, peerUrl: '' }],
  ],
])('is degraded while the open segment has a replica on a node that %s', (_, others) => {
  const segments = [
    segment(
      0,
      [...all, 'n4'].map(node => `${node}@d-${node}`),
    ),
  ]
  const nodes = [...view(all).nodes, ...others]
  expect(healthOf(view(all, { segments, nodes }))).toEqual({
    status: 'degraded',
    problems: [expect.stringContaining('n4')],
  })
})

it('names another broker that has found the bucket full', () => {
  const members = view(all).members.map(each => ({ ...each, isBucketFull: each.node === 'n2' }))
  expect(healthOf(view(all, { members }))).toEqual({
    status: 'degraded',
    problems: [expect.stringContaining('(STORAGE_FULL) on n2')],
  })
})
