// What a table must hold at each offset, according to the writes that were acknowledged. Each value is unique.
//
// Brokers write to tables too: tombstones for expired rows, and copies of rows whose records were trimmed. So the model
// compares values rather than revisions, and a row with a TTL or a lease may be absent.

import { InvariantError } from './log-model.ts'

export interface ModelWrite {
  readonly key: string
  readonly value: string | null
  readonly canExpire: boolean
}

/** The values of the keys with a prefix. */
export interface RangeRead {
  readonly prefix: string
  readonly values: ReadonlyMap<string, string>
}

export class TableModel {
  readonly topicId: number
  readonly name: string
  /** The offset after the newest acknowledged write. */
  ackedEnd = 0
  private readonly writes = new Map<number, ModelWrite>()
  private readonly reads: { what: string; end: number; read: RangeRead }[] = []

  constructor(topicId: number, name: string) {
    this.topicId = topicId
    this.name = name
  }

  acked(base: number, writes: readonly ModelWrite[]): void {
    writes.forEach((write, i) => {
      if (this.writes.has(base + i))
        throw new InvariantError(`${this.name}: offset ${base + i} was acked twice`)
      this.writes.set(base + i, write)
    })
    this.ackedEnd = Math.max(this.ackedEnd, base + writes.length)
  }

  /** Notes that `read` must be the state before the offset `end`. */
  expect(what: string, end: number, read: RangeRead): void {
    this.reads.push({ what, end, read })
  }

  /** Every write must have its outcome by now. @throws InvariantError */
  check(): void {
    const writes = [...this.writes].sort(([a], [b]) => a - b)
    const rows = new Map<string, ModelWrite>()
    let next = 0
    for (const { what, end, read } of this.reads.toSorted((a, b) => a.end - b.end)) {
      for (let entry = writes[next]; entry !== undefined && entry[0] < end; entry = writes[++next])
        rows.set(entry[1].key, entry[1])
      for (const key of new Set([...rows.keys(), ...read.values.keys()])) {
        const { value = null, canExpire = false } = rows.get(key) ?? {}
        const actual = read.values.get(key) ?? null
        if (!key.startsWith(read.prefix) || actual === value || (actual === null && canExpire))
          continue
        throw new InvariantError(
          `${this.name}: ${what} at ${end} saw ${key}=${actual}, but it was ${value}`,
        )
      }
    }
  }
}
