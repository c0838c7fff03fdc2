// SDK readers: `read`, consumer groups, queues and dead letters.

import { isDeepStrictEqual } from 'node:util'
import { formatResumeToken } from '../../../../client/base/positions.ts'
import type { ReadOptions } from '../../../../client/index.ts'
import { Outcome, type SeenRecord } from '../outcome.ts'
import { searchedTime } from '../records.ts'
import { allGaps, prepareGroup, prepareQueue, type Read, type Reader, stopped } from './reader.ts'

const pageRecords = 3

type Options = Omit<ReadOptions, 'as'>

/** Reads to the end, by default from the starting offset. */
export async function readToEnd(
  { broker, from, seen, topic }: Read,
  options: Options,
): Promise<void> {
  const token = formatResumeToken([{ topic, partition: 0, next: from }])
  const all = { as: 'bytes', from: token, until: 'end', ...options } as const
  for await (const record of broker.client.read(topic, all)) seen.records.push(record)
}

const withGaps = ({ seen }: Read): Pick<Options, 'onGap'> => ({ onGap: gap => seen.gaps.push(gap) })

const member = ({ topic }: Read) =>
  ({ topics: topic, as: 'bytes', autoOffsetReset: 'earliest' }) as const

/** Without `maxRecords`, a worker releases the records that wait behind a slow handler, which changes their order. */
const worker = (read: Read) => ({ group: read.topic, ...member(read), maxRecords: 100 })

async function runUntilStopped(
  read: Read,
  running: Promise<void>,
  owner: { close(): Promise<void> },
) {
  try {
    await Promise.race([running, stopped(read)])
  } finally {
    await owner.close()
  }
}

type Fail = (record: SeenRecord) => never

/**
 * Fails each record and reports the dead letters instead. A dead letter has a new timestamp, so that and its
 * position are taken from the failed record.
 */
async function readDeadLetters(
  read: Read,
  consume: (deadLetter: string, fail: Fail) => Promise<void>,
) {
  const { broker, seen, signal, topic } = read
  const deadLetter = `dead-${topic}`
  // With room for the added headers, as the SDK would create it.
  const config = { 'max.message.bytes': String((1 << 20) + 8192) }
  await broker.client.admin().createTopic(deadLetter, { config })
  const failed: SeenRecord[] = []
  const fail: Fail = record => {
    failed.push(record)
    throw new Error('cannot be processed')
  }
  const show = async (): Promise<void> => {
    const letters = broker.client.read(deadLetter, { as: 'bytes', from: 0 })
    signal.addEventListener('abort', () => void letters.close())
    for await (const { headers, key, value } of letters) {
      // The dead letters of different partitions can overtake each other.
      const index = failed.findIndex(each =>
        isDeepStrictEqual([each.key, each.value], [key, value]),
      )
      const { offset, partition, timestamp } = failed.splice(Math.max(0, index), 1)[0] as SeenRecord
      const own = headers.filter(([name]) => !name.startsWith('__dlq.'))
      seen.records.push({ partition, offset, timestamp, key, value, headers: own })
    }
  }
  await Promise.all([consume(deadLetter, fail), show()])
}

/** Reads the records of each first byte of a key with a filter, and only those without a key unfiltered. */
async function readFiltered(read: Read, options: Options): Promise<void> {
  const all = { ...read, seen: new Outcome() }
  await readToEnd(all, { ...options, onGap: () => {} })
  const { records } = read.seen
  records.push(...all.seen.records.filter(({ key }) => key === null))
  const firstBytes = new Set(all.seen.records.flatMap(({ key }) => key?.[0] ?? []))
  for (const byte of firstBytes)
    await readToEnd(read, { ...options, keyPrefix: Uint8Array.of(byte), onGap: () => {} })
  await readToEnd(read, { ...options, key: '', ...withGaps(read) })
  records.sort((a, b) => a.offset - b.offset)
}

export const sdkReaders: readonly Reader[] = [
  { name: 'reader', reports: allGaps, read: read => readToEnd(read, withGaps(read)) },
  {
    name: 'reader without onGap',
    reports: { trimmed: 'error', lost: 'warning' },
    read: read => readToEnd(read, {}),
  },
  {
    name: 'filters',
    reports: { trimmed: 'gap', lost: 'gap' },
    read: read => readFiltered(read, {}),
  },
  {
    name: 'pages with a limit',
    reports: allGaps,
    async read(read) {
      const { broker, partitions, seen, topic } = read
      for (let partition = 0; partition < partitions; partition++) {
        let from: number | 'beginning' = partition === 0 ? read.from : 'beginning'
        for (let count = pageRecords; count === pageRecords; ) {
          const page = { partition, from, until: Number.MAX_SAFE_INTEGER, limit: pageRecords }
          count = 0
          for await (const record of broker.client.read(topic, {
            ...page,
            as: 'bytes',
            ...withGaps(read),
          })) {
            seen.records.push(record)
            from = record.offset + 1
            count++
          }
        }
      }
    },
  },
  {
    name: 'asOf',
    view: 'as of the position',
    reports: allGaps,
    read: read => readToEnd(read, { asOf: read.position, ...withGaps(read) }),
  },
  {
    name: 'asOf without onGap',
    view: 'as of the position',
    reports: { trimmed: 'error', compacted: 'error' },
    read: read => readToEnd(read, { asOf: read.position }),
  },
  {
    name: 'search by time',
    searchesByTime: true,
    reports: allGaps,
    read: read => readToEnd(read, { from: { timestamp: searchedTime }, ...withGaps(read) }),
  },
  {
    name: 'searchRecords, newest first',
    reports: { lost: 'gap' },
    async read({ broker, from, partitions, seen, topic }) {
      for (let partition = 0; partition < partitions; partition++) {
        const options = {
          partition,
          from: partition === 0 ? from : 0,
          order: 'newest',
          limit: 3,
        } as const
        const pages = []
        for await (const page of broker.client.admin().searchRecords(topic, options))
          pages.unshift(page)
        for (const { gaps, records } of pages) {
          seen.records.push(...records.toReversed())
          for (const gap of gaps)
            if (gap.type === 'lost') seen.gaps.push({ ...gap, type: gap.type })
        }
      }
    },
  },
  {
    name: 'group',
    follows: 'partitions',
    reports: allGaps,
    prepare: prepareGroup,
    read(read) {
      const { broker, seen, topic } = read
      const consumer = broker.client.consumer({
        groupId: topic,
        ...member(read),
        ...withGaps(read),
      })
      return runUntilStopped(
        read,
        consumer.run(record => seen.records.push(record)),
        consumer,
      )
    },
  },
  {
    name: 'queue',
    follows: 'partitions',
    reports: { lost: 'warning', trimmed: 'warning' },
    prepare: prepareQueue,
    read(read) {
      const queue = read.broker.client.queue(worker(read))
      return runUntilStopped(
        read,
        queue.run(record => read.seen.records.push(record)),
        queue,
      )
    },
  },
  {
    name: 'dead letters of a group',
    follows: 'partitions',
    reports: { lost: 'warning', trimmed: 'warning' },
    prepare: prepareGroup,
    read: read =>
      readDeadLetters(read, (deadLetter, fail) => {
        const options = { groupId: read.topic, ...member(read), onTrimmed: 'skip' } as const
        const consumer = read.broker.client.consumer(options)
        return runUntilStopped(read, consumer.run(fail, { deadLetter }), consumer)
      }),
  },
  {
    name: 'dead letters of a queue',
    follows: 'partitions',
    reports: { lost: 'warning', trimmed: 'warning' },
    prepare: prepareQueue,
    read: read =>
      readDeadLetters(read, (deadLetter, fail) => {
        // Each record fails on purpose, which would be a warning.
        const onError = (): void => {}
        const options = { ...worker(read), deadLetter, deliveryCountLimit: 1, onError }
        const queue = read.broker.client.queue(options)
        return runUntilStopped(read, queue.run(fail), queue)
      }),
  },
]
