// Runs a producer against one or more fake brokers under a fault plan, and checks the invariants.

import { expect } from 'vitest'
import { type Ack, connect } from '../../../client/index.ts'
import { decodeBatchSync, type Frame, LogloomError } from '../../../wire/index.ts'
import { FakeBroker, type Fault } from '../fake-broker.ts'

const partitions = 2
export const faults = {
  serve: () => 'serve',
  dropBefore: () => 'dropBefore',
  dropAfter: () => 'dropAfter',
  late: () => 'late',
  unknown: () => 'unknown',
  copy: () => 'copy',
  throttled: () => new LogloomError('THROTTLED', 'later'),
  shuttingDown: () => new LogloomError('SHUTTING_DOWN', 'elsewhere'),
  silent: () => 'silent',
  refused: () => new LogloomError('MESSAGE_TOO_LARGE', 'too large'),
} as const satisfies Record<string, () => Fault>

export type FaultName = keyof typeof faults

interface Sent {
  readonly partition: number
  readonly index: number
  readonly ack?: Ack
  readonly error?: LogloomError
}

export interface RunOptions {
  readonly batchSize: number
  /** Send every third record as an atomic batch. */
  readonly atomic?: boolean
  readonly deliveryTimeoutMs?: number
  /** The number of brokers sharing one log. Default: 1. */
  readonly brokers?: number
}

/** The extra fault `away` stops the broker until the next `away`. */
export async function run(plan: readonly (FaultName | 'away')[], records: number, o: RunOptions) {
  const { brokers: count = 1, atomic = false, ...producerOptions } = o
  const broker = await FakeBroker.start()
  const { log } = broker
  const brokers = [broker]
  while (brokers.length < count) brokers.push(await FakeBroker.start(undefined, log))
  const ports = brokers.map(one => one.port)
  let stopped: { readonly of: FakeBroker; readonly gone: Promise<void> } | undefined
  /** Only one broker is down at a time, so restart the previous one first. */
  const leave = async (one: FakeBroker): Promise<void> => {
    const back = stopped
    if (back?.of === one) return
    stopped = { of: one, gone: one.stop() }
    await back?.gone
    await back?.of.listen(ports[brokers.indexOf(back.of)] as number)
  }
  log.create('t', partitions)
  let at = 0
  const planOf = (one: FakeBroker) => (op: string, frame: Frame) => {
    const name = plan[at++] ?? 'serve'
    if (name === 'away') {
      void leave(one)
      return 'dropBefore'
    }
    const fault = faults[name]()
    // Only requests that carry records may be rejected permanently. Others are only lost or delayed.
    const isRejection = fault instanceof LogloomError && !fault.retriable
    if (isRejection && !('batch' in frame) && !('batches' in frame)) return 'serve'
    // Duplicating a request without a producer ID would make it a second request.
    if (fault === 'copy' && op !== 'produce' && op !== 'publish') return 'dropBefore'
    return fault
  }
  for (const one of brokers) one.plan = planOf(one)
  const urls = brokers.map(one => one.url)
  const client = await connect(urls, { retryBackoffMs: 1, retryBackoffMaxMs: 5 })
  const producer = client.producer({ lingerMs: 0, ...producerOptions })
  const sent: Promise<Sent>[] = []
  for (let i = 0; i < records; i++) {
    const partition = i % partitions
    const value = String(i)
    const acked: Promise<Ack> =
      atomic && i % 3 === 0
        ? producer
            .sendBatch([{ topic: 't', partition, value }], { atomic: true })
            .then(all => all[0] as Ack)
        : producer.enqueue('t', { value }, { partition }).acked
    sent.push(
      acked.then(
        ack => ({ partition, index: i, ack }),
        (error: LogloomError) => ({ partition, index: i, error }),
      ),
    )
    if (i % 7 === 6) await producer.flush()
  }
  const results = await Promise.all(sent)
  await client.close()
  const stored = Array.from({ length: partitions }, (_, partition) => {
    const values: number[] = []
    for (const item of log.partition('t', partition).items) {
      if (!('batch' in item)) continue
      for (const { value } of decodeBatchSync(item.batch))
        values.push(Number(new TextDecoder().decode(value ?? undefined)))
    }
    return values
  })
  await stopped?.gone
  for (const one of brokers) if (one !== stopped?.of) await one.stop()
  return { results, stored }
}

export function check({ results, stored }: Awaited<ReturnType<typeof run>>): void {
  const acked = new Set<number>()
  for (const { partition, index, ack, error } of results) {
    const positions = (stored[partition] ?? []).filter(value => value === index).length
    if (ack) {
      acked.add(index)
      expect(stored[partition]?.[ack.offset], `record ${index} at its acked offset`).toBe(index)
      expect(positions, `copies of acked record ${index}`).toBe(1)
    } else {
      expect(['MESSAGE_TOO_LARGE', 'OUTCOME_UNKNOWN', 'TIMEOUT']).toContain(error?.code)
      const refused =
        error?.code === 'MESSAGE_TOO_LARGE' || error?.details['outcome'] === 'not-written'
      if (refused) expect(positions, `traces of refused record ${index}`).toBe(0)
      expect(positions).toBeLessThanOrEqual(1)
    }
  }
  for (const values of stored) {
    const kept = values.filter(value => acked.has(value))
    expect(kept).toEqual(kept.toSorted((a, b) => a - b))
  }
}
