// The text of metric families, with prom-client as the model.

import * as fc from 'fast-check'
import * as prom from 'prom-client'
import { expect, it } from 'vitest'
import { Histogram } from '../../../broker/core/stats/stats.ts'
import { Families } from '../../../broker/metrics/families.ts'
import { renderFamilies } from '../../support/broker/render-families.ts'

const unit = fc.constantFrom('a', '"', '\\', '\n', ' ', '}', 'ü', '😀')
const text = fc.string({ unit, maxLength: 2 })
const rowsWith = (value: fc.Arbitrary<number>) =>
  fc.array(fc.tuple(fc.record({ z: text, a: fc.constantFrom('', 'x') }), value), { maxLength: 30 })

it('renders gauges and counters as prom-client does, and sums rows with equal labels', async () => {
  const value = fc.oneof(fc.double(), fc.constantFrom(Number.NaN, Infinity, -Infinity, -0))
  await fc.assert(
    fc.property(
      text,
      rowsWith(value),
      rowsWith(fc.nat()),
      value,
      async (suffix, gauges, counters, scalar) => {
        const [families, registry, help] = [new Families(), new prom.Registry(), `Help${suffix}`]
        const options = { help, labelNames: ['z', 'a'] as const, registers: [registry] }
        families.gauge('g', help, options.labelNames, () => gauges.flatMap(row => [row, undefined]))
        const gauge = new prom.Gauge({ name: 'g', ...options })
        for (const row of gauges) gauge.inc(...row)
        families.counter('c', help, options.labelNames, () => counters)
        const counter = new prom.Counter({ name: 'c', ...options })
        for (const row of counters) counter.inc(...row)
        families.scalarGauge('s', help, () => scalar)
        new prom.Gauge({ name: 's', help, registers: [registry] }).set(scalar)
        families.scalarCounter('absent', help, () => undefined)
        new prom.Counter({ name: 'absent', help, registers: [registry] }).remove()
        expect(renderFamilies(families)).toBe(`\n${await registry.metrics()}`)
      },
    ),
  )
})

it('renders histograms as prom-client does', async () => {
  const samples = fc.array(fc.nat(12), { minLength: 1 })
  await fc.assert(
    fc.property(fc.dictionary(text, samples), async byStage => {
      const [families, registry, buckets] = [new Families(), new prom.Registry(), [0.5, 3, 10]]
      const labelNames = ['api', 'stage']
      const model = new prom.Histogram({
        name: 'h',
        help: 'Help',
        labelNames,
        buckets,
        registers: [registry],
      })
      const rows = Object.entries(byStage).map(([stage, values]) => {
        const histogram = new Histogram(buckets)
        for (const value of values) {
          histogram.observe(value)
          model.observe({ api: 'produce', stage }, value)
        }
        return [stage, histogram] as const
      })
      families.histogram('h', 'Help', 'stage', buckets, () => rows, { api: 'produce' })
      expect(renderFamilies(families)).toBe(`\n${await registry.metrics()}`)
    }),
  )
})

it('loses nothing between the chunks of a long page', () => {
  const families = new Families()
  const counts = Array.from({ length: 10_000 }, (_, i) => [`😀${i}`, i] as const)
  families.counterBy('c', 'Help', 'key', () => counts)
  const lines = counts.map(([key, count]) => `c{key="${key}"} ${count}\n`)
  expect(renderFamilies(families)).toBe(`\n# HELP c Help\n# TYPE c counter\n${lines.join('')}`)
})

it('rejects a second family with the same name', () => {
  const families = new Families()
  families.scalarGauge('g', 'Help', () => 1)
  expect(() => families.scalarCounter('g', 'Help', () => 1)).toThrow('g is already registered')
})
