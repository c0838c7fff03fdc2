// The demo's verifier and verdicts must be able to report bad news.

import { describe, expect, it, onTestFinished } from 'vitest'
import { readBack } from '../../../../../broker/cli/demo/read-back.ts'
import { formatSummary, verdictOf } from '../../../../../broker/cli/demo/summary.ts'
import { Verifier } from '../../../../../broker/cli/demo/verifier.ts'
import { startBroker } from '../../../../../broker/index.ts'
import { connect } from '../../../../../client/index.ts'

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

it.each([
  [1000, 2500, 'Gain: 2.50×'],
  [1000, 1050, 'No gain on this machine: 1.05×'],
  [1000, 500, 'No gain on this machine: 0.50×'],
  [0, 500, 'No result'],
])('a switch from %d to %d records/s is reported as "%s"', (from, to, verdict) => {
  expect(verdictOf('native', from, to)).toContain(verdict)
})

it('claims the same durability only for a switch from its own baseline', () => {
  expect(verdictOf('native', 1, 2)).toContain('same durability')
  expect(verdictOf('native,sync=1000ms', 1, 2)).not.toContain('durability')
})

it('the summary reports a loss, and omits the steps that did not run', () => {
  const load = {
    acked: 1234,
    lost: 2,
    duplicated: 3,
    reordered: 4,
    errors: 5,
    readBack: 0,
    ackGapMsMax: 6,
  }
  const summary = formatSummary({}, load)
  expect(summary).toContain('1,234 acked: 2 lost, 3 duplicated, 4 reordered, 5 client errors')
  expect(summary).not.toMatch(/Switch|Failure/)
})

it('reading back finds an acked record that was replaced, and one beyond the end, but skips deleted ones', async () => {
  const broker = await startBroker({ loglet: 'memory', port: 0 })
  const client = await connect(broker.url)
  onTestFinished(() => client.close().then(() => broker.close()))
  await client.producer().sendBatch([10, 99, 12].map(id => ({ topic: 'orders', value: { id } })))
  const acked = [10, 11, 12, 13].map((id, offset) => ({ id, partition: 0, offset }))
  expect(await readBack(client, 'orders', acked.toReversed())).toEqual({
    checked: 4,
    missing: [11, 13],
  })
  await client.admin().deleteRecords('orders', 0, 2)
  expect(await readBack(client, 'orders', acked)).toEqual({ checked: 2, missing: [13] })
})
