// Reads a partition of Logloom as a Kafka consumer does. The SDK has no null header values and no missing timestamps.

import { gunzipSync } from 'node:zlib'
import { checked } from '../../../../loglets/kafka/errors.ts'
import type { Connection } from '../../../../loglets/kafka/port.ts'
import { at, attribute, kafkaHeaderBytes } from '../../../../wire/kafka/kafka-batch.ts'
import { VarintReader } from '../../../../wire/kafka/kafka-records.ts'
import { fetch } from '../../../../wire/kafka/messages/records.ts'
import type { ModelRecord } from './model-batch.ts'

/** It has topic names. */
const fetch12 = { ...fetch, versions: [12, 12] } as const
const maxBytes = 1 << 20

export async function readRecords(
  connection: Connection,
  name: string,
  index: number,
  [start, end]: readonly [number, number],
): Promise<readonly ModelRecord[]> {
  const records: ModelRecord[] = []
  for (let next = start; next < end; ) {
    const fetchOffset = next
    const topics = [{ name, partitions: [{ index, fetchOffset, maxBytes }] }]
    const request = { maxWaitMs: 0, minBytes: 0, maxBytes, isolationLevel: 1, topics }
    const response = await connection.send(fetch12, request)
    let rest = Buffer.from(checked(name, response.topics[0]?.partitions[0]).records)
    while (rest.length > 0) {
      const batch = rest.subarray(0, at.leaderEpoch + rest.readInt32BE(at.length))
      records.push(...decode(batch).filter(({ offset }) => offset >= fetchOffset))
      next = Number(batch.readBigInt64BE(at.baseOffset)) + batch.readInt32BE(at.lastOffsetDelta) + 1
      rest = rest.subarray(batch.length)
    }
    if (next <= fetchOffset) throw new Error(`a consumer of ${name}[${index}] stops at ${next}`)
  }
  return records
}

function decode(batch: Buffer): readonly ModelRecord[] {
  const flags = batch.readInt16BE(at.attributes)
  if (flags & attribute.control) return []
  const int64 = (position: number): number => Number(batch.readBigInt64BE(position))
  const stored = batch.subarray(kafkaHeaderBytes)
  const body = flags & attribute.codec ? gunzipSync(stored) : stored
  const input = new VarintReader(body, reason => {
    throw new Error(reason)
  })
  const text = (): string | null => {
    const length = input.varint()
    return length < 0 ? null : body.toString('utf8', input.at, (input.at += length))
  }
  return Array.from({ length: batch.readInt32BE(at.count) }, () => {
    // The length and the attributes.
    input.varint()
    input.at++
    const createTime = int64(at.baseTimestamp) + input.varint()
    return {
      timestamp: flags & attribute.logAppendTime ? int64(at.maxTimestamp) : createTime,
      offset: int64(at.baseOffset) + input.varint(),
      key: text(),
      value: text(),
      headers: Array.from({ length: input.varint() }, () => [text() ?? '', text()] as const),
    }
  })
}
