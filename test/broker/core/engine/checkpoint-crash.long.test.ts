// Kills a broker at each of its requests while it uploads, records, trims, moves and deletes, and takes its disk away.

import { expect, it } from 'vitest'
import { logletsOf } from '../../../../loglets/chain.ts'
import { logletsIn } from '../../../simulation/sim-block-store.ts'
import { bucketSpec, produce, readAll, type SimBroker, SimBucket } from './sim-bucket.ts'

const options = { settings: { shared: true } }
const otherSpec = 's3://other'

/** `acked.from` is the first offset that no trim was asked to remove. */
async function operate(node: SimBroker, acked: { values: string[]; from: number }): Promise<void> {
  const { broker } = node
  const write = async (value: string): Promise<void> => {
    await produce(node, value)
    acked.values.push(`${acked.values.length}:${value}`)
  }
  for (const round of ['a', 'b']) {
    await write(round)
    await broker.sealLog()
    const { applied } = broker
    await write(round)
    acked.from = acked.values.length - 1
    await broker.trimLog(applied, true)
  }
  const { sealed } = await broker.switchLog(otherSpec)
  await broker.moveSegment(sealed.index, otherSpec)
}

/** @returns false if the broker finished before that request */
async function crashAt(step: number): Promise<boolean> {
  let hasCrashed = false
  await SimBucket.run(async bucket => {
    const first = await bucket.start(options)
    await produce(first)
    const acked = { values: [], from: 0 }
    const crashed = new Promise<void>(resolve => {
      let requests = 0
      bucket.onRequest = ({ kind }) => {
        // A crash after a read leaves the same objects as one after the previous write.
        if (kind === 'get' || kind === 'list' || kind === 'read' || requests++ !== step) return
        first.process.kill()
        hasCrashed = true
        resolve()
      }
    })
    await Promise.race([operate(first, acked), crashed])
    first.process.kill()
    bucket.onRequest = () => {}

    const second = await bucket.start(options)
    expect(await readAll(second), `step ${step}`).toEqual(
      expect.arrayContaining(acked.values.slice(acked.from)),
    )
    // A loglet that was reserved for the next segment is garbage once there is one.
    await second.broker.sealLog()
    const stored = (): string[] =>
      [bucketSpec, otherSpec].flatMap(spec => logletsIn(bucket.storeOf(spec))).sort()
    const used = (): string[] =>
      logletsOf(second.log.chain)
        .map(({ id }) => id)
        .sort()
    await bucket.until(() => second.log.chain.notes?.length === 0)
    expect(stored(), `step ${step}`).toEqual(used())
    expect(await second.broker.verifyLog(), `step ${step}`).toMatchObject({ ok: true })
  })
  return hasCrashed
}

it('loses no record and leaves no loglet behind, wherever the crash is', async () => {
  let steps = 0
  while (await crashAt(steps)) steps++
  expect(steps).toBeGreaterThan(80)
})
