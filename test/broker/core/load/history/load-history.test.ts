// The load history on a manual clock: its windows, its verdicts, and the exchange between brokers.

import { describe, expect, it } from 'vitest'
import { eventsKept } from '../../../../../broker/core/load/history/events.ts'
import {
  LoadHistory,
  secondsKept,
  switchesKept,
} from '../../../../../broker/core/load/history/load-history.ts'
import { LoadMeter } from '../../../../../broker/core/load/history/sample.ts'
import { type Chain, extend, firstChain, lastSegment } from '../../../../../loglets/chain.ts'
import { lsn } from '../../../../../loglets/contract.ts'
import { type Handler, type Net, NetError, RemoteError } from '../../../../../loglets/ports/net.ts'
import { nodeClock } from '../../../../../loglets/ports/node-clock.ts'
import type { SwitchComparison } from '../../../../../wire/load-history.ts'

/** One second of writes of one record each. */
interface Writes {
  readonly count: number
  readonly ms: number
  readonly bytes?: number
  readonly hasFailed?: boolean
}

class Cluster {
  readonly unreachable = new Set<string>()
  readonly handlers = new Map<string, Handler>()
  private readonly brokers = new Map<string, { meter: LoadMeter; history: LoadHistory }>()
  private chain: Chain = firstChain({ id: 'l0', spec: 'file' })
  private nowMs = 1_000_100

  /** By how many ms the clock of each broker is ahead. */
  constructor(skews: Readonly<Record<string, number>> = { a: 0 }) {
    const nodes = Object.keys(skews)
    for (const [node, skew] of Object.entries(skews)) {
      const meter = new LoadMeter()
      const cluster = { net: this.netOf(node), otherBrokers: () => nodes.filter(n => n !== node) }
      const history = new LoadHistory(
        meter,
        { chain: this.chain, cluster },
        { ...nodeClock, now: () => this.nowMs, wall: () => this.nowMs + skew },
      )
      history.serve()
      this.brokers.set(node, { meter, history })
    }
  }

  history(node = 'a'): LoadHistory {
    return this.brokers.get(node)?.history as LoadHistory
  }

  comparison(node = 'a', at = 0): SwitchComparison {
    return this.history(node).comparisons()[at] as SwitchComparison
  }

  async run(seconds: number, load: Readonly<Record<string, Writes>> = {}): Promise<void> {
    for (let second = 0; second < seconds; second++) {
      for (const [node, { count, ms, bytes = 100, hasFailed = false }] of Object.entries(load)) {
        const meter = this.brokers.get(node)?.meter as LoadMeter
        for (let i = 0; i < count; i++) {
          meter.writeStarted()
          meter.writeEnded(bytes, ms, hasFailed)
        }
        if (hasFailed) continue
        meter.records += count
        meter.bytes += count * bytes
      }
      this.nowMs += 1000
      for (const { history } of this.brokers.values()) history.advance()
      for (const { history } of this.brokers.values()) await history.poll()
    }
  }

  reconfigure(spec: string, reason = 'operator'): void {
    const { index } = lastSegment(this.chain)
    this.chain = extend(this.chain, index, lsn(0), {
      id: `l${index + 1}`,
      spec,
      reason,
      createdAt: this.nowMs,
    })
    for (const { history } of this.brokers.values()) history.onChain(this.chain)
  }

  private netOf(self: string): Net {
    return {
      self,
      openStream: () => undefined,
      handleStream: () => () => {},
      call: async (to, verb, request) => {
        if (this.unreachable.has(to)) throw new NetError('UNREACHABLE', `${to} is not connected`)
        const handler = this.handlers.get(to)
        if (handler === undefined) throw new RemoteError(to, 'UNKNOWN_OP', `no ${verb}`)
        return handler(self, request)
      },
      handle: (_, handler) => {
        this.handlers.set(self, handler)
        return () => this.handlers.delete(self)
      },
    }
  }
}

async function compared(before?: Writes, after?: Writes): Promise<SwitchComparison> {
  const cluster = new Cluster()
  await cluster.run(6, before && { a: before })
  cluster.reconfigure('memory')
  await cluster.run(6, after && { a: after })
  return cluster.comparison()
}

const steady = (count: number): { a: Writes } => ({ a: { count, ms: 1 } })

describe('windows', () => {
  it('leave out the switch and the warm-up, have equal lengths, and end at other switches', async () => {
    const cluster = new Cluster()
    await cluster.run(20, steady(7))
    await cluster.run(5, steady(10))
    cluster.reconfigure('memory')
    await cluster.run(2, steady(999))
    await cluster.run(5, steady(20))
    expect(cluster.comparison().complete).toBe(false)
    cluster.reconfigure('file')
    await cluster.run(30, steady(30))
    expect(cluster.history().comparisons()).toMatchObject([
      {
        from: 'file',
        to: 'memory',
        before: { seconds: 5, recordsPerSecond: 10 },
        after: { seconds: 5, recordsPerSecond: 20 },
        complete: true,
      },
      {
        from: 'memory',
        before: { seconds: 5, recordsPerSecond: 20 },
        after: { seconds: 28, recordsPerSecond: 30 },
        complete: false,
      },
    ])
  })

  it('continue across a failover, but not across a switch to the same spec', async () => {
    const cluster = new Cluster()
    await cluster.run(9, steady(1))
    cluster.reconfigure('file')
    await cluster.run(4, steady(1))
    cluster.reconfigure('file', 'failure: no sequencer')
    await cluster.run(4, steady(1))
    expect(cluster.history().comparisons()).toMatchObject([{ index: 1, after: { seconds: 6 } }])
  })

  it('show no gain for a load that started shortly before the switch', async () => {
    const cluster = new Cluster()
    await cluster.run(60)
    await cluster.run(1, steady(3))
    await cluster.run(4, steady(100))
    cluster.reconfigure('memory')
    await cluster.run(40, steady(100))
    expect(cluster.comparison().before).toMatchObject({ seconds: 4, recordsPerSecond: 100 })
  })

  it('count the seconds in which the log stalls', () => {
    const meter = new LoadMeter()
    meter.writeStarted()
    const stalled = [meter.take(0, 0), meter.take(0, 0)]
    meter.writeEnded(1, 2000, false)
    const states = [...stalled, meter.take(0, 0), meter.take(0, 0)].map(each => each.isActive)
    expect(states).toEqual([true, true, true, false])
  })

  it('keep their figures after their seconds are dropped, and the history stays bounded', async () => {
    const cluster = new Cluster()
    await cluster.run(310, steady(1))
    cluster.reconfigure('memory')
    await cluster.run(310, steady(2))
    const complete = cluster.comparison()
    expect(complete).toMatchObject({ before: { seconds: 300 }, complete: true })
    await cluster.run(1000)
    expect(cluster.comparison()).toEqual(complete)
    for (let i = 0; i < 30; i++) cluster.reconfigure('file')
    await cluster.run(1)
    const { points, switches } = cluster.history().describe()
    expect([points.length, switches.length]).toEqual([secondsKept, switchesKept])
    expect(switches[0]?.notes).toEqual([expect.stringContaining('too close')])
    expect(cluster.history().describe(points.at(-3)?.at).points).toEqual(points.slice(-2))
  })
})

describe('notes', () => {
  const light = { count: 1000, ms: 5, bytes: 1000 }
  const queued = { count: 100, ms: 80, bytes: 250_000 }

  it.each<[string, Writes | undefined, Writes | undefined, string[]]>([
    ['no load', undefined, undefined, ['no load before or after']],
    ['a load that stopped', light, undefined, ['no load after']],
    ['a fixed rate', light, { ...light, ms: 1 }, ['throughput did not change']],
    [
      'producers that await acks',
      light,
      { ...light, count: 5000, ms: 1 },
      ['followed the latency'],
    ],
    ['a load that grew', light, { ...light, count: 2000, ms: 6 }, ['comes from the producers']],
    ['a saturating load', queued, { ...queued, count: 200, ms: 40 }, []],
    ['a throttled load', { count: 20, ms: 150, bytes: 100_000 }, queued, []],
    [
      'a fast fixed rate',
      { ...light, count: 40_000 },
      { ...light, count: 40_000 },
      ['did not change'],
    ],
    ['a queue that drained', queued, { ...queued, ms: 1 }, ['no longer saturates']],
    ['a full loglet', light, { ...light, hasFailed: true }, ['4000 writes failed']],
  ])('explain %s', async (_, before, after, notes) => {
    const expected = notes.map(note => expect.stringContaining(note))
    expect((await compared(before, after)).notes).toEqual(expected)
  })
})

describe('events', () => {
  it('tell failovers and new placements from switches and maintenance', () => {
    const cluster = new Cluster()
    for (const reason of [
      'operator',
      'failure: n1 is down',
      'tiering',
      'placement: x',
      'seal',
      'takeover',
    ])
      cluster.reconfigure('file', reason)
    expect(cluster.history().describe().events).toEqual(
      ['failover', 'placement', 'failover'].map(type => ({ at: 1_000_100, type })),
    )
  })

  it('include the last failovers before the broker started', () => {
    let chain = firstChain({ id: 'l0', spec: 'native' })
    for (let i = 1; i <= eventsKept + 1; i++)
      chain = extend(chain, i - 1, lsn(0), {
        id: `l${i}`,
        spec: 'native',
        reason: 'failure: x',
        createdAt: i,
      })
    const { events } = new LoadHistory(new LoadMeter(), { chain }, nodeClock).describe()
    expect([events.length, events[0]]).toEqual([eventsKept, { at: 2, type: 'failover' }])
  })

  it("note each outage of a broker once, on this broker's clock, but not a late start", async () => {
    const cluster = new Cluster({ a: 0, b: 42_000 })
    for (const isUp of [false, true, false, true]) {
      if (isUp) cluster.unreachable.clear()
      else cluster.unreachable.add('b')
      await cluster.run(3)
    }
    expect(cluster.history().describe().events).toEqual([
      { at: 1_006_000, type: 'unreachable', node: 'b' },
      { at: 1_010_100, type: 'reachable', node: 'b' },
    ])
  })
})

describe('in a cluster', () => {
  const load = { a: { count: 98, ms: 1 }, b: { count: 2, ms: 100 } }

  it('all brokers report the same sums and quantiles, whatever their clocks say', async () => {
    const cluster = new Cluster({ a: 0, b: -3_600_000, c: 42_000 })
    await cluster.run(8, load)
    cluster.reconfigure('memory')
    await cluster.run(6, load)
    const { before, after } = cluster.comparison('c')
    expect(after).toMatchObject({ seconds: 4, recordsPerSecond: 100, p50Ms: 1.02, p99Ms: 101 })
    for (const node of ['a', 'b']) expect(cluster.comparison(node)).toMatchObject({ before, after })
  })

  it('an unreachable broker is named until its seconds arrive, which count once', async () => {
    const cluster = new Cluster({ a: 0, b: 0 })
    await cluster.run(8, load)
    cluster.reconfigure('memory')
    cluster.unreachable.add('b')
    await cluster.run(8, load)
    expect(cluster.history().describe()).toMatchObject({
      missing: [{ node: 'b', reason: 'b is not connected' }],
      switches: [{ missing: ['b'], after: { seconds: 6, recordsPerSecond: 98 } }],
    })
    expect(cluster.comparison().notes.at(-1)).toContain('load on b is not counted')
    cluster.unreachable.clear()
    await cluster.run(2, load)
    expect(cluster.history().describe()).toMatchObject({
      missing: [],
      switches: [{ missing: [], after: { seconds: 8, recordsPerSecond: 100 } }],
    })
  })
})
