// A node's membership view, as learned from the other nodes.

import { expect, it } from 'vitest'
import { HeartbeatPolls } from '../../../broker/cluster/heartbeat-polls.ts'
import { type NodeDescription, Roster, type RosterOptions } from '../../../broker/cluster/roster.ts'
import { type Handler, type Message, NetError } from '../../../loglets/ports/net.ts'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'
import { until } from '../../support/until.ts'

const describe = (node: string): NodeDescription => ({
  node,
  incarnation: `${node}-1`,
  version: '1.0.0',
  level: 0,
  finalized: 0,
  peers: {},
})

function openRoster(
  options: Partial<RosterOptions> = {},
  onCall?: (to: string, request: Message) => unknown,
): {
  readonly roster: Roster
  readonly handler: Handler | undefined
} {
  let handler: Handler | undefined
  const net = {
    self: 'n1',
    handle: (_: string, given: Handler) => {
      handler = given
      return () => {}
    },
    call: (to: string, _: string, request: Message) => {
      onCall?.(to, request)
      return Promise.reject(new NetError('TIMEOUT', 'no response'))
    },
    peers: () => [{ node: 'n2', incarnation: 'n2-1', hasOutgoing: true, hasIncoming: true }],
    onConnectionChange: () => () => {},
  } as unknown as RosterOptions['net']
  const roster = new Roster({
    net,
    polls: new HeartbeatPolls(net, nodeClock),
    clock: nodeClock,
    isJoining: () => false,
    fetchedBytes: () => 0,
    sequencing: () => [],
    nodes: () => ['n1', 'n2'],
    self: () => describe('n1'),
    onChange: () => {},
    ...options,
  })
  return { roster, handler }
}

it('a node that announces its client URL is known by it immediately', async () => {
  const { roster, handler } = openRoster()
  const url = 'ws://127.0.0.1:5641'
  await handler?.('n2', { ...describe('n2'), peers: {}, url })
  expect(roster.members().map(member => member.url)).toEqual([undefined, url])
  // A node cannot describe another node.
  await handler?.('n3', { ...describe('n2'), peers: {}, url: 'ws://127.0.0.1:1' })
  expect(roster.members()[1]?.url).toBe(url)
  await roster.close()
})

it('describes each member with the condition of its disk', async () => {
  const report = {
    condition: 'failed',
    faults: [],
    loads: [],
    hasSpace: true,
    misplacedReplicas: [],
  } as const
  const { roster, handler } = openRoster({ disks: { report, runRound: () => {} } })
  const disks = (): readonly unknown[] => roster.members().map(({ disk }) => disk)
  await handler?.('n2', { ...describe('n2'), peers: {}, network: {} })
  expect(disks()).toEqual(['failed', undefined])
  expect(roster.view.describe('n1').disk).toBe('failed')
  await handler?.('n2', { ...describe('n2'), peers: {}, network: { disk: { condition: 'slow' } } })
  expect(disks()).toEqual(['failed', 'slow'])
  await roster.close()
})

it('from twelve nodes on, every second heartbeat has only the polls, and so has its response', async () => {
  const requests: Message[] = []
  const { roster, handler } = openRoster(
    { nodes: () => Array.from({ length: 12 }, (_, i) => `n${i + 1}`) },
    (to, request) => to === 'n2' && requests.push(request),
  )
  await until(() => requests.length >= 3)
  expect(requests.slice(0, 3)).toMatchObject([{ node: 'n1' }, { isBrief: true }, { node: 'n1' }])
  expect(requests[1]).toEqual({ isBrief: true, polls: [] })
  expect(await handler?.('n2', { isBrief: true, polls: [] })).toEqual({ polled: [] })
  await roster.close()
})
