// `logloom consume -g`: prints records as a member of a consumer group.
//
// Guarantees: only records that were written to stdout are committed. Delivery is at least once: if the process is
// killed, another member may print some records again. Like any SDK consumer, it stops at lost or expired records.

import type { Consumer, ConsumerOptions } from '../../../client/index.ts'
import { handleLostGap } from '../../../client/reader/lost-records.ts'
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

const commitIntervalMs = 1000

/** @throws UNKNOWN_TOPIC, MEMBER_FENCED, BrokenPipe, … */
export async function consumeAsMember(
  named: readonly string[],
  groupId: string,
  o: ConsumeOptions,
  write: RecordWriter,
): Promise<void> {
  const { offset, partition, count = Number.POSITIVE_INFINITY } = o
  if (partition !== undefined)
    throw new UsageError('-p cannot be used with -g: the group assigns the partitions')
  if (offset !== 'beginning' && offset !== 'end')
    throw new UsageError(
      'with -g, -o must be beginning or end and applies to a new group only; see `logloom group reset`',
    )
  await withBroker(o.url, async client => {
    const decode = openDecoder(client, o)
    const endOf = await currentEnds(
      client,
      o.exit === true ? await resolveTopics(client, named, o.pattern) : [],
    )
    const options: ConsumerOptions & { as: 'bytes' } = {
      groupId,
      ...(named.length === 0 ? {} : { topics: named }),
      ...(o.pattern === undefined ? {} : { pattern: o.pattern }),
      as: 'bytes',
      autoOffsetReset: offset === 'end' ? 'latest' : 'earliest',
      autoCommitIntervalMs: commitIntervalMs,
      onTrimmed: 'error',
      onGap: gap => {
        // A loss with a cause has been accepted by an operator. The SDK's warning would name its own options.
        if (gap.type === 'lost' && gap.cause === undefined) handleLostGap(gap, 'error')
        reportGap(gap, o)
      },
    }
    const consumer = client.consumer(options)
    const release = onStopSignal(() => void consumer.close())
    const sink = new ByteSink()
    let isPrinting = false
    try {
      // Do not stop in the middle of a write: its records must be committed, however slow stdout is.
      if (o.exit === true) stopWhen(consumer, () => !isPrinting && isAtEnds(consumer, endOf))
      let remaining = count
      for await (const { records, topic, partition: from } of consumer.batches()) {
        const printed = records.slice(0, remaining)
        isPrinting = true
        const decoded = decode && (await decode(printed))
        for (const [i, record] of printed.entries()) write(record, sink, decoded?.[i])
        await writeBytes(1, sink.view())
        isPrinting = false
        sink.clear()
        remaining -= printed.length
        if (remaining > 0) continue
        // Only part of the batch was printed, so commit exactly that part.
        const last = (printed.at(-1)?.offset ?? 0) + 1
        await consumer.commit([{ topic, partition: from, offset: last }])
        break
      }
    } finally {
      release()
      await consumer.close()
    }
  })
}

/** Closes a consumer that has joined its group as soon as `isDone` returns true. */
function stopWhen(consumer: Consumer<Uint8Array, Uint8Array>, isDone: () => boolean): void {
  void consumer.join().then(
    () => {
      const poll = (): void => {
        if (isDone()) void consumer.close()
        else setTimeout(poll, 50).unref()
      }
      poll()
    },
    () => {},
  )
}

function isAtEnds(
  consumer: Consumer<Uint8Array, Uint8Array>,
  endOf: (topic: string, partition: number) => number | undefined,
): boolean {
  return consumer.assignment.every(({ topic, partition }) => {
    const position = consumer.position(topic, partition)
    // Ignore topics and partitions that were added later.
    return position !== undefined && position >= (endOf(topic, partition) ?? 0)
  })
}
