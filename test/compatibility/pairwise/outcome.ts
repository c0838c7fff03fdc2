// What a reader has seen, or what the model expects it to see, in a form that compares well and prints briefly.

import { createHash } from 'node:crypto'
import type { ReadGap } from '../../../client/index.ts'
import type { TestRecord } from './records.ts'

export interface SeenRecord extends TestRecord {
  readonly partition: number
  readonly offset: number
}

export interface Gap extends Pick<ReadGap, 'partition' | 'offset' | 'next'> {
  readonly type: ReadGap['type']
}

export class Outcome {
  readonly records: SeenRecord[] = []
  readonly gaps: Gap[] = []
  readonly warnings: string[] = []
  /** The code of the error that ended the read. */
  error: string | undefined

  /** Keeps the order within each partition. Gaps become single offsets, since readers may split them differently. */
  printed() {
    const byPartition = <T extends { readonly partition: number }>(items: readonly T[]): T[] =>
      items.toSorted((a, b) => a.partition - b.partition)
    return {
      records: byPartition(this.records).map(printRecord),
      gaps: byPartition(this.gaps).flatMap(printGap),
      warnings: this.warnings,
      error: this.error,
    }
  }
}

function printRecord({ headers, key, offset, partition, timestamp, value }: SeenRecord): string {
  const named = headers.map(([name, held]) => ` ${name}:${printBytes(held)}`).join('')
  return `${partition}@${offset} t=${timestamp} ${printBytes(key)}=${printBytes(value)}${named}`
}

function printGap({ next, offset, partition, type }: Gap): string[] {
  if (next - offset > 1000) return [`${partition}@${offset}..${next} ${type}`]
  return Array.from({ length: next - offset }, (_, i) => `${partition}@${offset + i} ${type}`)
}

function printBytes(bytes: Uint8Array | null): string {
  if (bytes === null) return 'null'
  if (bytes.length <= 64) return JSON.stringify(Buffer.from(bytes).toString('latin1'))
  return `<${bytes.length} bytes, ${createHash('sha1').update(bytes).digest('hex')}>`
}
