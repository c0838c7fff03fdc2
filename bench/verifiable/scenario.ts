// How fast a verifiable topic is hashed, how long a record waits for a checkpoint, and what other topics notice of it.

import { setTimeout as sleep } from 'node:timers/promises'
import { type Client, connect } from '../../client/index.ts'
import { verifiableConfigKey } from '../../wire/verifiable.ts'
import { startBroker } from '../brokers.ts'
import { alternate, type BenchContext } from '../context.ts'
import { recordsPerSecond, runLoad } from '../load/common-loads.ts'
import { scenario } from '../scenario.ts'
import { type Params, pacedRate, type Result, section, valueBytes } from './section.ts'

/** A broker with the topics `ledger` and `other`. */
interface Side {
  readonly url: string
  readonly client: Client
  readonly isVerifiable: boolean
  /** Records sent to `ledger`. */
  written: number
}

const value = Buffer.alloc(valueBytes, 'v')
const maxInflightBytes = 8 << 20
const pollMs = 50
const stallMsMax = 120_000

export const verifiable = scenario<Params, Result>({
  name: 'verifiable',
  group: 'verifiable',
  title: 'Hashing',
  params: {
    tiny: { rounds: 1, records: 2000, seconds: 0.2 },
    short: { rounds: 5, records: 500_000, seconds: 2 },
    full: { rounds: 9, records: 2_000_000, seconds: 10 },
  },
  seconds: p => 5 + p.rounds * (6 + p.records / 100_000 + 5 * p.seconds),
  run: async (p, context) => {
    const [plain, hashed] = [await startSide(context, false), await startSide(context, true)]
    const [hashRates = []] = await alternate(context, p.rounds, [hashed], side =>
      hashRate(side, p.records),
    )
    const [delaysMs = []] = await alternate(context, p.rounds, [hashed], side =>
      delays(side, p.seconds),
    )
    const cases = [false, true].flatMap(isBusy => [plain, hashed].map(side => ({ side, isBusy })))
    const others = await alternate(context, p.rounds, cases, ({ side, isBusy }) =>
      otherRate(side, isBusy, p.seconds),
    )
    return { hashRates, delaysMs: delaysMs.flat(), others }
  },
  section,
})

async function startSide(context: BenchContext, isVerifiable: boolean): Promise<Side> {
  const { url } = await startBroker(context, { gauges: false })
  const client = await connect(url)
  context.defer(() => client.close())
  await client
    .admin()
    .createTopic('ledger', { config: isVerifiable ? { [verifiableConfigKey]: 'true' } : {} })
  await client.admin().createTopic('other')
  return { url, client, isVerifiable, written: 0 }
}

/** Records hashed per second, from the first write of a burst until a checkpoint covers the last. */
async function hashRate(side: Side, records: number): Promise<number> {
  const start = performance.now()
  await write(side, records)
  await untilSigned(side, side.written)
  return records / ((performance.now() - start) / 1000)
}

/** The time from each acknowledgment until a checkpoint covers it, under the paced load. */
async function delays(side: Side, seconds: number): Promise<readonly number[]> {
  const acks: { readonly end: number; readonly at: number }[] = []
  const found: number[] = []
  const until = performance.now() + seconds * 1000
  let isWriting = true
  const watch = async (): Promise<void> => {
    for (;;) {
      const next = acks[found.length]
      if (next === undefined && !isWriting) return
      const size = next === undefined ? await sleep(pollMs, 0) : await untilSigned(side, next.end)
      for (const { end, at } of acks.slice(found.length))
        if (end <= size) found.push(performance.now() - at)
    }
  }
  const writing = writePaced(
    side,
    () => performance.now() < until,
    () => acks.push({ end: side.written, at: performance.now() }),
  )
  await Promise.all([watch(), writing.finally(() => (isWriting = false))])
  return found
}

/** Records per second of a saturating producer of `other`. */
async function otherRate(side: Side, isBusy: boolean, seconds: number): Promise<number> {
  let isLoaded = isBusy
  const shape = { recordBytes: valueBytes, batchBytes: 1000, inFlight: 64 }
  const load = runLoad({ url: side.url, hello: true, topic: 'other', seconds, ...shape })
  const [result] = await Promise.all([
    load.finally(() => (isLoaded = false)),
    writePaced(side, () => isLoaded),
  ])
  if (side.isVerifiable) await untilSigned(side, side.written)
  return recordsPerSecond(result)
}

async function write(side: Side, records: number): Promise<void> {
  const producer = side.client.producer({ maxInflightBytes })
  for (let i = 0; i < records; i++) {
    producer.enqueue('ledger', { key: `user-${side.written++ % 10_000}`, value })
    if (producer.inflightBytes >= maxInflightBytes) await producer.ready()
  }
  await producer.flush()
  await producer.close()
}

async function writePaced(side: Side, isDue: () => boolean, onAck?: () => void): Promise<void> {
  for (let next = performance.now(); isDue(); next += pollMs) {
    await sleep(Math.max(0, next - performance.now()))
    await write(side, (pacedRate * pollMs) / 1000)
    onAck?.()
  }
}

/** Polls until the checkpoint has at least this size. @returns its size */
async function untilSigned({ url }: Side, size: number): Promise<number> {
  const address = `${url.replace(/^ws/, 'http')}/topics/ledger/partitions/0/checkpoint`
  for (const deadline = performance.now() + stallMsMax; ; await sleep(pollMs)) {
    const text = await (await fetch(address)).text()
    const signed = Number(text.split('\n')[1])
    if (signed >= size) return signed
    if (performance.now() > deadline) throw new Error(`no checkpoint of size ${size}: ${text}`)
  }
}
