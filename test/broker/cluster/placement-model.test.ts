// Placement and repair on random clusters with racks and labels, compared with a brute-force model.

import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import {
  type Reports,
  type ServerInventory,
  surveyLeaf,
} from '../../../broker/cluster/repair/inventories.ts'
import { type Leaf, nativeLeaves } from '../../../broker/cluster/repair/leaves.ts'
import { type LeafPlan, planLeaf } from '../../../broker/cluster/repair/repair-plan.ts'
import { lsn } from '../../../loglets/contract.ts'
import { absentStatus } from '../../../loglets/native/backfill/repair-messages.ts'
import {
  NativeLogletProvider,
  type NativeProviderOptions,
} from '../../../loglets/native/native-provider.ts'
import { decodePlacement, encodePlacement } from '../../../loglets/native/placement.ts'
import { span } from '../../../loglets/ranges.ts'
import { LogletRegistry } from '../../../loglets/registry.ts'
import { type DiskCondition, diskConditions } from '../../../wire/responses/links.ts'
import {
  leastShortfall,
  quorumShortfall,
  type Racked,
  subsets,
} from '../../support/broker/cluster/rack-model.ts'
import { testSeed } from '../../support/seed.ts'

interface Node extends Racked {
  readonly labels: readonly string[]
  readonly isUp: boolean
  readonly isDraining: boolean
  readonly penalty?: number
  readonly disk?: DiskCondition
}

const rarely = fc.nat(5).map(n => n === 5)
const clusters: fc.Arbitrary<readonly Node[]> = fc
  .array(
    fc.tuple(fc.constantFrom('a', 'a', 'b', 'b', 'c', 'd', undefined), rarely, rarely, rarely),
    {
      minLength: 1,
      maxLength: 9,
      size: 'max',
    },
  )
  .map(nodes =>
    nodes.map(([rack, isUnlabeled, isDown, isDraining], i) => ({
      node: `n${i + 1}`,
      ...(rack && { rack }),
      labels: isUnlabeled ? ['other'] : ['other', 'log'],
      isUp: !isDown,
      isDraining,
    })),
  )
const runs = { seed: testSeed, numRuns: 1500 }

const find = (nodes: readonly Node[], name: string): Node =>
  nodes.find(({ node }) => node === name) as Node
const namesOf = (nodes: readonly Racked[]): readonly string[] => nodes.map(({ node }) => node)
const countLive = (nodes: readonly Node[]): number => nodes.filter(({ isUp }) => isUp).length
const allowedBy = (spec: string, nodes: readonly Node[]): readonly Node[] =>
  nodes.filter(({ labels }) => !spec.includes('on=log') || labels.includes('log'))

function place(
  nodes: readonly Node[],
  self: string,
  spec: string,
): readonly { sequencer: Node; servers: readonly Node[] }[] {
  const options = {
    net: { self },
    members: () =>
      nodes.filter(({ isUp }) => isUp).map(node => ({ ...node, incarnation: 'i', store: 's' })),
    absentServers: () => nodes.filter(({ isUp }) => !isUp).map(node => ({ ...node, store: 's' })),
    serversTotal: (label?: string) =>
      nodes.filter(({ labels }) => label === undefined || labels.includes(label)).length,
  }
  const provider = new NativeLogletProvider(options as unknown as NativeProviderOptions)
  return (new LogletRegistry([provider]).place(spec) ?? []).map(decodePlacement).map(leaf => ({
    sequencer: find(nodes, leaf.sequencer.node),
    servers: leaf.servers.map(({ node }) => find(nodes, node)),
  }))
}

/** A node for each character; `-` has no rack. */
const inRacks = (racks: string): readonly Node[] =>
  racks.split('').map((rack, i) => ({
    node: `n${i + 1}`,
    ...(rack !== '-' && { rack }),
    labels: [],
    isUp: true,
    isDraining: false,
  }))

describe('a new loglet on faulty disks', () => {
  const specs = fc
    .constantFrom('', 'striped:3:', 'striped:auto:')
    .map(each => `${each}native,replicas=3`)
  const disks = fc.array(fc.constantFrom<DiskCondition>('healthy', 'healthy', ...diskConditions), {
    minLength: 9,
    maxLength: 9,
  })
  const withDisks = fc
    .tuple(clusters, disks)
    .map(([nodes, conditions]) =>
      nodes.map((node, i): Node => ({ ...node, isUp: true, disk: conditions[i] as DiskCondition })),
    )
  const stores = ({ disk }: Node): boolean => disk !== 'full' && disk !== 'failed'
  const usedBy = (leaves: ReturnType<typeof place>): readonly Node[] =>
    leaves.flatMap(({ sequencer, servers }) => [sequencer, ...servers])

  it('keeps its size and the racks that work, and avoids each disk that healthy ones can replace', async () => {
    await fc.assert(
      fc.property(withDisks, fc.nat(8), specs, (nodes, self, spec) => {
        const leaves = place(nodes, `n${self + 1}`, spec)
        const working = nodes.filter(stores)
        const healthy = nodes.filter(({ disk }) => disk === 'healthy')
        for (const { servers } of leaves) {
          expect(servers).toHaveLength(Math.min(3, nodes.length))
          expect(servers.filter(stores)).toHaveLength(Math.min(3, working.length))
          if (working.length >= 3) expect(quorumShortfall(servers)).toBe(leastShortfall(working, 3))
        }
        if (healthy.length < 3 || leastShortfall(healthy, 3) > leastShortfall(working, 3)) return
        expect(usedBy(leaves).filter(node => !healthy.includes(node))).toEqual([])
      }),
      { ...runs, numRuns: 400 },
    )
  })

  it('ignores a fault that all disks have', async () => {
    await fc.assert(
      fc.property(withDisks, fc.constantFrom(...diskConditions), specs, (nodes, disk, spec) => {
        const placeOn = (condition: DiskCondition): readonly string[] =>
          namesOf(
            usedBy(
              place(
                nodes.map(node => ({ ...node, disk: condition })),
                'n1',
                spec,
              ),
            ),
          )
        expect(placeOn(disk)).toEqual(placeOn('healthy'))
      }),
      { ...runs, numRuns: 400 },
    )
  })

  it('keeps the only node that all brokers can reach, and does not replace a disk with an isolated node', () => {
    const used = (...penalties: readonly number[]): readonly string[] => {
      const nodes = inRacks('----').map(
        (node, i): Node => ({
          ...node,
          penalty: penalties[i] ?? 0,
          disk: i === 0 ? 'failed' : 'healthy',
        }),
      )
      return namesOf(usedBy(place(nodes, 'n2', 'native')))
    }
    expect(used(0, 0, 0, 0)).not.toContain('n1')
    expect(used(0, 2, 2, 2)[0]).toBe('n1')
    expect(used(0, 0, 0, 4)).toContain('n1')
  })
})

describe('a new loglet', () => {
  const replicaCounts = fc.constantFrom(1, 3, 3, 5)
  const labels = fc.constantFrom('', ',on=log')

  it('has a full replica set with its label and a live quorum, spread as well as possible, or is rejected', async () => {
    const stripes = fc.constantFrom('', 'striped:3:', 'striped:auto:')
    await fc.assert(
      fc.property(
        clusters,
        fc.nat(8),
        stripes,
        replicaCounts,
        labels,
        (nodes, self, striped, replicas, on) => {
          const spec = `${striped}native,replicas=${replicas}${on}`
          const allowed = allowedBy(spec, nodes)
          const live = allowed.filter(({ isUp }) => isUp)
          const attempt = () => place(nodes, `n${self + 1}`, spec)
          const quorumOf = on === '' ? allowed.length : Math.min(allowed.length, replicas)
          if (2 * live.length <= quorumOf) {
            expect(attempt).toThrow('are up')
            return
          }
          const size = Math.min(replicas, allowed.length)
          const liveMin = Math.min(size, live.length, Math.floor(size / 2) + 2)
          const least = Math.min(
            ...subsets(allowed, size)
              .filter(set => countLive(set) >= liveMin)
              .map(quorumShortfall),
          )
          const leaves = attempt()
          expect(leaves).toHaveLength(
            { '': 1, 'striped:3:': 3, 'striped:auto:': live.length }[striped],
          )
          for (const { sequencer, servers } of leaves) {
            expect(live).toContain(sequencer)
            expect(servers.filter(node => !allowed.includes(node))).toEqual([])
            expect(countLive(servers)).toBeGreaterThanOrEqual(liveMin)
            expect([new Set(servers).size, quorumShortfall(servers)]).toEqual([size, least])
          }
        },
      ),
      runs,
    )
  })

  it('on disjoint servers survives the loss of a rack if any two replica sets do', async () => {
    let possible = 0
    await fc.assert(
      fc.property(clusters, fc.nat(8), (all, self) => {
        const nodes = all.map(node => ({ ...node, isUp: true }))
        const isPossible = subsets(nodes, 3).some(
          first =>
            quorumShortfall(first) === 0 &&
            leastShortfall(
              nodes.filter(node => !first.includes(node)),
              3,
            ) === 0,
        )
        if (!isPossible) return
        possible++
        const leaves = place(nodes, `n${self + 1}`, 'striped:2,servers=disjoint:native,replicas=3')
        expect(new Set(leaves.flatMap(({ servers }) => servers)).size).toBe(6)
        expect(leaves.map(({ servers }) => quorumShortfall(servers))).toEqual([0, 0])
      }),
      runs,
    )
    expect(possible).toBeGreaterThan(100)
  })

  it('on disjoint servers has the same replica counts while nodes are down, and a spare live server', async () => {
    await fc.assert(
      fc.property(clusters, fc.constantFrom(2, 3), replicaCounts, (nodes, stripes, replicas) => {
        fc.pre(2 * countLive(nodes) > nodes.length && countLive(nodes) >= stripes)
        const spec = `striped:${stripes},servers=disjoint:native,replicas=${replicas}`
        const usual = place(
          nodes.map(node => ({ ...node, isUp: true })),
          'n1',
          spec,
        )
        for (const [i, { sequencer, servers }] of place(nodes, 'n1', spec).entries()) {
          expect(servers.length).toBe(usual[i]?.servers.length)
          const liveMin = Math.min(
            servers.length,
            countLive(nodes),
            Math.floor(servers.length / 2) + 2,
          )
          expect(countLive(servers)).toBeGreaterThanOrEqual(liveMin)
          expect(sequencer.isUp && servers.includes(sequencer)).toBe(true)
        }
      }),
      runs,
    )
  })

  it('takes live nodes in the order of their penalties, and then absent ones', () => {
    const penalties = [0, 2, 0, 1, 0]
    const nodes = inRacks('-----').map((node, i) => ({
      ...node,
      isUp: i > 0,
      penalty: penalties[i] ?? 0,
    }))
    const leaves = place(nodes, 'n2', 'native')
    expect(leaves.map(({ sequencer }) => sequencer.node)).toEqual(['n3'])
    expect(leaves.map(({ servers }) => namesOf(servers).join(' '))).toEqual(['n3 n5 n4 n2 n1'])
  })

  it.each([
    { racks: '---', up: 2, size: 2 },
    { racks: '-----', up: 3, size: 4 },
    { racks: '-----', up: 4, size: 4 },
    { racks: '-----', up: 5, size: 5 },
    { racks: 'aaabbbccc', up: 6, size: 5 },
  ])('with sync= has $size replicas while $up nodes of $racks are up', ({ racks, up, size }) => {
    const nodes = inRacks(racks).map((node, i) => ({ ...node, isUp: i < up }))
    const servers = place(nodes, 'n1', 'native,sync=100ms').flatMap(leaf => leaf.servers)
    expect([servers.length, countLive(servers)]).toEqual([size, Math.min(up, size)])
  })

  it('with a stripe per node balances the replicas in a slow rack too', () => {
    const nodes = inRacks('aaabbbccc').map(node => ({
      ...node,
      penalty: Number(node.rack === 'c'),
    }))
    const used = place(nodes, 'n2', 'striped:auto:native').flatMap(({ servers }) => servers)
    expect(nodes.map(node => used.filter(each => each === node).length)).toEqual(nodes.map(() => 2))
  })

  it('takes the next nodes by name if none has a rack', () => {
    const nodes = inRacks('-------')
    const layout = (spec: string) =>
      place(nodes, 'n6', spec).map(({ servers }) => namesOf(servers).join(' '))
    expect(layout('native')).toEqual(['n6 n7 n1 n2 n3'])
    expect(layout('striped:2,servers=disjoint:native,replicas=3')).toEqual(['n6 n1 n3', 'n7 n2 n4'])
  })

  it.each([
    ['aaabbbccc', 3],
    ['aaabbbccc', 5],
    ['abcabcabc', 5],
    ['aabbccdd', 3],
  ])('with a stripe per node in the racks %s gives each node %i replicas', (racks, replicas) => {
    const nodes = inRacks(racks)
    const used = place(nodes, 'n2', `striped:auto:native,replicas=${replicas}`).flatMap(
      ({ servers }) => servers,
    )
    expect(nodes.map(node => used.filter(each => each === node).length)).toEqual(
      nodes.map(() => replicas),
    )
  })
})

describe('the repair of a sealed segment', () => {
  const entries = span(0, 10)

  /** `holders` have all entries, and the others none. Backfills fail on the `full` nodes. */
  function plan(
    nodes: readonly Node[],
    spec: string,
    placed: readonly string[],
    holders: ReadonlySet<string>,
    full: readonly string[] = [],
  ): LeafPlan | undefined {
    const servers = placed.map(node => ({ node, store: 's' }))
    const placement = [
      encodePlacement({ sequencer: { node: 'n1', incarnation: 'i' }, servers, stripeUnit: 1 }),
    ]
    const [leaf] = nativeLeaves({
      index: 0,
      id: '0-a',
      start: lsn(0),
      end: lsn(10),
      spec,
      placement,
    })
    const absent = absentStatus('0-a')
    const complete = {
      ...absent,
      condition: 'ready',
      held: entries,
      tail: 10,
      sealed: true,
    } as const
    const inventoryOf = ({ node }: Node): [string, ServerInventory] => {
      const status = holders.has(node)
        ? complete
        : { ...absent, problem: full.includes(node) ? 'full' : '' }
      return [
        node,
        { node, store: 's', replicas: new Map([['0-a', status]]) } as unknown as ServerInventory,
      ]
    }
    const reports: Reports = new Map(nodes.filter(({ isUp }) => isUp).map(inventoryOf))
    return planLeaf(surveyLeaf(leaf as Leaf, reports, 0), {
      reports,
      logServers: namesOf(nodes),
      draining: namesOf(nodes.filter(({ isDraining }) => isDraining)),
      topologyOf: node => nodes.find(each => each.node === node) ?? { node },
      growTo: () => 0,
    })
  }

  /** Carries out plans until one changes nothing. No step may reduce the live replicas below three. */
  function repair(
    nodes: readonly Node[],
    spec: string,
    from: readonly string[],
  ): { placed: readonly string[]; copies: number; blocker?: string | undefined } {
    const holders = new Set(from)
    const liveReplicas = (names: readonly string[]): number =>
      names.filter(name => holders.has(name) && find(nodes, name)?.isUp).length
    const staying = nodes.filter(({ isDraining }) => !isDraining).length
    let placed = from
    for (let step = 0; step < 8; step++) {
      const { backfills = [], change, blocker } = plan(nodes, spec, placed, holders) ?? {}
      if (change?.isReady) {
        const next = change.servers.map(({ node }) => node)
        expect(liveReplicas(next)).toBeGreaterThanOrEqual(
          Math.min(liveReplicas(placed), staying, 3),
        )
        placed = next
      } else if (backfills.length > 0) for (const { server } of backfills) holders.add(server.node)
      else return { placed, copies: holders.size - from.length, blocker }
    }
    throw new Error(`the repair does not end: it is at ${placed.join()}`)
  }

  const segments = clusters.chain(nodes =>
    fc.record({
      nodes: fc.constant(nodes),
      spec: fc.constantFrom('native', 'native,on=log'),
      // n0 was removed from the cluster.
      from: fc.shuffledSubarray(['n0', ...namesOf(nodes)], {
        minLength: Math.min(3, nodes.length),
        maxLength: Math.min(5, nodes.length),
      }),
    }),
  )

  it('ends on the best replica set that the live nodes with its label offer, or names what it lacks', async () => {
    const seen = { spread: 0, blocked: 0 }
    await fc.assert(
      fc.property(segments, ({ nodes, spec, from }) => {
        fc.pre(from.some(name => find(nodes, name)?.isUp))
        const { placed, blocker } = repair(nodes, spec, from)
        const eligible = allowedBy(spec, nodes).filter(({ isDraining }) => !isDraining)
        const usable = eligible.filter(({ node, isUp }) => isUp || placed.includes(node))
        if (blocker !== undefined) {
          seen.blocked++
          expect(blocker).toMatch(/^start /)
          expect(eligible.filter(({ isUp }) => isUp).length).toBeLessThan(from.length)
          return
        }
        expect(placed.filter(name => !namesOf(eligible).includes(name))).toEqual([])
        expect(placed).toHaveLength(Math.min(from.length, eligible.length))
        const shortfall = quorumShortfall(placed.map(name => find(nodes, name)))
        expect(shortfall).toBe(leastShortfall(usable, placed.length))
        if (from.every(name => namesOf(eligible).includes(name)) && placed !== from) seen.spread++
      }),
      runs,
    )
    expect(Math.min(seen.spread, seen.blocked)).toBeGreaterThan(20)
  })

  it('copies only the replicas that one rack has too many', () => {
    expect(repair(inRacks('aaabbbccc'), 'native', ['n1', 'n2', 'n3', 'n4', 'n5']).copies).toBe(1)
    expect(repair(inRacks('aaabbbccc'), 'native', ['n1', 'n2', 'n4', 'n5', 'n7']).copies).toBe(0)
  })

  it('keeps a live server listed, not one that is down, while too few nodes have the label', () => {
    const nodes = inRacks('------').map(node => ({
      ...node,
      isUp: node.node !== 'n1',
      labels: node.node > 'n4' ? ['log'] : [],
    }))
    const { placed, blocker } = repair(nodes, 'native,on=log', ['n1', 'n2', 'n3'])
    expect(placed).toEqual(['n5', 'n6', 'n2'])
    expect(blocker).toMatch(/^start or add a node with the label log, or run `logloom log move 0/)
  })

  it('replaces a lost replica in a rack that has one, if the node in the free rack is full', () => {
    const { backfills } =
      plan(inRacks('abcb'), 'native', ['n0', 'n1', 'n2'], new Set(['n1', 'n2']), ['n3']) ?? {}
    expect(backfills?.map(({ server }) => server.node)).toEqual(['n4'])
  })
})
