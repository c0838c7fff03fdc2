// The load history on a manual clock: its windows, its verdicts, and the exchange between brokers.

import { setImmediate } from 'node:timers/promises'
import { describe, expect, it } from 'vitest'
import { eventsKept } from '../../../../../broker/core/load/history/events.ts'
import { LoadHistory, secondsKept } from '../../../../../broker/core/load/history/load-history.ts'
import { LoadMeter, type WriteOutcome } from '../../../../../broker/core/load/history/sample.ts'
import { switchesKept } from '../../../../../broker/core/load/history/switch-record.ts'
import type { SwitchStore } from '../../../../../broker/core/load/history/switch-tracker.ts'
import { StateHash } from '../../../../../broker/core/state/state-hash.ts'
import { MemoryStore } from '../../../../../broker/core/state/store/memory-store.ts'
import type { StoreOp } from '../../../../../broker/core/state/store/store.ts'
import { SwitchRecords } from '../../../../../broker/core/state/switch-records.ts'
import { type Chain, extend, firstChain, lastSegment } from '../../../../../loglets/chain.ts'
import { lsn } from '../../../../../loglets/contract.ts'
import { type Handler, type Net, NetError, RemoteError } from '../../../../../loglets/ports/net.ts'
import { nodeClock } from '../../../../../loglets/ports/node-clock.ts'
import type { SwitchComparison } from '../../../../../wire/load-history.ts'
import { describeVerdict } from '../../../../../wire/text/switch-verdict.ts'
import { directPolls } from '../../../../support/broker/cluster/direct-polls.ts'

/** One second of writes of one record each. */
interface Writes {
  readonly count: number
  readonly ms: number
  readonly bytes?: number
  readonly outcome?: WriteOutcome
}

class Cluster {
  readonly unreachable = new Set<string>()
  readonly handlers = new Map<string, Handler>()
  private readonly brokers = new Map<string, { meter: LoadMeter; history: LoadHistory }>()
  private chain: Chain = firstChain({ id: 'l0', spec: 'file' })
  private nowMs = 1_000_100

  leader = 'a'
  isWritable = true
  private records = new SwitchRecords(new MemoryStore(), new StateHash())
  private readonly skews: Readonly<Record<string, number>>

  /** By how many ms the clock of each broker is ahead. */
  constructor(skews: Readonly<Record<string, number>> = { a: 0 }) {
    this.skews = skews
    for (const node of Object.keys(skews)) this.start(node)
  }

  /** Restarts all brokers, which read the records from their stored form. */
  async restart(): Promise<void> {
    const [store, ops] = [new MemoryStore(), [] as StoreOp[]]
    this.records.takeChanges(ops)
    await store.commit(ops)
    this.records = new SwitchRecords(store, new StateHash())
    for (const node of Object.keys(this.skews)) this.start(node)
  }

  start(node: string): void {
    const meter = new LoadMeter()
    const otherBrokers = (): string[] => Object.keys(this.skews).filter(other => other !== node)
    const history = new LoadHistory(
      meter,
      {
        chain: this.chain,
        store: this.storeOf(node),
        cluster: { net: this.netOf(node), polls: directPolls(this.netOf(node)), otherBrokers },
      },
      { ...nodeClock, now: () => this.nowMs, wall: () => this.nowMs + (this.skews[node] ?? 0) },
    )
    history.serve()
    this.brokers.set(node, { meter, history })
  }

  storeOf(node: string): SwitchStore {
    return {
      records: () => this.records.all,
      isWritable: () => this.isWritable,
      isLeader: () => node === this.leader,
      write: async record => this.records.apply({ type: 'recordSwitch', record }),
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
      for (const [node, { count, ms, bytes = 100, outcome = 'applied' }] of Object.entries(load)) {
        const meter = this.brokers.get(node)?.meter as LoadMeter
        for (let i = 0; i < count; i++) {
          meter.writeStarted()
          meter.writeEnded(bytes, ms, outcome)
        }
        if (outcome !== 'applied') continue
        meter.records += count
        meter.bytes += count * bytes
      }
      this.nowMs += 1000
      for (const { history } of this.brokers.values()) history.advance()
      for (const { history } of this.brokers.values()) await history.poll()
      for (const { history } of this.brokers.values()) await history.assess()
    }
  }

  /** Through the last broker, which is not the leader of a cluster. */
  switchTo(spec: string, windowSeconds: number): void {
    this.reconfigure(spec)
    const { switches } = this.history(Object.keys(this.skews).at(-1))
    switches.onRequested(lastSegment(this.chain).index, windowSeconds)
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
  cluster.switchTo('memory', 4)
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
    cluster.switchTo('file', 60)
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
    meter.writeEnded(1, 2000, 'applied')
    const states = [...stalled, meter.take(0, 0), meter.take(0, 0)].map(each => each.isActive)
    expect(states).toEqual([true, true, true, false])
  })

  it('keep their figures after their seconds are dropped, and the history stays bounded', async () => {
    const cluster = new Cluster()
    await cluster.run(310, steady(1))
    cluster.switchTo('memory', 300)
    await cluster.run(310, steady(2))
    const complete = cluster.comparison()
    expect(complete).toMatchObject({ before: { seconds: 300 }, complete: true })
    await cluster.run(1000)
    expect(cluster.comparison()).toEqual(complete)
    for (let i = 0; i < 30; i++) cluster.reconfigure('file')
    await cluster.run(1)
    const { points, switches } = cluster.history().describe()
    expect([points.length, switches.length]).toEqual([secondsKept, switchesKept])
    expect(switches[0]?.verdict?.reason).toContain('too close')
    expect(cluster.history().describe(points.at(-3)?.at).points).toEqual(points.slice(-2))
  })
})

const light = { count: 1000, ms: 5, bytes: 1000 }
const queued = { count: 100, ms: 80, bytes: 250_000 }
const relieved = { ...queued, count: 200, ms: 40 }

describe('the verdict', () => {
  it.each<[string, Writes | undefined, Writes | undefined, string]>([
    ['no load', undefined, undefined, 'not measurable: there was no load before or after'],
    ['a load that stopped', light, undefined, 'not measurable: there was no load after'],
    ['a fixed rate', light, { ...light, ms: 1 }, 'not measurable: the log kept up'],
    ['a load that grew', light, { ...light, count: 3000 }, 'not measurable: the load changed'],
    ['a load that grew to the limit', { ...queued, count: 20, ms: 2 }, queued, 'the load changed'],
    [
      'a load that fell from the limit',
      queued,
      { ...queued, count: 20, ms: 2 },
      'the load changed',
    ],
    ['smaller records', queued, { ...queued, count: 200, bytes: 125_000 }, 'another size'],
    ['twice the producers', queued, { ...queued, count: 200 }, 'more writes in flight'],
    ['a relief', queued, relieved, 'gain 2.00×: the old loglet was saturated'],
    ['a queue that drained', queued, { ...relieved, ms: 1 }, 'the new one had capacity left'],
    ['a new limit', relieved, queued, 'loss 0.50×: the new loglet was saturated'],
    ['the same limit', queued, { ...queued, count: 104, ms: 77 }, 'no difference'],
    ['a full loglet', light, { ...light, outcome: 'failed' }, 'loss 0.00×: the new loglet failed'],
    ['rejected writes', light, { ...light, outcome: 'rejected' }, 'not measurable'],
  ])('on %s', async (_, before, after, text) => {
    const { summary, reason } = describeVerdict(await compared(before, after))
    expect(`${summary}: ${reason}`).toContain(text)
  })

  it('counts only the writes that the log has failed', async () => {
    expect((await compared(light, { ...light, outcome: 'rejected' })).notes).toEqual([])
    expect((await compared(light, { ...light, outcome: 'failed' })).notes).toEqual([
      '4000 writes failed after the switch, and 0 before it',
    ])
  })

  async function afterRelief(cluster: Cluster): Promise<void> {
    await cluster.run(8, { b: queued })
    cluster.switchTo('memory', 5)
    await cluster.run(4, { b: relieved })
  }
  const gain = { complete: true, after: { seconds: 5 }, verdict: { outcome: 'gain', ratio: 2 } }

  it('is given once, is the same on all brokers, and survives their restart', async () => {
    const cluster = new Cluster({ a: 0, b: 0 })
    await afterRelief(cluster)
    expect(cluster.comparison()).not.toHaveProperty('verdict')
    await cluster.run(4, { b: relieved })
    const first = cluster.comparison()
    expect(first).toMatchObject(gain)
    await cluster.run(20, { b: light })
    await cluster.restart()
    await cluster.run(1)
    for (const node of ['a', 'b']) expect(cluster.history(node).comparisons()).toEqual([first])
  })

  it('comes from the next leader if the first one restarts', async () => {
    const cluster = new Cluster({ a: 0, b: 0 })
    await afterRelief(cluster)
    cluster.leader = 'b'
    cluster.start('a')
    await cluster.run(8, { b: relieved })
    expect(cluster.comparison('a')).toMatchObject(gain)
  })

  it('says so if all brokers restart before it', async () => {
    const cluster = new Cluster({ a: 0, b: 0 })
    await afterRelief(cluster)
    cluster.reconfigure('file')
    await cluster.restart()
    await cluster.run(1)
    const verdict = { outcome: 'not-measurable', reason: expect.stringContaining('restart') }
    expect(cluster.history('b').comparisons()).toMatchObject([
      { to: 'memory', verdict },
      { to: 'file', verdict },
    ])
  })

  it('is reported during an upgrade, and stored after it', async () => {
    const cluster = new Cluster({ b: 0 })
    cluster.leader = 'b'
    cluster.isWritable = false
    await afterRelief(cluster)
    await cluster.run(4, { b: relieved })
    expect([cluster.comparison('b'), cluster.storeOf('b').records()]).toMatchObject([gain, []])
    cluster.isWritable = true
    await cluster.run(1)
    await cluster.restart()
    expect(cluster.comparison('b')).toMatchObject(gain)
  })
})

it('ends each second once, although its timer fires early', async () => {
  let nowMs = 1_000_100
  const timers: { readonly ms: number; readonly fire: () => void }[] = []
  // Each reading takes time, as on a busy machine.
  const now = (): number => (nowMs += 0.4)
  const sleep = (ms: number): Promise<void> => new Promise(fire => timers.push({ ms, fire }))
  const clock = { now, wall: () => nowMs, sleep }
  const meter = new LoadMeter()
  const chain = firstChain({ id: 'l0', spec: 'file' })
  const history = new LoadHistory(meter, { chain, store: new Cluster().storeOf('a') }, clock)
  const stop = new AbortController()
  void history.run(stop.signal)
  for (let i = 0; nowMs < 1_030_000; i++) {
    const { ms, fire } = timers.shift() ?? expect.unreachable()
    const sleptMs = Math.max(0, ms - 0.3 * (i % 9))
    nowMs += sleptMs
    meter.records += sleptMs / 5
    fire()
    await setImmediate()
  }
  stop.abort()
  const records = history.describe().points.map(point => Math.round(point.records / 10) * 10)
  expect(new Set(records.slice(1))).toEqual(new Set([200]))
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
    const { events } = new LoadHistory(
      new LoadMeter(),
      { chain, store: new Cluster().storeOf('a') },
      nodeClock,
    ).describe()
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
