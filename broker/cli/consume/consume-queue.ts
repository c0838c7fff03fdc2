// `logloom consume -q`: prints records as a member of a share group.
//
// Guarantees: only records that were written to stdout are acknowledged. Delivery is at least once: if the process is
// killed, some records may be printed again.

import { setTimeout as sleep } from 'node:timers/promises'
import type { Client, QueueRecord, SharePartitionDescription } from '../../../client/index.ts'
import { hasCode } from '../../../wire/errors.ts'
import { withBroker } from '../base/broker-client.ts'
import { UsageError } from '../base/exit-codes.ts'
import { writeBytes } from '../base/output.ts'
import { onStopSignal } from '../base/stop-signal.ts'
import { resolveTopics } from '../base/topic-names.ts'
import { ByteSink } from './byte-sink.ts'
import { openDecoder } from './consume-decode.ts'
import type { ConsumeOptions } from './consume-options.ts'
import { currentEnds } from './consume-until.ts'
import { reportGap } from './read-warnings.ts'
import type { RecordWriter } from './record-format.ts'

const pollIntervalMs = 50

/** @throws UNKNOWN_TOPIC, INCONSISTENT_GROUP_PROTOCOL, BrokenPipe, … */
export async function consumeQueue(
  named: readonly string[],
  group: string,
  o: ConsumeOptions,
  write: RecordWriter,
): Promise<void> {
  const { offset, partition, count = Number.POSITIVE_INFINITY } = o
  if (partition !== undefined)
    throw new UsageError('-p cannot be used with -q: a share group reads all partitions')
  if (o.group !== undefined) throw new UsageError('-g cannot be used with -q')
  if (offset !== 'beginning' && offset !== 'end')
    throw new UsageError(
      'with -q, -o must be beginning or end and applies to a new group only; see `logloom group reset`',
    )
  await withBroker(o.url, async client => {
    // Fail on a missing topic instead of waiting for it.
    const topics = await resolveTopics(client, named, o.pattern)
    for (const topic of topics) await client.admin().describeTopic(topic)
    const decode = openDecoder(client, o)
    const endOf = await currentEnds(client, o.exit === true ? topics : [])
    // Lag includes records after an open transaction, which cannot be delivered yet.
    const isDone = (state: SharePartitionDescription): boolean =>
      state.lag === 0 || state.startOffset >= (endOf(state.topic, state.partition) ?? 0)
    const queue = client.queue({
      group,
      topics,
      as: 'bytes',
      onGap: gap => reportGap(gap, o),
      autoOffsetReset: offset === 'end' ? 'latest' : 'earliest',
    })
    const release = onStopSignal(() => void queue.close())
    const sink = new ByteSink()
    let remaining = count
    const acks: Promise<void>[] = []
    const print = async (record: QueueRecord<Uint8Array, Uint8Array>): Promise<void> => {
      write(record, sink, decode && (await decode([record]))[0])
      await writeBytes(1, sink.view())
      sink.clear()
      acks.push(record.ack())
      remaining--
    }
    const closeWhenDone = async (): Promise<void> => {
      for (;;) {
        await sleep(pollIntervalMs)
        const partitions = await partitionsOf(client, group)
        if (partitions.length > 0 && partitions.every(isDone)) return queue.close()
      }
    }
    try {
      if (remaining <= 0) return
      if (o.exit === true) closeWhenDone().catch(() => queue.close())
      for await (const record of queue) {
        await print(record)
        if (remaining <= 0) break
      }
      await Promise.all(acks)
    } finally {
      release()
      await queue.close()
    }
  })
}

/** Empty if the group does not exist yet; the first fetch creates it. */
async function partitionsOf(
  client: Client,
  group: string,
): Promise<readonly SharePartitionDescription[]> {
  try {
    return (await client.admin().describeShareGroup(group)).partitions
  } catch (error) {
    if (hasCode(error, ['UNKNOWN_GROUP'])) return []
    throw error
  }
}
