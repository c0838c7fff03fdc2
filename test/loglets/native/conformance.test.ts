// Runs the conformance suite on the native loglet, plain and striped over shared and disjoint servers. Every reopen
// restarts all log servers, and each further handle is on the next node.

import { describe, it } from 'vitest'
import { type LogletFixture, runLogletConformance } from '../../../loglets/conformance/index.ts'
import type { Loglet } from '../../../loglets/contract.ts'
import type { Placement } from '../../../loglets/registry.ts'
import { ports } from '../../support/loglets/fixture.ts'
import { TestCluster } from './cluster.ts'

interface Case {
  readonly name: string
  readonly spec: string
  readonly nodes: number
  readonly user: number
  readonly hasStreams?: boolean
  /** The stripes of an open segment have units of several positions. */
  readonly opens?: number
}

/** Loglets of `spec`, created by node 0 and used through node `user`. */
function fixtureOf({ spec, nodes, user, hasStreams = true, opens }: Case): LogletFixture {
  return async () => {
    const cluster = await TestCluster.of(nodes)
    cluster.net.hasStreams = hasStreams
    const sources = new Map<Loglet, { id: string; placement: Placement }>()
    const opened: Loglet[] = []
    const open = async (
      source: { id: string; placement: Placement },
      node = user,
    ): Promise<Loglet> => {
      const { id, placement } = source
      const loglet = await cluster.at(node).registry.open(id, spec, ports, placement)
      sources.set(loglet, source)
      opened.push(loglet)
      return loglet
    }
    return {
      durable: true,
      create: async (id = `00000${opened.length}-abcdef`) => {
        const { registry } = cluster.at(0)
        const placement = registry.placeAt(spec, undefined, opens) as Placement
        const made = await registry.create(id, spec, ports, placement)
        await made.close()
        return open({ id, placement })
      },
      reopen: async loglet => {
        for (const i of cluster.nodes.keys()) await cluster.restartServer(i)
        return open(sources.get(loglet) as { id: string; placement: Placement })
      },
      openAnother: loglet =>
        open(
          sources.get(loglet) as { id: string; placement: Placement },
          (user + opened.length) % nodes,
        ),
      openAbsent: () => {
        const { registry } = cluster.at(user)
        return registry.open('000099-abcdef', spec, ports, registry.place(spec))
      },
      cleanup: async () => {
        for (const loglet of opened) await loglet.close()
        await cluster.close()
      },
    }
  }
}

const cases: readonly Case[] = [
  { name: 'native on one node', spec: 'native,replicas=1', nodes: 1, user: 0 },
  { name: 'native, beside its sequencer', spec: 'native', nodes: 3, user: 0 },
  { name: 'native, through another node', spec: 'native', nodes: 3, user: 1 },
  { name: 'native without streams', spec: 'native', nodes: 3, user: 1, hasStreams: false },
  { name: 'native that syncs at an interval', spec: 'native,sync=1000ms', nodes: 3, user: 1 },
  { name: 'native on five servers', spec: 'native,replicas=5', nodes: 5, user: 4 },
  { name: 'stripes on shared servers', spec: 'striped:3,servers=shared:native', nodes: 3, user: 0 },
  {
    name: 'stripes on disjoint servers',
    spec: 'striped:2,servers=disjoint:native',
    nodes: 6,
    user: 5,
  },
  { name: 'stripes on rotating servers', spec: 'striped:auto:native', nodes: 4, user: 2 },
  { name: 'stripe units', spec: 'striped:auto:native', nodes: 4, user: 2, opens: 1 },
]

for (const each of cases) runLogletConformance(each.name, fixtureOf(each), { describe, it })
