// A batch's buffer is sent without copying, so it must not be modified while an attempt may still be in a socket.

import { expect, it } from 'vitest'
import type { Link } from '../../../client/connection/link.ts'
import { OutgoingBatch } from '../../../client/producer/outgoing-batch.ts'
import type { ProduceFields } from '../../../client/producer/produce-sender.ts'
import { BatchBuilder, type Codec, type Frame } from '../../../wire/index.ts'

function batchAndSpares(codec: Codec = 'none'): {
  readonly batch: OutgoingBatch
  readonly spares: Uint8Array[]
  readonly sent: Uint8Array[]
  readonly link: Link
  /** Resolves when compression, if any, has finished. */
  readonly ready: Promise<void>
} {
  const spares: Uint8Array[] = []
  const sent: Uint8Array[] = []
  const nothing = (): void => {}
  const send = (_link: Link, fields: ProduceFields): Promise<Frame> => {
    sent.push(fields.batch)
    return new Promise(nothing)
  }
  const batch = new OutgoingBatch(
    { topic: 't', partition: 0, acks: 1, sender: { send } },
    60_000,
    {
      settled: nothing,
      recalled: nothing,
      tooLarge: nothing,
      recycle: bytes => spares.push(bytes),
    },
    { builder: new BatchBuilder({ bytesMax: 100_000, now: 1 }) },
  )
  batch.tryAppend({ value: 'x'.repeat(10_000) })
  const ready = new Promise<void>(resolve => batch.close(codec, resolve))
  return { batch, spares, sent, link: {} as Link, ready }
}

const stamp = (sequence: number) => ({ producerId: 1, producerEpoch: 0, sequence })

it("a batch's buffer is reused once its only attempt is acknowledged", () => {
  const { batch, spares, sent, link } = batchAndSpares()
  void batch.transmit(link, stamp(0))
  expect(spares).toEqual([])
  batch.succeed({ offset: 0 })
  expect(spares.map(({ buffer }) => buffer)).toEqual([sent[0]?.buffer])
})

it('the buffer is not reused after a second attempt, since it may still be in a socket', () => {
  const { batch, spares, link } = batchAndSpares()
  void batch.transmit(link, stamp(0))
  void batch.transmit(link, stamp(0))
  batch.succeed({ offset: 0 })
  expect(spares).toEqual([])
})

it('restamping a batch does not modify the bytes of its earlier attempt', () => {
  const { batch, sent, link } = batchAndSpares()
  void batch.transmit(link, stamp(0))
  const first = new Uint8Array(sent[0] as Uint8Array)
  void batch.transmit(link, stamp(7))
  expect(sent[0]).toEqual(first)
  expect(sent[1]).not.toEqual(first)
})

it("a batch's buffer is reused once it has been compressed", async () => {
  const { ready, spares } = batchAndSpares('gzip')
  await ready
  expect(spares).toHaveLength(1)
})

it('the buffer is not reused if its records were decoded, since they are views of it', async () => {
  const { batch, ready, spares } = batchAndSpares('gzip')
  const records = await batch.records()
  await ready
  expect(spares).toEqual([])
  expect(records[0]?.value).toHaveLength(10_000)
})
