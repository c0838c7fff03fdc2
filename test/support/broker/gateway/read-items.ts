// Turns the results of all read protocols into one line for each offset, so that they can be compared.

import { BatchDecoder } from '../../../../client/reader/batch-decoder.ts'
import type { BatchRecord } from '../../../../wire/batches/batch.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import { readKafkaHeader } from '../../../../wire/kafka/kafka-batch.ts'

/** An item of protocol.md 6.2. */
export interface Item {
  readonly offset: number
  readonly gap?: string
  readonly next?: number
  readonly lsn?: number
  readonly timestamp?: number
  readonly batch?: Buffer
  readonly key?: Uint8Array | null
  readonly value?: Uint8Array | null
  readonly headers?: Readonly<Record<string, Uint8Array>>
}

export type Content = Omit<BatchRecord, 'offsetDelta'>

/** What a reader gets for an offset: a record, or the kind of its gap. */
export type Entry = readonly [offset: number, content: Content | string]

const hex = (bytes: Uint8Array | null): string =>
  bytes === null
    ? 'null'
    : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('hex')

export function contentOf({ headers, key, timestamp, value }: Content): string {
  const pairs = headers.map(([name, bytes]) => `${name}=${hex(bytes)}`)
  return `${timestamp} ${hex(key)} ${hex(value)} ${pairs.join()}`
}

export function linesOf(entries: readonly Entry[]): string[] {
  return entries.map(
    ([offset, got]) => `${offset} ${typeof got === 'string' ? got : contentOf(got)}`,
  )
}

/** An invalid batch is `lost` if the broker converts it, and `corrupt` if it is decoded. */
export function gapEntries(gap: string, offset: number, next: number): Entry[] {
  const kind = gap === 'lost' || gap === 'corrupt' ? 'invalid' : gap
  return Array.from({ length: next - offset }, (_, i) => [offset + i, kind])
}

export function spanOf(batch: Buffer): number {
  return batch[1] === 1 ? batch.readUInt32BE(20) : readKafkaHeader(batch).span
}

/** Decodes the items as the SDK does. */
export async function entriesOf(items: readonly Item[]): Promise<Entry[]> {
  const entries: Entry[] = []
  for (const { batch, gap, next = 0, offset, ...record } of items) {
    if (gap !== undefined) entries.push(...gapEntries(gap, offset, next))
    else if (batch === undefined)
      entries.push([
        offset,
        { ...record, headers: Object.entries(record.headers ?? {}) } as Content,
      ])
    else {
      const records = await decode(batch)
      if (records === undefined)
        entries.push(...gapEntries('corrupt', offset, offset + spanOf(batch)))
      for (const each of records ?? []) entries.push([offset + each.offsetDelta, each])
    }
  }
  return entries
}

async function decode(batch: Uint8Array): Promise<readonly BatchRecord[] | undefined> {
  try {
    return await new BatchDecoder().decode(batch)
  } catch (error) {
    if (error instanceof LogloomError && error.code === 'BATCH_CORRUPT') return undefined
    throw error
  }
}
