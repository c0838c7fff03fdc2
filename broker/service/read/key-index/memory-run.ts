// The newest postings of a partition, in offset order, until they are stored.

import type { RecordLocation } from '../../../core/engine/read/record-reads.ts'
import {
  collectPostings,
  copyPosting,
  keylessHash,
  type Lookup,
  partitionForHash,
  postingWords,
  type Run,
  type RunSummary,
  unreadableHash,
} from './run.ts'

/** A hash and a posting's number fit in one double together. */
const postingsMax = 2 ** 21

export class MemoryRun implements Run {
  readonly summary: { -readonly [K in keyof RunSummary]: number }
  readonly createdAt: number
  /** What would have to be read again if the run were lost. */
  batchBytes = 0
  /** A sealed run gets no more postings. */
  isSealed = false
  private readonly partition: number
  private words = new Uint32Array(0)

  constructor(
    start: Pick<RunSummary, 'from' | 'base' | 'partitions'>,
    partition: number,
    createdAt: number,
  ) {
    this.summary = { ...start, to: start.from, postings: 0, records: 0, unreadable: 0 }
    this.partition = partition
    this.createdAt = createdAt
  }

  /** Adds the postings of a batch. Their offsets are relative to `base`. */
  add(base: number, postings: readonly number[]): void {
    const { summary } = this
    const start = summary.postings * postingWords
    const end = start + postings.length
    if (end > this.words.length) {
      const grown = new Uint32Array(Math.max(end, 2 * this.words.length))
      grown.set(this.words)
      this.words = grown
    }
    const { words } = this
    for (let i = 0; i < postings.length; i++) words[start + i] = postings[i] as number
    for (let at = start; at < end; at += postingWords) {
      const hash = words[at] as number
      words[at + 1] = (words[at + 1] as number) + base - summary.base
      summary.records += words[at + 2] === 0 ? (words[at + 3] as number) : 1
      if (hash === unreadableHash) summary.unreadable++
      else if (hash !== keylessHash && summary.partitions > 0) {
        if (partitionForHash(hash, summary.partitions) !== this.partition) summary.partitions = 0
      }
    }
    summary.postings = end / postingWords
  }

  find(lookup: Lookup): RecordLocation[] {
    const { base, postings } = this.summary
    const found: RecordLocation[] = []
    collectPostings(this.words.subarray(0, postings * postingWords), base, lookup, found)
    return found
  }

  async *sorted(): AsyncGenerator<Uint32Array, void> {
    const { words } = this
    const order = new Float64Array(this.summary.postings)
    for (let i = 0; i < order.length; i++)
      order[i] = (words[i * postingWords] as number) * postingsMax + i
    order.sort()
    const sorted = new Uint32Array(order.length * postingWords)
    for (let i = 0; i < order.length; i++)
      copyPosting(
        words,
        ((order[i] as number) & (postingsMax - 1)) * postingWords,
        sorted,
        i * postingWords,
      )
    if (sorted.length > 0) yield sorted
  }
}
