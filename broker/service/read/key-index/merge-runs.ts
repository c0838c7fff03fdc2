// Merges adjacent runs of similar sizes, so that a partition has a logarithmic number of them.

import { yieldIfNeeded } from '../../../../wire/async/time-slice.ts'
import {
  copyPosting,
  postingWords,
  type Run,
  type RunSummary,
  runOffsetsMax,
  unreadableHash,
} from './run.ts'
import { chunkWords } from './stored-run.ts'

const inputsMin = 4
const inputsMax = 16
/** Bounds the time and the extra disk space of a merge, to 80 MiB. */
const postingsMax = 4 << 20

/** The next runs to merge, if there are any. The result at least triples each of them, which bounds the rewrites. */
export function chooseMerge<R extends Run>(runs: readonly R[]): readonly R[] | undefined {
  for (const [
    first,
    {
      summary: { base },
    },
  ] of runs.entries()) {
    let [total, largest, count] = [0, 0, 0]
    for (const [i, { summary }] of runs.slice(first, first + inputsMax).entries()) {
      total += summary.postings
      largest = Math.max(largest, summary.postings)
      if (total > postingsMax || summary.to - base > runOffsetsMax) break
      if (total >= 3 * largest) count = i + 1
    }
    if (count >= inputsMin) return runs.slice(first, first + count)
  }
  return undefined
}

interface Input {
  readonly chunks: AsyncIterator<Uint32Array, void>
  /** Its base minus that of the result. */
  readonly shift: number
  words: Uint32Array
  at: number
}

export class RunMerge {
  /** Complete once all chunks have been taken. */
  readonly summary: { -readonly [K in keyof RunSummary]: number }
  private readonly output = new Uint32Array(chunkWords)
  private length = 0
  private inputs: readonly Input[]
  private readonly offsetMin: number

  /** The runs MUST be adjacent, in offset order. Postings below `keepFrom` are dropped. */
  constructor(runs: readonly Run[], keepFrom: number) {
    const { from, base, partitions } = (runs[0] as Run).summary
    const { to } = (runs.at(-1) as Run).summary
    const isUniform = runs.every(({ summary }) => summary.partitions === partitions)
    const counts = { postings: 0, records: 0, unreadable: 0 }
    this.summary = { from, to, base, partitions: isUniform ? partitions : 0, ...counts }
    this.offsetMin = keepFrom - base
    const words = new Uint32Array(0)
    this.inputs = runs.map(run => ({
      chunks: run.sorted(),
      shift: run.summary.base - base,
      words,
      at: 0,
    }))
  }

  /** Each chunk is valid until the next one is requested. */
  async *chunks(signal: AbortSignal): AsyncGenerator<Uint32Array> {
    while (await this.refill()) {
      await yieldIfNeeded()
      signal.throwIfAborted()
      this.fillOutput()
      if (this.length < chunkWords) continue
      yield this.output
      this.length = 0
    }
    if (this.length > 0) yield this.output.subarray(0, this.length)
  }

  /** @returns false if all inputs have ended */
  private async refill(): Promise<boolean> {
    for (const input of this.inputs) {
      if (input.at < input.words.length) continue
      const next = await input.chunks.next()
      if (next.done) this.inputs = this.inputs.filter(each => each !== input)
      else Object.assign(input, { words: next.value, at: 0 })
    }
    return this.inputs.length > 0
  }

  /** Stops when an input needs its next chunk. Among equal hashes, the earlier input has the lower offsets. */
  private fillOutput(): void {
    const { inputs, output, summary } = this
    while (this.length < chunkWords) {
      let input = inputs[0] as Input
      for (const other of inputs)
        if ((other.words[other.at] as number) < (input.words[input.at] as number)) input = other
      const { words, at } = input
      const offset = (words[at + 1] as number) + input.shift
      if (offset >= this.offsetMin) {
        copyPosting(words, at, output, this.length)
        output[this.length + 1] = offset
        this.length += postingWords
        summary.postings++
        summary.records += words[at + 2] === 0 ? (words[at + 3] as number) : 1
        if (words[at] === unreadableHash) summary.unreadable++
      }
      input.at += postingWords
      if (input.at === words.length) return
    }
  }
}
