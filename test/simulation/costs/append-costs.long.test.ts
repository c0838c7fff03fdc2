// Small appends cost as much on stripes as on a single loglet. The times are virtual, so each run gives the same.
//
// Areas: loglets, broker/core/engine

import { expect, it, onTestFinished } from 'vitest'
import type { LinkCase, StageCosts } from '../../harness/append-costs.ts'
import { scriptOf, startProcess } from '../../harness/processes.ts'
import { measureAppends } from './append-costs.ts'

const striped = { spec: 'striped:auto:native', largeShare: 0, records: 600 }

it.each([3, 9])(
  'small appends on %i stripes need no fillers, and no more time or messages',
  async nodes => {
    const native = await measureAppends({ ...striped, spec: 'native', nodes, rate: 500 })
    const costs = await measureAppends({ ...striped, nodes, rate: 500 })
    expect(costs.fillers).toBe(0)
    expect(costs.p50Ms).toBeLessThan(1.2 * native.p50Ms)
    expect(costs.messages).toBeLessThan(1.05 * native.messages)
  },
)

it('small appends on nine stripes stay prompt at 2,000 a second', async () => {
  const costs = await measureAppends({ ...striped, nodes: 9, rate: 2000 })
  expect(costs.fillers).toBeLessThan(0.05)
  expect(costs.p99Ms).toBeLessThan(15)
})

it('a lone large entry takes four hops and a sync, although it is padded', async () => {
  const costs = await measureAppends({
    ...striped,
    nodes: 9,
    rate: 20,
    largeShare: 1,
    records: 100,
  })
  expect(costs.p50Ms).toBeCloseTo(5)
})

it('a segment with units of one position stays usable under contention', async () => {
  const costs = await measureAppends({ ...striped, nodes: 9, rate: 2000, hasShortUnits: true })
  expect(costs.fillers).toBeLessThan(1)
  expect(costs.p99Ms).toBeLessThan(30)
})

it('a switch on full links is short, and stripes fill the links', async () => {
  const specs = ['native', striped.spec]
  const input: LinkCase = { nodes: 3, specs, stageSeconds: 14 }
  const script = scriptOf('test/simulation/costs/print-costs.js')
  const child = startProcess(script, [JSON.stringify(input)])
  onTestFinished(async () => void (await child.stop()))
  const [, stripes] = JSON.parse(await child.line()) as [StageCosts, StageCosts]
  expect(stripes.switchMs).toBeLessThan(2000)
  expect(stripes.megabytesPerSecond).toBeGreaterThan(0.85)
})
