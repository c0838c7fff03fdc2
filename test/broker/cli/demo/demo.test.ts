// The demo's verifier and verdicts must be able to report bad news.

import { describe, expect, it } from 'vitest'
import { type Step, verdictOf } from '../../../../broker/cli/demo/steps.ts'
import { Verifier } from '../../../../broker/cli/demo/verifier.ts'

describe('the verifier', () => {
  /** Sends the records 0 to 3, acks the first three, and consumes `ids`. Even ids have one key, odd ids another. */
  function verify(ids: readonly number[]): unknown {
    const verifier = new Verifier()
    for (const id of [0, 1, 2, 3].map(() => verifier.onSend()).slice(0, 3)) verifier.onAck(id)
    for (const id of ids) verifier.onConsume(`key-${id % 2}`, id)
    const { duplicated, reordered } = verifier
    return { lost: verifier.outstanding(), duplicated, reordered }
  }

  it.each([
    ['accepts keys in any order', [1, 0, 2], {}],
    ['accepts a record whose send failed', [0, 1, 2, 3], {}],
    ['finds a lost record', [1, 2], { lost: [0] }],
    ['finds a duplicate', [0, 1, 1, 2], { duplicated: 1 }],
    ['finds reordering within a key', [2, 1, 0], { reordered: 1 }],
  ])('%s', (_, ids, expected) => {
    expect(verify(ids)).toEqual({ lost: [], duplicated: 0, reordered: 0, ...expected })
  })

  it('accepts a record that is consumed before its ack', () => {
    const verifier = new Verifier()
    const id = verifier.onSend()
    verifier.onConsume('key', id)
    verifier.onAck(id)
    expect([verifier.acked, verifier.outstanding()]).toEqual([1, []])
  })
})

it.each<[Step['expected'], number, number, string]>([
  ['gain', 1000, 2500, 'Gain: 2.50×'],
  ['gain', 1000, 1050, 'No gain on this machine: 1.05×'],
  ['gain', 1000, 500, 'No gain on this machine: 0.50×'],
  ['gain', 0, 500, 'No result'],
  ['loss', 1000, 400, 'Cost of durability: 0.40×'],
  ['loss', 1000, 990, 'no measurable cost on this machine: 0.99×'],
])('an expected %s from %d to %d records/s is reported as "%s"', (expected, from, to, verdict) => {
  expect(verdictOf(expected, from, to)).toContain(verdict)
})
