// How the `advise` benchmark scores answers.

import { expect, it } from 'vitest'
import { type Outcome, score } from '../../bench/advise/result.ts'

const bottleneck = { resource: 'disk-bandwidth', node: 'n2', directory: 'a' }
const spec = 'striped:auto:native'
const right: Outcome = {
  setup: 'disk-cluster',
  description: '',
  truth: { resource: 'disk-bandwidth', nodes: ['n1', 'n2'], directory: 'a' },
  advice: { bottleneck, recommendation: { spec, gain: { low: 1.5, high: 2.5 } } },
  recordsPerSecond: 1,
}

it('counts gains in the range, and switches that lose', () => {
  const outcomes = [0.9, 1.4, 2, 2.6].map(gain => ({ ...right, tried: { spec, gain } }))
  expect(score(outcomes)).toEqual({
    named: 4,
    recommended: 4,
    inRange: 1,
    losing: 1,
    missed: 0,
    halfWidth: 0.25,
  })
})

it.each([{ resource: 'unknown' }, { node: 'n3' }, { directory: 'b' }])(
  'counts %o as wrong',
  wrong => {
    const advice = { bottleneck: { ...bottleneck, ...wrong }, recommendation: null }
    const outcome = { ...right, advice, tried: { spec, gain: 2 } }
    expect(score([outcome])).toMatchObject({ named: 0, recommended: 0, inRange: 0, missed: 1 })
  },
)
