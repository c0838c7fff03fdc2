// The demo's verifier and verdicts must be able to report bad news.

import { describe, expect, it, onTestFinished } from 'vitest'
import { readBack } from '../../../../broker/cli/demo/read-back.ts'
import { formatSummary, verdictOf } from '../../../../broker/cli/demo/summary.ts'
import { Verifier } from '../../../../broker/cli/demo/verifier.ts'
import { startBroker } from '../../../../broker/index.ts'
import type { SwitchVerdict } from '../../../../client/index.ts'
import { connect } from '../../../../client/index.ts'

describe('the verifier', () => {
  /** Sends the records 0 to 3, and acks the first three at those offsets. Even ids have one key, odd ids another. */
  function prepare(): Verifier {
    const verifier = new Verifier()
    for (const id of [0, 1, 2, 3].map(() => verifier.onSend()).slice(0, 3))
      verifier.onAck({ id, partition: 0, offset: id })
    return verifier
  }

  /** `ids` are by offset, with null for one that the consumer skips. */
  function consume(verifier: Verifier, ids: readonly (number | null)[]): void {
    for (const [offset, id] of ids.entries())
      if (id !== null) verifier.onConsume(`key-${id % 2}`, { id, partition: 0, offset })
  }

  it.each([
    ['accepts keys in any order', [1, 0, 2], 0, 3, {}],
    ['accepts a record whose send failed', [0, 1, 2, 3], 0, 4, {}],
    ['does not call unread records lost', [0], 0, 3, { unread: 2 }],
    ['does not call expired records lost', [null, null, 2], 2, 3, { expired: 2 }],
    ['finds a replaced record, even after retention', [1, 2], 2, 2, { lost: [0] }],
    ['finds a gap that retention does not explain', [0, null, 2], 0, 3, { lost: [1] }],
    ['finds a record beyond the end', [0], 0, 2, { lost: [2], unread: 1 }],
    ['finds a duplicate', [0, 1, 1, 2], 0, 4, { duplicated: 1 }],
    ['finds reordering within a key', [2, 1, 0], 0, 3, { reordered: 1 }],
  ])('%s', async (_, ids, startOffset, endOffset, expected) => {
    const verifier = prepare()
    consume(verifier, ids)
    const unread = await verifier.judge(verifier.outstanding(), async () => [
      { startOffset, endOffset },
    ])
    const { lost, expired, duplicated, reordered } = verifier
    const none = { lost: [], unread: 0, expired: 0, duplicated: 0, reordered: 0 }
    expect({ lost: [...lost], unread, expired, duplicated, reordered }).toEqual({
      ...none,
      ...expected,
    })
  })

  it('does not judge a skip by an earlier start offset', async () => {
    const verifier = prepare()
    const unread = await verifier.judge(verifier.outstanding(), async () => {
      consume(verifier, [null, null, 2])
      return [{ startOffset: 0, endOffset: 3 }]
    })
    expect([unread, verifier.lost.size]).toEqual([2, 0])
  })

  it('tells a redelivery from a duplicate', () => {
    const verifier = prepare()
    consume(verifier, [0, 1])
    consume(verifier, [0, 1, 2])
    expect(verifier).toMatchObject({ redelivered: 2, duplicated: 0, reordered: 0 })
  })

  it('accepts a record that is consumed before its ack', () => {
    const verifier = new Verifier()
    const order = { id: verifier.onSend(), partition: 0, offset: 0 }
    verifier.onConsume('key', order)
    verifier.onAck(order)
    expect([verifier.acked, verifier.outstanding()]).toEqual([1, []])
  })
})

const verdictOn = (verdict: SwitchVerdict, from = 'native'): string =>
  verdictOf({ from, verdict, complete: true })

it.each<[SwitchVerdict, string]>([
  [{ outcome: 'gain', ratio: 2.5, reason: 'why' }, 'gain 2.50×'],
  [{ outcome: 'loss', ratio: 0.5, reason: 'why' }, 'loss 0.50×: why'],
  [{ outcome: 'no-difference', reason: 'why' }, 'no difference: why'],
  [{ outcome: 'not-measurable', reason: 'why' }, 'not measurable: why'],
])('the verdict %o is reported as "%s"', (verdict, text) => {
  expect(verdictOn(verdict)).toContain(text)
})

it('claims the same durability only for a switch from its own baseline', () => {
  const gain = { outcome: 'gain', ratio: 2, reason: '' } as const
  expect(verdictOn(gain)).toContain('same durability')
  expect(verdictOn(gain, 'native,sync=1000ms')).not.toContain('durability')
})

it('the summary reports a loss, and omits the steps that did not run', () => {
  const load = {
    acked: 1234,
    lost: 2,
    duplicated: 3,
    reordered: 4,
    errors: 5,
    readBack: 0,
    unread: 7,
    expired: 0,
    redelivered: 0,
    nodes: {},
    ackGapMsMax: 6,
  }
  const summary = formatSummary({}, load)
  expect(summary).toContain('1,234 acked: 2 lost, 3 duplicated, 4 reordered, 5 client errors')
  expect(summary).toContain('errors; 7 not verified, as the consumer has not read them yet.')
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
  expect(await readBack(client, 'orders', acked.slice(0, 1))).toEqual({ checked: 0, missing: [] })
})
