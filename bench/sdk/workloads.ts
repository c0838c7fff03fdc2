// The workloads: what a Node application does with a streaming client, with the client's default settings.

import { ArgumentError } from '../arguments.ts'
import { type LoadGenerator, produceOnce } from '../load/generator.ts'
import type { Load, LoadResult } from '../load/load.ts'
import {
  bulkCalls,
  burstRecords,
  defaultPartitions,
  type SdkParams,
  type SideName,
  stepRecords,
} from './result.ts'
import type { Side } from './sides.ts'

/** One side's server, and a generator process that is new for each workload. */
export interface Session {
  readonly side: Side
  readonly generator: LoadGenerator
  readonly topic: string
}

export interface Workload {
  readonly name: string
  readonly sides: readonly SideName[]
  /** Workloads with the same topic share it, because idle partitions cost Kafka CPU time. */
  readonly topic: { readonly name: string; readonly partitions: number }
  /** Set for fan-out, which gets new servers, so that their memory can be compared. */
  readonly subscribers?: number
  /** Estimated time for one side, in addition to its timed rounds. */
  readonly setupSeconds: number
  prepare?(session: Session): Promise<unknown>
  readonly parts: readonly Part[]
}

/** One row of the report. */
export interface Part {
  readonly name?: string
  /** The share of the round duration that this part takes; 0 if it has a fixed amount of work instead. */
  readonly timeShare: number
  readonly isSdkOnly?: boolean
  run(session: Session, seconds: number): Promise<LoadResult>
  /** Runs after each round, and is not measured. */
  cleanUp?(session: Session): Promise<void>
}

type TopicLoad = Omit<Load, 'topic'>
type Definition = Omit<Workload, 'name'>

const readingSides = ['sdk', 'baseline', 'plt/logloom', 'plt/kafka'] as const
const writingSides = [...readingSides, 'plt/synced'] as const
const events = { value: 'event' } as const
const oneCaller = { kind: 'closed', callers: 1 } as const
const keyedSteps: TopicLoad = { records: events, batchRecords: stepRecords, shape: oneCaller }
/** Exceeds the default `tailCacheBytes`. */
const cacheFiller = { records: 90, bytes: 800_000 } as const

const definitions: Readonly<Record<string, (size: number, p: SdkParams) => Definition>> = {
  callers: callers =>
    writing(defaultPartitions, () => ({ records: events, shape: { kind: 'closed', callers } })),
  keyed: partitions => writing(partitions, () => keyedSteps),
  bulk: partitions => writing(partitions, bulkLoad),
  paced: perSecond =>
    writing(defaultPartitions, () => ({
      records: events,
      shape: { kind: 'paced', perSecond, isTimedFromSend: true },
    })),
  live,
  consume,
  fanout,
}

export const defaultWorkloads = [
  'callers:1',
  'callers:64',
  'keyed:12',
  'keyed:1000',
  'bulk:1000',
  'paced:2000',
  'live:100',
  'consume:12',
  'consume:1000',
  'fanout:10000',
] as const

/** @throws ArgumentError if a name is not `KIND` or `KIND:SIZE` */
export function selectWorkloads(p: SdkParams): readonly Workload[] {
  const names = p.workloads.flatMap(name => {
    const sized = defaultWorkloads.filter(each => each.startsWith(`${name}:`))
    return sized.length > 0 ? sized : [name]
  })
  return [...new Set(names)].map(name => {
    const [, kind = '', size] = /^([a-z]+):([1-9]\d*)$/.exec(name) ?? []
    const define = Object.hasOwn(definitions, kind) ? definitions[kind] : undefined
    if (define === undefined) {
      const kinds = Object.keys(definitions).join(', ')
      throw new ArgumentError(`unknown workload ${name}: use KIND or KIND:SIZE, with ${kinds}`)
    }
    return { name, ...define(Number(size), p) }
  })
}

function timedPart(loadFor: (side: Side) => TopicLoad, timeShare = 1): Part {
  return {
    timeShare,
    run: ({ side, generator, topic }, seconds) =>
      generator.call('produce', { ...loadFor(side), topic }, { seconds }),
  }
}

function writing(partitions: number, loadFor: (side: Side) => TopicLoad): Definition {
  return {
    sides: writingSides,
    topic: { name: `write-${partitions}`, partitions },
    setupSeconds: 1,
    parts: [timedPart(loadFor)],
  }
}

function bulkLoad({ target }: Side): TopicLoad {
  if (target.driver === 'sdk') {
    const shape = { kind: 'full-buffer', method: 'enqueue', ready: 'always' } as const
    return { records: events, shape: { ...shape, stepRecords: 1000 } }
  }
  const shape = { kind: 'closed', callers: bulkCalls.inFlight } as const
  return { records: events, batchRecords: bulkCalls.records, shape }
}

function live(partitions: number): Definition {
  const load = { ...keyedSteps, awaitsDelivery: true }
  return {
    sides: writingSides,
    topic: { name: `live-${partitions}`, partitions },
    setupSeconds: 2,
    prepare: async ({ generator, topic }) => {
      await generator.call('join', topic, 0)
      // The first step waits until the group has its assignment.
      await generator.call('produce', { ...load, topic }, { records: stepRecords })
    },
    parts: [timedPart(() => load)],
  }
}

function consume(partitions: number, { backlog, rounds }: SdkParams): Definition {
  const records = Math.ceil(backlog / stepRecords) * stepRecords
  return {
    sides: readingSides,
    topic: { name: `backlog-${partitions}`, partitions },
    setupSeconds: 2 + records / 20_000 + ((rounds + 1) * records) / 40_000,
    prepare: async ({ side, generator, topic }) => {
      await generator.call('produce', { ...keyedSteps, topic }, { records })
      if (side.logloomUrl !== undefined) await fillTailCache(side.logloomUrl)
    },
    parts: [
      {
        name: 'group',
        timeShare: 0,
        run: ({ generator, topic }) => generator.call('join', topic, records),
        cleanUp: ({ generator }) => generator.call('leave'),
      },
      {
        name: 'replay',
        timeShare: 0,
        // @platformatic/kafka reads only in a group.
        isSdkOnly: true,
        run: ({ generator, topic }) => generator.call('read', topic, records, 'json'),
      },
    ],
  }
}

function fillTailCache(url: string): Promise<unknown> {
  const { records, bytes } = cacheFiller
  const load = { topic: 'filler', records: { value: 'bytes', bytes }, shape: oneCaller } as const
  return produceOnce({ driver: 'sdk', url }, load, { records })
}

function fanout(count: number): Definition {
  // Each record of a burst has its own producer, so that it is a batch of its own, as from different users.
  const burstsOf = (producers: number) => (): TopicLoad => ({
    records: { value: 'event-text' },
    shape: oneCaller,
    producers,
    awaitsDelivery: true,
  })
  return {
    sides: ['sdk', 'baseline', 'nats', 'nats/newer'],
    topic: { name: 'news', partitions: 1 },
    subscribers: count,
    setupSeconds: 2 + count / 1000,
    prepare: ({ side, generator, topic }) =>
      generator.call('subscribe', {
        protocol: side.logloomUrl === undefined ? 'nats' : 'logloom',
        urls: [side.target.url],
        topic,
        count,
        countsEvents: true,
      }),
    parts: [
      { name: 'single', ...timedPart(burstsOf(1), 2 / 3) },
      { name: 'burst', ...timedPart(burstsOf(burstRecords), 1 / 2) },
    ],
  }
}
