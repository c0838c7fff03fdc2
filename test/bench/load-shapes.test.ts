// The load shapes keep their bounds, count what was acked, and do not hide errors.

import { setImmediate } from 'node:timers/promises'
import { describe, expect, it } from 'vitest'
import type { ProducerBuffer, Sender } from '../../bench/load/drivers/driver.ts'
import type { Shape } from '../../bench/load/load.ts'
import { Meter } from '../../bench/load/meter.ts'
import { eventBytesMin, eventMarker, recordSource } from '../../bench/load/records.ts'
import { runShape } from '../../bench/load/shapes.ts'

const bufferRecords = 7

/** Acks each call in the next event loop turn, and fails the call with the given number. */
class FakeSender implements Sender {
  readonly records = 1
  calls = 0
  openMax = 0
  private open = 0
  private readonly failing: number

  constructor(failing = -1) {
    this.failing = failing
  }

  readonly buffer: ProducerBuffer = {
    enqueue: () => void this.send(),
    isFull: () => this.open >= bufferRecords,
    ready: async () => {
      while (this.buffer.isFull()) await setImmediate()
    },
    flush: async () => {
      while (this.open > 0) await setImmediate()
    },
  }

  async send(): Promise<void> {
    const call = ++this.calls
    this.openMax = Math.max(this.openMax, ++this.open)
    await setImmediate()
    this.open--
    if (call === this.failing) throw new Error('rejected on purpose')
  }
}

const sending = { kind: 'full-buffer', method: 'send' } as const
const enqueuing = { kind: 'full-buffer', method: 'enqueue' } as const
const observed: readonly Shape[] = [
  { kind: 'closed', callers: 3 },
  { kind: 'paced', perSecond: 10_000 },
  { kind: 'paced', perSecond: 10_000, isRandom: true },
  { ...sending, ready: 'always' },
]

describe('a load shape', () => {
  it.each<readonly [Shape, number]>([
    [{ kind: 'closed', callers: 3 }, 3],
    [{ ...sending, ready: 'always' }, bufferRecords],
    [{ ...sending, ready: 'never' }, 250],
    [{ ...enqueuing, ready: 'when-full' }, bufferRecords],
    [{ ...enqueuing, ready: 'when-full', stepRecords: 4, afterStep: 'flush' }, 4],
  ])('%j sends exactly its records, with %i in flight', async (shape, inFlight) => {
    const [sender, meter] = [new FakeSender(), new Meter({ records: 250 })]
    await runShape(shape, [sender], meter)
    expect([sender.calls, meter.take().records, sender.openMax]).toEqual([250, 250, inFlight])
  })

  it.each(observed)('%j fails with the error of a call', async shape => {
    const run = runShape(shape, [new FakeSender(5)], new Meter({ records: 20 }))
    await expect(run).rejects.toThrow('rejected on purpose')
  })

  it.each(observed)('%j can count errors instead', async shape => {
    const meter = new Meter({ records: 20 }, { countsErrors: true })
    await runShape(shape, [new FakeSender(5)], meter)
    expect(meter.take()).toMatchObject({
      records: 19,
      errors: 1,
      firstError: 'rejected on purpose',
    })
  })

  it.each(observed)('%j runs until it is stopped, and waits for its acks', async shape => {
    const [sender, meter] = [new FakeSender(), new Meter()]
    const done = runShape(shape, [sender], meter)
    while (sender.calls < 10) await setImmediate()
    meter.stop()
    await done
    expect(meter.take().records).toBe(sender.calls)
  })

  it('at a fixed rate sends all calls that were due, to the targets in turn', async () => {
    const senders = [new FakeSender(), new FakeSender()]
    await runShape({ kind: 'paced', perSecond: 1000 }, senders, new Meter({ records: 40 }))
    expect(senders.map(({ calls }) => calls)).toEqual([20, 20])
  })
})

it('an event has one marker, and is long enough for subscribers to skip ahead', () => {
  const text = recordSource({ value: 'event-text' })().value as string
  expect(text.split(eventMarker)).toHaveLength(2)
  expect(text.length).toBeGreaterThan(eventBytesMin)
})
