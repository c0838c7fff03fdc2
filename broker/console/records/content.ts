// The text of a record's fields and times, for the page and for exports.

import type { Client, FoundRecord, SearchGap } from '../../../client/index.ts'
import type { Decoded } from '../../../wire/schemas.ts'
import { counted, time, utf8Of } from '../format.ts'

/** The field as decoded JSON or as text; undefined if it is binary. */
export function textOf(
  bytes: Uint8Array,
  decoded?: Decoded,
  isTruncated = false,
): string | undefined {
  if (decoded !== undefined) return decoded.json
  // Tabs, line breaks and terminal escapes occur in text, but the bytes below them do not.
  return bytes.some(byte => byte < 9) ? undefined : utf8Of(bytes, isTruncated)
}

/** A producer may set a timestamp that no date can hold. */
export const timeOf = (ms: number): string =>
  Math.abs(ms) < Date.UTC(10_000) ? time(ms) : `${ms} ms`

export function describeGap({ next, offset, partition, reason, records, type }: SearchGap): string {
  const offsets = next - offset === 1 ? `offset ${offset}` : `offsets ${offset} to ${next - 1}`
  const problem = {
    trimmed: 'deleted before they were read',
    lost: 'lost',
    corrupt: 'corrupt',
    unsupported: 'unreadable',
    undecodable: `${counted(records ?? 0, 'record')} searched only as bytes, because decoding failed`,
  }[type]
  return `Partition ${partition}, ${offsets}: ${problem}${reason ? ` (${reason})` : ''}`
}

/** Reads the stored bytes of a truncated record, without their decoded forms. */
export async function wholeRecord(
  client: Client,
  topic: string,
  { bytes, offset, partition, timestamp }: FoundRecord,
  signal: AbortSignal,
): Promise<FoundRecord> {
  const options = {
    partition,
    from: offset,
    until: 'end',
    as: 'bytes',
    maxBytes: 1,
    signal,
  } as const
  for await (const record of client.read(topic, options)) {
    if (record.offset !== offset) break
    const { headers, key, value } = record
    return { partition, offset, timestamp, key, value, headers, bytes }
  }
  throw new Error(`compaction has removed offset ${offset} of partition ${partition}`)
}

/** Like {@link wholeRecord}, but also decodes the fields that have a schema. */
export async function wholeDecodedRecord(
  ...[client, topic, record, signal]: Parameters<typeof wholeRecord>
): Promise<FoundRecord> {
  const whole = await wholeRecord(client, topic, record, signal)
  if (record.decodedKey === undefined && record.decodedValue === undefined) return whole
  const [decoded] = await client.admin().decodeRecords(topic, [whole], { signal })
  return { ...whole, decodedKey: decoded?.key, decodedValue: decoded?.value }
}
