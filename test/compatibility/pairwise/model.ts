// The model of one topic: a list of entries per partition, the effect of each step, and what a reader receives. It
// knows nothing of batches, the log or protocols.

import { isUtf8 } from 'node:buffer'
import { type Gap, Outcome, type SeenRecord } from './outcome.ts'
import { searchedTime, type TestRecord } from './records.ts'
import type { TopicKind } from './topics.ts'

export type TransactionState = 'committed' | 'aborted' | 'open'

/** A reader's documented behavior. */
export interface Contract {
  /** Default: the committed records up to the oldest open transaction. `committed` also has those after it. */
  readonly view?: 'committed' | 'uncommitted' | 'as of the position' | 'rows'
  /** It starts at `searchedTime` instead of {@link Model.resumeAt}. */
  readonly searchesByTime?: true
  /** How it reports each type of gap. It skips the other types silently. */
  readonly reports: Partial<Record<Gap['type'], 'gap' | 'warning' | 'error'>>
  /** Only Kafka's format has null headers, which other readers get as empty ones, and negative timestamps. */
  readonly isKafka?: true
  /** A key or value that is not UTF-8 is null, with a warning. A repeated header has its last value. */
  readonly isText?: true
}

interface Entry {
  readonly offset: number
  readonly next: number
  /** Undefined for a lost range. */
  readonly record?: TestRecord
  state: TransactionState
  isRemoved?: true
}

/** How far offsets jump after a power failure. */
const lostOffsets = 2 ** 32

/** A row has no timestamp or headers. */
export const noMetadata = { timestamp: 0, headers: [] } as const

export class Model {
  readonly topic: string
  readonly kind: TopicKind
  /** Where readers start in partition 0: they have consumed the first record before the step. */
  resumeAt = 1
  private partitions: Entry[][] = [[]]
  /** The first offset of partition 0 that is not trimmed, and the end of its compacted part. */
  private start = 0
  private compactedTo = 0
  /** Copies of the entries at the marked log position; undefined if the topic did not exist there. */
  private marked: Entry[][] | undefined

  constructor(topic: string, kind: TopicKind) {
    this.topic = topic
    this.kind = kind
  }

  get partitionCount(): number {
    return this.partitions.length
  }

  append(
    partition: number,
    records: readonly TestRecord[],
    state: TransactionState = 'committed',
  ): void {
    const entries = this.partitions[partition] as Entry[]
    for (const record of records) {
      const offset = entries.at(-1)?.next ?? 0
      entries.push({ offset, next: offset + 1, record, state })
    }
  }

  markPosition(): void {
    this.marked = this.partitions.map(entries => entries.map(entry => ({ ...entry })))
  }

  abortOpen(): void {
    for (const entry of this.partitions.flat()) if (entry.state === 'open') entry.state = 'aborted'
  }

  /** Compacts up to the oldest open transaction, or else the last record. @returns that offset */
  compact(removesTombstones: boolean): number {
    const entries = this.partitions[0] as Entry[]
    this.compactedTo = entries.find(({ state }) => state === 'open')?.offset ?? entries.length - 1
    const keys = new Set<string>()
    for (const entry of entries.slice(0, this.compactedTo).reverse()) {
      const key = Buffer.from(entry.record?.key ?? []).toString('hex')
      const isObsolete = keys.has(key) || (removesTombstones && entry.record?.value === null)
      if (entry.state === 'aborted' || isObsolete) entry.isRemoved = true
      if (entry.state === 'committed') keys.add(key)
    }
    return this.compactedTo
  }

  trim(start: number): void {
    this.start = start
  }

  /** A snapshot has committed records only. */
  restore(): void {
    this.abortOpen()
    for (const entry of this.partitions.flat())
      if (entry.state === 'aborted') entry.isRemoved = true
  }

  /** @returns the new number of partitions */
  addPartition(): number {
    return this.partitions.push([])
  }

  recreate(): void {
    this.partitions = [[]]
    this.resumeAt = 0
    this.marked = undefined
  }

  cutPower(): void {
    this.abortOpen()
    for (const entries of this.partitions) {
      const offset = entries.at(-1)?.next ?? 0
      entries.push({ offset, next: offset + lostOffsets, state: 'committed' })
    }
  }

  /** The expected outcome of a read to the end. */
  expected(contract: Contract): Outcome {
    if (contract.view === 'rows') return this.rows(contract)
    const outcome = new Outcome()
    const isPast = contract.view === 'as of the position'
    const view = isPast ? this.marked : this.partitions
    if (view === undefined) outcome.error = 'UNKNOWN_TOPIC'
    for (const [partition, entries] of view?.entries() ?? [])
      for (const entry of this.range(contract, partition, entries)) {
        const { next, offset, record } = entry
        const type = this.gapAt(contract, partition, entry)
        if (type === undefined && record !== undefined)
          deliver(outcome, contract, { ...asReadBy(contract, record), partition, offset })
        const report = type && contract.reports[type]
        if (type !== undefined && report === 'gap')
          outcome.gaps.push({ partition, type, offset, next })
        if (report === 'warning' && type !== 'trimmed')
          outcome.warnings.push(`${this.topic}-${partition} [${offset}, ${next}) was ${type}`)
        // Only a queue warns about a trim, once for the whole range.
        if (report === 'warning' && type === 'trimmed' && offset === this.resumeAt)
          outcome.warnings.push(`${this.topic}[0] [${offset}, ${this.start}) unfinished`)
        // Compaction keeps the last value of each key, unless it has passed the position.
        if (report === 'error' && (type !== 'compacted' || this.compactedTo > entries.length)) {
          outcome.error = 'OFFSET_TRIMMED'
          return outcome
        }
      }
    return outcome
  }

  /** The newest record of each key that is not deleted, in key order. No step but a re-creation changes them. */
  private rows(contract: Contract): Outcome {
    const newest = new Map<string, Entry>()
    for (const entry of this.partitions.flat())
      if (entry.record?.key) newest.set(Buffer.from(entry.record.key).toString('hex'), entry)
    const outcome = new Outcome()
    for (const [, { offset, record }] of [...newest].sort(([a], [b]) => (a < b ? -1 : 1)))
      if (record?.value)
        deliver(outcome, contract, { ...record, ...noMetadata, partition: 0, offset })
    return outcome
  }

  /** The entries from the reader's start to its end. */
  private range(contract: Contract, partition: number, entries: readonly Entry[]): Entry[] {
    const start = partition === 0 ? this.start : 0
    const open =
      contract.view === undefined ? entries.find(({ state }) => state === 'open') : undefined
    const end = Math.max(start, open?.offset ?? Number.POSITIVE_INFINITY)
    const isMatch = (entry: Entry): boolean =>
      this.gapAt(contract, partition, entry) === undefined &&
      (entry.record?.timestamp ?? 0) >= searchedTime
    const resumeAt = partition === 0 ? this.resumeAt : 0
    const from = contract.searchesByTime ? (entries.find(isMatch)?.offset ?? end) : resumeAt
    return entries.filter(({ offset }) => offset >= from && offset < end)
  }

  /** Why the reader gets no record for the entry; undefined if it does. */
  private gapAt({ view }: Contract, partition: number, entry: Entry): Gap['type'] | undefined {
    if (partition === 0 && entry.offset < this.start) return 'trimmed'
    if (entry.record === undefined) return 'lost'
    const isRemoved = this.partitions[partition]?.find(
      ({ offset }) => offset === entry.offset,
    )?.isRemoved
    if (isRemoved)
      return partition === 0 && entry.offset < this.compactedTo ? 'compacted' : 'aborted'
    if (entry.state !== 'committed' && view !== 'uncommitted') return 'aborted'
    return undefined
  }
}

function deliver({ records, warnings }: Outcome, { isText }: Contract, record: SeenRecord): void {
  if (!isText) return void records.push(record)
  const textOf = (bytes: Uint8Array | null) => (bytes !== null && isUtf8(bytes) ? bytes : null)
  const [key, value] = [textOf(record.key), textOf(record.value)]
  if (key !== record.key || value !== record.value) warnings.push('is not UTF-8')
  records.push({ ...record, key, value, headers: [...new Map(record.headers)] })
}

function asReadBy({ isKafka }: Contract, record: TestRecord): TestRecord {
  if (isKafka) return record
  const headers = record.headers.map(([name, value]) => [name, value ?? new Uint8Array()] as const)
  return { ...record, headers }
}
