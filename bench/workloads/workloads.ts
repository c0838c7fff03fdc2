// The workloads whose cost per record is compared. A warm-up round has the same shape as a measured one, but skips the
// pauses or repeats the load, so that the JIT compilers see many requests in a short time.

import {
  recordBytes as bytes,
  type Cost,
  catchUpGapBytes,
  stepIntervalMs,
  stepRecords,
  type WorkloadsParams,
} from './result.ts'
import { measureCost, type Side, trafficOf } from './sides.ts'

export interface Workload {
  readonly name: string
  /** Records per round. */
  readonly records: number
  /** Estimated duration of one side's round. */
  readonly seconds: number
  /** Creates the topics and the data that the rounds need. */
  prepare(side: Side): Promise<Round>
}

export type Round = (isWarmUp: boolean) => Promise<Cost>

const warmUpRepeats = 4
const keyedSteps = { bytes, keyed: true, step: stepRecords } as const
/** Exceeds the default `tailCacheBytes`. */
const cacheFiller = { records: 800, bytes: 100_000 } as const

/** In the order in which they run: the first ones also warm up the request path for the reads. */
export function workloadsOf({
  partitions,
  producers,
  scale,
}: WorkloadsParams): readonly Workload[] {
  const scaled = (records: number): number =>
    Math.ceil((records * scale) / stepRecords) * stepRecords
  return [
    manyProducers(producers, scaled(8000)),
    // A round ends with a state commit. With many partitions that is a large part of its cost, so the round is as long
    // as the interval between two commits under this load.
    ...partitions.map(count => keyed(count, scaled(count > 100 ? 200_000 : 80_000))),
    ...partitions.map(count => tail(count, scaled(300))),
    ...partitions.map(count => replay(count, scaled(100_000))),
    catchUp(scaled(3000)),
    kafkaToSdk(scaled(200_000)),
  ]
}

function manyProducers(producers: number, records: number): Workload {
  return {
    name: `producers:${producers}`,
    records,
    seconds: records / 5000,
    prepare: async side => {
      const load = { topic: await side.topic('events', 10), records, bytes, producers }
      return () => measureWrite(side, records, () => side.java('writeEach', load))
    },
  }
}

function keyed(partitions: number, records: number): Workload {
  return {
    name: `keyed:${partitions}`,
    records,
    seconds: records / 18_000,
    prepare: async side => {
      const load = { topic: await side.topic('events', partitions), records, ...keyedSteps }
      return isWarmUp =>
        measureWrite(side, records, () =>
          side.java('write', { ...load, intervalMs: isWarmUp ? 0 : stepIntervalMs }),
        )
    },
  }
}

function tail(partitions: number, records: number): Workload {
  return {
    name: `tail:${partitions}`,
    records,
    seconds: records / 130,
    prepare: async side => {
      const topic = await side.topic('events', partitions)
      await side.java('mark', { topic })
      return async isWarmUp => {
        const count = isWarmUp ? records * warmUpRepeats : records
        const load = { topic, records: count, bytes, skipLinger: isWarmUp }
        const run = () => trafficOf(side, () => side.java('roundTrips', load))
        return (await measureCost(side, count, run)).cost
      }
    },
  }
}

function replay(partitions: number, records: number): Workload {
  return {
    name: `replay:${partitions}`,
    records,
    seconds: records / 100_000,
    prepare: async side => {
      const topic = await side.topic('events', partitions)
      await side.java('mark', { topic })
      await side.java('write', { topic, records, ...keyedSteps })
      return prepareColdReads(side, topic, records, 1)
    },
  }
}

function catchUp(records: number): Workload {
  const passes = 3
  return {
    name: 'catch-up',
    records: records * passes,
    seconds: records / 3000,
    prepare: async side => {
      const topic = await side.topic('sparse', 1)
      const other = { otherTopic: await side.topic('filler', 1), otherBytes: catchUpGapBytes }
      await side.java('interleave', { topic, records, bytes, ...other })
      return prepareColdReads(side, topic, records, passes)
    },
  }
}

function kafkaToSdk(records: number): Workload {
  return {
    name: 'kafka-to-sdk',
    records,
    seconds: records / 150_000,
    prepare: async side => {
      let round = 0
      return async () => {
        // A new topic, so that the broker cannot reuse the work of an earlier round.
        const topic = await side.topic(`lz4-${round++}`, 1)
        await side.java('close', {})
        await side.java('write', { topic, records, bytes, codec: 'lz4' })
        const read = () =>
          side.readWithSdk?.(topic, records) ??
          trafficOf(side, () => side.java('read', { topic, records, passes: 1 }))
        return (await measureCost(side, records, read)).cost
      }
    },
  }
}

/** Includes a state commit, which would otherwise happen between the rounds. */
async function measureWrite(
  side: Side,
  records: number,
  write: () => Promise<unknown>,
): Promise<Cost> {
  const { cost, writtenBytes } = await measureCost(side, records, () =>
    trafficOf(side, () => write().then(() => side.commitState())),
  )
  return { ...cost, writtenBytes }
}

/** Evicts the topic from the tail cache. Each round checks that its records came from files. */
async function prepareColdReads(
  side: Side,
  topic: string,
  records: number,
  passesPerRound: number,
): Promise<Round> {
  await side.java('write', { topic: await side.topic('filler', 1), ...cacheFiller })
  return async isWarmUp => {
    await side.java('close', {})
    const passes = passesPerRound * (isWarmUp ? warmUpRepeats : 1)
    const { cost, readBytes, deliveredBytes } = await measureCost(side, records * passes, () =>
      trafficOf(side, () => side.java('read', { topic, records, passes })),
    )
    if (readBytes < bytes)
      throw new Error(
        `${side.name} read only ${Math.round(readBytes)} B per record of ${topic} from files, so it used a cache`,
      )
    return { ...cost, readAmplification: readBytes / deliveredBytes }
  }
}
