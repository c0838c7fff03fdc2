// The load shapes: when to make the next call. They know nothing of records or systems; load.ts describes each one.

import { setImmediate, setTimeout as sleep } from 'node:timers/promises'
import { Counter } from './counter.ts'
import type { Sender } from './drivers/driver.ts'
import type { ClosedLoop, FullBuffer, Paced, Shape } from './load.ts'
import type { Meter } from './meter.ts'

const defaultStepRecords = 100

/**
 * Sends until the meter's limit, and then waits for the outcome of all calls.
 * @param senders one for each target
 * @throws the first error of a call, unless the meter counts errors
 */
export async function runShape(
  shape: Shape,
  senders: readonly Sender[],
  meter: Meter,
): Promise<void> {
  if (shape.kind === 'paced') return paced(shape, senders, meter)
  await Promise.all(
    senders.flatMap(sender => {
      if (shape.kind === 'full-buffer') return [fullBuffer(shape, sender, meter)]
      return Array.from({ length: shape.callers }, () => closedLoop(shape, sender, meter))
    }),
  )
}

async function closedLoop({ pauseMs }: ClosedLoop, sender: Sender, meter: Meter): Promise<void> {
  for (let start = performance.now(); !meter.isOver(start); start = performance.now()) {
    meter.sent += sender.records
    try {
      await sender.send()
      meter.ack(sender.records, performance.now() - start)
    } catch (error) {
      meter.fail(error)
    }
    if (pauseMs !== undefined) await sleep(pauseMs)
  }
}

async function paced(shape: Paced, senders: readonly Sender[], meter: Meter): Promise<void> {
  const { perSecond, isRandom, isTimedFromSend } = shape
  const targets = senders.map(sender => new OpenCalls(sender, meter))
  let started = 0
  for (let due = performance.now(); !meter.isOver(due); ) {
    const now = performance.now()
    while (due <= now && !meter.isOver(due)) {
      targets[started++ % targets.length]?.start(isTimedFromSend ? now : due)
      due += ((isRandom ? -Math.log(1 - Math.random()) : 1) * 1000) / perSecond
    }
    await sleep(isRandom ? Math.max(1, due - performance.now()) : 1)
  }
  await Promise.all(targets.map(calls => calls.drainTo(0)))
}

async function fullBuffer(shape: FullBuffer, sender: Sender, meter: Meter): Promise<void> {
  const { method, ready, stepRecords = defaultStepRecords, afterStep } = shape
  const { buffer } = sender
  if (buffer === undefined) throw new Error('this client has no buffer to fill')
  const calls = new OpenCalls(sender, meter)
  let enqueued = 0
  while (!meter.isOver(performance.now())) {
    for (let left = Math.min(stepRecords, meter.remainingRecords); left > 0; left--) {
      if (ready === 'always' || (ready === 'when-full' && buffer.isFull())) await buffer.ready()
      if (method === 'send') {
        calls.start()
      } else {
        buffer.enqueue()
        enqueued++
        meter.sent++
      }
    }
    if (afterStep === 'flush') await buffer.flush()
    else if (afterStep === 'yield') await setImmediate()
  }
  if (method === 'send') return calls.drainTo(0)
  await buffer.flush()
  meter.ack(enqueued)
}

/** Calls that no loop awaits. Untimed ones share their handlers, so that they add little to the client's memory. */
class OpenCalls {
  private readonly sender: Sender
  private readonly meter: Meter
  private readonly settled = new Counter()
  private started = 0
  private failure: { readonly error: unknown } | undefined

  constructor(sender: Sender, meter: Meter) {
    this.sender = sender
    this.meter = meter
  }

  /** @param since the time from which the call's latency counts */
  start(since?: number): void {
    this.started++
    this.meter.sent += this.sender.records
    const onAck =
      since === undefined ? this.onUntimedAck : () => this.ack(performance.now() - since)
    this.sender.send().then(onAck, this.onError)
  }

  /** Waits until at most `count` calls are open. @throws an error that the meter did not count */
  async drainTo(count: number): Promise<void> {
    await this.settled.reached(this.started - count)
    if (this.failure !== undefined) throw this.failure.error
  }

  private ack(latencyMs?: number): void {
    this.meter.ack(this.sender.records, latencyMs)
    this.settled.add()
  }

  private readonly onUntimedAck = (): void => this.ack()

  private readonly onError = (cause: unknown): void => {
    try {
      this.meter.fail(cause)
    } catch (error) {
      this.failure ??= { error }
      this.meter.stop()
    }
    this.settled.add()
  }
}
