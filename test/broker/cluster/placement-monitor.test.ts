// The open segment gets a new placement once a problem has persisted.
// A `striped:auto` segment follows the number of log servers.

import { expect, it } from 'vitest'
import { monitorPlacement } from '../../../broker/cluster/placement-monitor.ts'
import type { NodeDescription } from '../../../broker/cluster/roster.ts'
import { type BrokerLogger, silentLogger } from '../../../broker/core/host/logger.ts'
import type { VirtualLog } from '../../../loglets/virtual-log/virtual-log.ts'
import { nodeConditions } from '../../../wire/responses/links.ts'

const rotation = (nodes: readonly string[]): readonly string[] =>
  nodes.map((node, i) => {
    const servers = [...nodes, ...nodes].slice(i, i + Math.min(3, nodes.length))
    return `${node}@i;${servers.map(server => `${server}@d`).join(',')}`
  })

/** What the monitor does in a minute with a sealed and an open segment that were placed on `placed`. */
async function actionsOf(
  placed: string,
  up: string,
  all: string,
  partitioned = '',
  newUnit = '',
): Promise<readonly string[]> {
  const spec = 'striped:auto:native'
  const placement = rotation(placed.split(''))
  const segments = [
    { index: 0, id: 's0', spec, placement, end: 1 },
    { index: 1, id: 's1', spec, placement },
  ]
  const place = (): readonly string[] => rotation(up.split('')).map(leaf => leaf + newUnit)
  const actions: string[] = []
  const act = (verb: string) => async (index: number) => {
    actions.push(`${verb} ${index}`)
    segments[index] = { ...(segments[index] as (typeof segments)[number]), placement: place() }
    return { installed: true }
  }
  const log = { chain: { segments }, reconfigure: act('reconfigure'), modify: act('copy') }
  const stop = new AbortController()
  let time = 0
  const sleep = async (ms: number): Promise<void> => {
    time += ms
    if (time > 60_000) stop.abort()
  }
  const members = up
    .split('')
    .map(node => ({ node, store: 'd', url: 'ws://x', penalty: Number(partitioned.includes(node)) }))
  await monitorPlacement(
    {
      log: log as unknown as VirtualLog,
      clock: { now: () => time, wall: () => time, sleep },
      self: 'a',
      members: () => members as unknown as readonly NodeDescription[],
      nodes: () => new Set(all),
      place,
      topologyOf: node => ({ node }),
      unusableOn: () => [],
      logger: { info: () => {}, warn: () => {} } as unknown as BrokerLogger,
    },
    stop.signal,
  )
  return actions
}

it.each([
  ['nothing changes', 'abcdef', 'abcdef', 'abcdef', []],
  ['a node joins or returns', 'abcde', 'abcdef', 'abcdef', ['reconfigure 1']],
  ['a node is down', 'abcdef', 'abcde', 'abcdef', ['reconfigure 1']],
  ['a node is removed', 'abcdef', 'abcde', 'abcde', ['reconfigure 1']],
  ['the third of three nodes returns', 'ab', 'abc', 'abc', ['reconfigure 1']],
])('acts at most once on each striped:auto segment if %s', async (_, placed, up, all, actions) => {
  expect(await actionsOf(placed, up, all)).toEqual(actions)
})

it('replaces an open segment with short stripe units once longer ones are allowed', async () => {
  expect(await actionsOf('abcde', 'abcde', 'abcde', '', ';unit=16')).toEqual(['reconfigure 1'])
})

it('leaves the placement to a broker that reaches all nodes', async () => {
  expect(await actionsOf('abcde', 'acde', 'abcde')).toEqual(['reconfigure 1'])
  expect(await actionsOf('abcde', 'acde', 'abcde', 'a')).toEqual([])
})

it.each([
  ['replaces a server that is down with a healthy one', 'abc', 'abd', 'abd', 'healthy', 2],
  ['replaces it with a suspect one', 'abc', 'abd', 'abd', 'suspect', 2],
  ['replaces it with a slow one', 'abc', 'abd', 'abd', 'slow', 2],
  ['does not replace it with an isolated one', 'abc', 'abd', 'abd', 'isolated', undefined],
  ['does not replace it with another that is down', 'abc', 'abd', 'ab', 'down', undefined],
  ['completes a replica set with a server that is down', 'ab', 'abd', 'ab', 'down', 2],
  ['moves a replica to a healthy server in another rack', 'aAb', 'abd', 'aAbd', 'healthy', 2],
  ['waits before it moves it to a suspect one', 'aAb', 'abd', 'aAbd', 'suspect', 60],
  ['waits before it moves it to a slow one', 'aAb', 'abd', 'aAbd', 'slow', 60],
  ['does not move it to an isolated one', 'aAb', 'abd', 'aAbd', 'isolated', undefined],
  ['does not move it to one that is down', 'aAb', 'abd', 'aAb', 'down', undefined],
] as const)('%s', async (_, placed, next, up, conditionOfD, seconds) => {
  // `A` is a second node in the rack of `a`.
  const nodesOf = (letters: string): readonly string[] =>
    letters.split('').map(letter => letter.replace('A', 'a2'))
  const placementOf = (letters: string): readonly string[] => rotation(nodesOf(letters)).slice(0, 1)
  const segments = [{ index: 0, id: 's0', spec: 'native', placement: placementOf(placed) }]
  const reconfiguredAt: number[] = []
  const log = { chain: { segments }, reconfigure: async () => reconfiguredAt.push(time / 1000) }
  const stop = new AbortController()
  let time = 0
  const sleep = async (ms: number): Promise<void> => {
    time += ms
    if (time > 100_000) stop.abort()
  }
  const members = nodesOf(up).map(node => ({
    node,
    incarnation: 'i',
    version: '',
    level: 0,
    finalized: 0,
    store: 'd',
    url: 'ws://x',
    penalty: node === 'd' ? nodeConditions.indexOf(conditionOfD) : 0,
  }))
  await monitorPlacement(
    {
      log: log as unknown as VirtualLog,
      clock: { now: () => time, wall: () => time, sleep },
      self: 'a',
      members: () => members,
      nodes: () => new Set(nodesOf('aAbcd')),
      place: () => placementOf(next),
      topologyOf: node => ({ node, rack: node.charAt(0) }),
      unusableOn: () => [],
      logger: silentLogger,
    },
    stop.signal,
  )
  expect(reconfiguredAt[0]).toBe(seconds)
})
