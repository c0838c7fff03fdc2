// The collection of reports: warm-up, missing nodes, restarts and switches.

import { expect, it } from 'vitest'
import { BottleneckMonitor } from '../../../../../broker/core/load/bottleneck/monitor.ts'
import type { UsageReport } from '../../../../../broker/core/load/bottleneck/usage.ts'
import { LoadMeter } from '../../../../../broker/core/load/history/sample.ts'
import { extend, firstChain } from '../../../../../loglets/chain.ts'
import { lsn } from '../../../../../loglets/contract.ts'
import { RemoteError } from '../../../../../loglets/ports/net.ts'
import { LogletRegistry } from '../../../../../loglets/registry.ts'
import { formatBottleneck } from '../../../../../wire/bottleneck.ts'
import { makeReport } from './fixtures.ts'

/** The monitor runs on n1, and the event loop of n2 is full. */
class Cluster {
  nowMs = 0
  calls = 0
  others = ['n2']
  respond = (): UsageReport => makeReport(this.nowMs, { activeMs: this.nowMs })
  readonly log = {
    chain: firstChain({ id: 'l0', spec: 'memory' }),
    registry: new LogletRegistry([]),
    place: () => undefined,
  }
  private readonly monitor = new BottleneckMonitor({
    self: 'n1',
    log: this.log,
    report: () => makeReport(this.nowMs, { writeBytes: this.nowMs }),
    cluster: {
      others: () => this.others,
      polls: {
        poll: async () => {
          this.calls++
          return this.respond()
        },
      },
    },
  })

  async run(seconds: number, isActive = true): Promise<string> {
    const sample = { ...new LoadMeter().take(0, 0), isActive }
    for (let i = 0; i < seconds; i++) {
      this.nowMs += 1000
      await this.monitor.collect([{ sample, missing: new Set() }])
    }
    const { bottleneck } = this.monitor.assess()
    return `${formatBottleneck(bottleneck)}: ${bottleneck.reason}`
  }
}

it('sends no requests while idle, and needs a few seconds of a load and of a segment', async () => {
  const cluster = new Cluster()
  expect([await cluster.run(5, false), cluster.calls]).toEqual(['producers: no writes arrive', 0])
  expect(await cluster.run(2)).toMatch(/^unknown/)
  expect(await cluster.run(1)).toMatch(/^cpu \(n2\)/)
  cluster.log.chain = extend(cluster.log.chain, 0, lsn(0), {
    id: 'l1',
    spec: 'memory',
    reason: 'operator',
  })
  expect(await cluster.run(0)).toMatch(/^unknown/)
  expect(await cluster.run(4)).toMatch(/^cpu \(n2\)/)
})

it('does not guess while a running node sends no reports', async () => {
  const cluster = new Cluster()
  await cluster.run(5)
  cluster.respond = () => {
    throw new RemoteError('n2', 'SHUTTING_DOWN', 'it is shutting down')
  }
  expect(await cluster.run(1)).toMatch(/^cpu/)
  expect(await cluster.run(3)).toMatch(/^unknown: .*n2/)
  cluster.others = []
  expect(await cluster.run(1)).toMatch(/^producers/)
})

it('does not compare counters across a restart, and forgets old seconds', async () => {
  const cluster = new Cluster()
  await cluster.run(5)
  cluster.respond = () =>
    makeReport(cluster.nowMs, { run: 2, activeMs: Math.min(cluster.nowMs, 100_000) })
  expect(await cluster.run(1)).toMatch(/^unknown/)
  expect(await cluster.run(94)).toMatch(/^cpu/)
  expect(await cluster.run(5)).toMatch(/^producers/)
})
