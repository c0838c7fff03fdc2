// An operator follows the advice on a model of limited links, with the clients spread in any way.

import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { formatAdvice } from '../../../../../broker/cli/admin/log-advise.ts'
import { advise, listCandidates } from '../../../../../broker/core/load/bottleneck/advise.ts'
import { chooseSequencer } from '../../../../../broker/core/load/bottleneck/choose-sequencer.ts'
import { findMeasuredGain } from '../../../../../broker/core/load/bottleneck/measured-gain.ts'
import type { Layout } from '../../../../../broker/core/load/bottleneck/observation.ts'
import type { BottleneckResource, LogAdvice } from '../../../../../wire/bottleneck.ts'
import type { LoadWindow, SwitchComparison } from '../../../../../wire/load-history.ts'
import { maxBy, sumBy } from '../../../../../wire/statistics.ts'
import { makeLayout, makeNode, observe } from './fixtures.ts'

const striped = 'striped:auto:native,replicas=3'
const single = 'native,replicas=3'

interface ModelNode {
  /** Its part of the writes, relative to the others'. */
  readonly clients: number
  /** In bytes per second, for each direction. */
  readonly link: number
}

class Cluster {
  layout: Layout
  resource: BottleneckResource = 'link'
  /** What stripes lose besides their traffic. */
  stripeEfficiency = 1
  private readonly nodes: readonly ModelNode[]
  private readonly switches: SwitchComparison[] = []

  constructor(nodes: readonly ModelNode[], spec: string, first = 0) {
    this.nodes = nodes
    this.layout = this.place(spec, `n${first}`)
  }

  /** The throughput at which the busiest link is full. */
  get rate(): number {
    const efficiency = this.layout.stripes.length > 1 ? this.stripeEfficiency : 1
    return efficiency / this.busiest.load
  }

  advise(): LogAdvice {
    const assessment = this.assess()
    const candidates = listCandidates(assessment).map(spec => ({
      ...this.plan(spec),
      weaker: [],
      measured: findMeasuredGain(assessment, spec, this.switches),
    }))
    return advise(assessment, candidates, [])
  }

  switchTo(to: string): void {
    const [from, before] = [this.layout.spec, this.window()]
    this.layout = this.plan(to)
    const fixed = { index: 0, at: 0, complete: true, missing: [], notes: [] }
    const after = this.window()
    const ratio = after.bytesPerSecond / before.bytesPerSecond
    const verdict = { outcome: ratio > 1 ? 'gain' : 'loss', ratio, reason: '' } as const
    this.switches.push({ ...fixed, from, to, before, after, verdict })
  }

  private get busiest(): { readonly node: string; readonly load: number } {
    const flows = this.flows()
    const loads = this.nodes.map(({ link }, i) => {
      const node = `n${i}`
      const sent = sumBy(flows, ({ from, share }) => (from === node ? share : 0))
      const received = sumBy(flows, ({ to, share }) => (to === node ? share : 0))
      return { node, load: Math.max(sent, received) / link }
    })
    return maxBy(loads, ({ load }) => load) ?? expect.unreachable()
  }

  private shareOf(node: string): number {
    return (
      (this.nodes[Number(node.slice(1))]?.clients ?? 0) / sumBy(this.nodes, each => each.clients)
    )
  }

  /** A broker fills its own stripe first. The sequencer sends a write to each replica that does not have it. */
  private flows(): readonly { from: string; to: string; share: number }[] {
    const { stripes } = this.layout
    const unsent = new Map(this.nodes.map((_, i) => [`n${i}`, this.shareOf(`n${i}`)]))
    const free = new Map(stripes.map(stripe => [stripe, 1 / stripes.length]))
    const pairs = stripes.flatMap(stripe => [...unsent.keys()].map(writer => ({ stripe, writer })))
    const isOwn = ({ stripe, writer }: (typeof pairs)[number]): boolean =>
      stripe.sequencer === writer
    return [...pairs.filter(isOwn), ...pairs].flatMap(({ stripe, writer }) => {
      const { sequencer, servers } = stripe
      const share = Math.min(unsent.get(writer) ?? 0, free.get(stripe) ?? 0)
      unsent.set(writer, (unsent.get(writer) ?? 0) - share)
      free.set(stripe, (free.get(stripe) ?? 0) - share)
      const copies = servers.filter(to => to !== writer).map(to => ({ from: sequencer, to, share }))
      return [{ from: writer, to: sequencer, share }, ...copies].filter(
        ({ from, to }) => from !== to,
      )
    })
  }

  private assess(): Parameters<typeof advise>[0] {
    const { layout, rate, resource } = this
    const flows = this.flows()
    const names = this.nodes.map((_, i) => `n${i}`)
    const usages = names.map(to => {
      const peers = names.map(node => ({
        node,
        receiveRate:
          rate * sumBy(flows, each => (each.from === node && each.to === to ? each.share : 0)),
        queueMs: 0,
      }))
      return makeNode(to, { peers, writeRate: rate * this.shareOf(to) })
    })
    const bottleneck = { resource, node: this.busiest.node, reason: '' }
    return { spec: layout.spec, bottleneck, observation: observe(layout, usages) }
  }

  private plan(spec: string): Layout {
    const sequencer = chooseSequencer(this.assess(), node => this.place(spec, node))
    return this.place(spec, sequencer)
  }

  private place(spec: string, sequencer = 'n0'): Layout {
    const { length: nodes } = this.nodes
    const stripes = spec.startsWith('striped') ? nodes : 1
    return makeLayout(spec, { nodes, stripes, replicas: 3, first: Number(sequencer.slice(1)) })
  }

  private window(): LoadWindow {
    const unused = { recordsPerSecond: 0, p50Ms: 0, p99Ms: 0, failed: 0, backlogBytes: 0 }
    return { ...unused, seconds: 10, bytesPerSecond: this.rate, saturated: true }
  }
}

const withClients = (...clients: readonly number[]): readonly ModelNode[] =>
  clients.map(each => ({ clients: each, link: 1e6 }))

it.each([
  ['on', [1, 0, 0]],
  ['not on', [0, 0, 1]],
])('advises a single stripe if all clients are %s the advising node of three', (_, clients) => {
  const cluster = new Cluster(withClients(...clients), striped)
  const [advice, before] = [cluster.advise(), cluster.rate]
  expect(formatAdvice(advice, [])).toMatch(/log try native,replicas=3[^]*cost more than they gain/)
  expect(advice.recommendation?.failuresTolerated).toEqual({ before: 1, after: 1 })
  cluster.switchTo(single)
  expect(cluster.rate / before).toBeCloseTo(4 / 3)
  expect(cluster.advise().verdict).toBe('no-switch')
})

it('moves a sequencer away from the clients, without a detour over stripes', () => {
  const cluster = new Cluster(withClients(1, 0, 0), single)
  const before = cluster.rate
  expect(cluster.advise().recommendation?.spec).toBe(single)
  cluster.switchTo(single)
  expect([cluster.rate / before, cluster.advise().verdict]).toEqual([2, 'no-switch'])
})

it('advises going back once a switch has shown what stripes cost in CPU time', () => {
  const cluster = new Cluster(withClients(1, 1, 1), single)
  cluster.resource = 'cpu'
  cluster.stripeEfficiency = 0.35
  const before = cluster.rate
  cluster.switchTo(striped)
  const { gain, spec } = cluster.advise().recommendation ?? expect.unreachable()
  expect(spec).toBe(single)
  expect((gain.low + gain.high) / 2).toBeCloseTo(before / cluster.rate, 1)
})

function clusters(links: fc.Arbitrary<number>): fc.Arbitrary<Cluster> {
  const node = fc.record({ clients: fc.constantFrom(0, 0, 0, 1, 2, 10), link: links })
  const nodes = fc
    .array(node, { minLength: 3, maxLength: 7 })
    .filter(all => all.some(({ clients }) => clients > 0))
  return fc
    .tuple(nodes, fc.constantFrom(single, striped), fc.nat(2))
    .map(args => new Cluster(...args))
}

it('on equal links, advises at most one switch, which gains what it says', async () => {
  await fc.assert(
    fc.property(clusters(fc.constant(1e6)), cluster => {
      const [{ recommendation }, before] = [cluster.advise(), cluster.rate]
      if (recommendation === null) return
      cluster.switchTo(recommendation.spec)
      expect(cluster.rate / before).toBeGreaterThan(recommendation.gain.low)
      expect(cluster.advise().verdict).toBe('no-switch')
    }),
    { numRuns: 500 },
  )
})

it('settles if links differ, or if stripes are slower than it expects', async () => {
  const links = fc.constantFrom(1e6, 1e6, 3e5, 3e6)
  await fc.assert(
    fc.property(clusters(links), fc.constantFrom(1, 0.7, 0.3), (cluster, efficiency) => {
      cluster.stripeEfficiency = efficiency
      const visited: string[] = []
      for (
        let next = cluster.advise().recommendation;
        next;
        next = cluster.advise().recommendation
      ) {
        expect(visited.push(next.spec), visited.join(' ')).toBeLessThanOrEqual(4)
        cluster.switchTo(next.spec)
      }
    }),
    { numRuns: 1000 },
  )
})
