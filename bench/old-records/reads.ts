// Runs one read of old records with either client, and measures what it costs the brokers.

import { countDeviceReads } from '../../test/harness/process-usage.ts'
import { evictFromPageCache } from '../context.ts'
import {
  type ClientName,
  groupMembers,
  type OldRecordsParams,
  type ReadName,
  type ReadRound,
  reads,
  stepRecords,
  valueBytes,
} from './result.ts'
import { type Side, topics, trackNodes } from './sides.ts'

export interface Read {
  readonly read: ReadName
  readonly client: ClientName
}

/** In Kafka's format: a record with its key and framing, and the header of a batch. */
const recordBytes = valueBytes + 20
const batchHeaderBytes = 61

export async function measureRead(
  side: Side,
  read: Read,
  params: OldRecordsParams,
): Promise<ReadRound> {
  if (reads[read.read].isCold) evictFromPageCache(side.directory)
  const requestsBefore = countDeviceReads(side.directory)
  const [tracker, startedAt] = [trackNodes(side), performance.now()]
  const records = await replay(side, read, params)
  const seconds = (performance.now() - startedAt) / 1000
  const usage = tracker()
  const requests = countDeviceReads(side.directory) - requestsBefore
  const closingAt = performance.now()
  await side.java('close', {})
  return {
    recordsPerSecond: records / seconds,
    cpuUs: (usage('cpuMs') * 1000) / records,
    deviceBytes: usage('deviceReadBytes') / (records * storedBytesOf(read.read, params)),
    deviceRequests: Number.isNaN(requests) ? null : (1000 * requests) / records,
    closeMs: performance.now() - closingAt,
  }
}

/** Leaves the Java consumers open. @returns the number of records @throws if some are missing */
export async function replay(side: Side, read: Read, params: OldRecordsParams): Promise<number> {
  const records = await (read.client === 'java' ? replayWithJava : replayWithSdk)(
    side,
    read.read,
    params,
  )
  const expected = {
    all: params.records,
    group: params.records,
    partition: 1,
    topic: params.records / stepRecords,
  }[read.read]
  if (records < expected)
    throw new Error(`${side.name} delivered only ${records} records for ${reads[read.read].label}`)
  return records
}

async function replayWithJava(
  { java }: Side,
  read: ReadName,
  { partitions }: OldRecordsParams,
): Promise<number> {
  const all = Array.from({ length: partitions }, (_, i) => i)
  const ranges = Array.from({ length: groupMembers }, (_, member) =>
    all.filter(i => Math.floor((i * groupMembers) / partitions) === member),
  )
  const members = { all: [all], group: ranges, partition: [[partitions >>> 1]], topic: [[0]] }[read]
  return (await java('replay', { topic: topicOf(read), members })).records
}

function replayWithSdk(
  { name, sdk }: Side,
  read: ReadName,
  { partitions, records }: OldRecordsParams,
): Promise<number> {
  if (sdk === undefined) throw new Error(`the SDK cannot read from ${name}`)
  return sdk.call('replay', {
    topic: topicOf(read),
    ...(read === 'partition' && { partition: partitions >>> 1 }),
    ...(read === 'group' && { group: { members: groupMembers, records } }),
  })
}

const topicOf = (read: ReadName): string => (read === 'topic' ? topics.small : topics.large)

/** The expected bytes per record, if each request has one batch for each partition that its keys hit. */
function storedBytesOf(read: ReadName, { partitions }: OldRecordsParams): number {
  const batchesPerStep = partitions * (1 - (1 - 1 / partitions) ** stepRecords)
  return recordBytes + batchHeaderBytes * (read === 'topic' ? 1 : batchesPerStep / stepRecords)
}
