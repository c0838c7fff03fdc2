// The results of the verifiable topic scenario, and their section of the report.

import { blocks, bytesText, count, number, spread, table, timesSpread } from '../report/text.ts'
import type { Section } from '../scenario.ts'
import { medianOf, quantileOf, ratioOf, spreadOf } from '../stats.ts'

export interface Params {
  readonly rounds: number
  /** The number of records in one burst. */
  readonly records: number
  /** The duration of one paced or saturating load. */
  readonly seconds: number
}

export interface Result {
  readonly hashRates: readonly number[]
  readonly delaysMs: readonly number[]
  /** Records per second of another topic, by round: beside an idle plain and verifiable topic, then busy ones. */
  readonly others: readonly (readonly number[])[]
}

export const valueBytes = 100
export const pacedRate = 10_000

export function section({ hashRates, delaysMs, others }: Result, { records }: Params): Section {
  const rows = ['idle', `${count(pacedRate)} records/s`].map((load, i) => {
    const [plain = [], verifiable = []] = others.slice(2 * i)
    return [
      load,
      spread(spreadOf(plain)),
      spread(spreadOf(verifiable)),
      timesSpread(ratioOf(verifiable, plain)),
    ]
  })
  return {
    body: blocks(
      `One partition gets keyed records of ${bytesText(valueBytes)}. Bursts of ${count(records)} records are written,
      hashed and signed at ${spread(spreadOf(hashRates))} records/s, including the wait for the task's next run. At
      ${count(pacedRate)} records/s, a checkpoint covers a record ${number(medianOf(delaysMs))} ms after its
      acknowledgment at the median, and ${number(quantileOf(delaysMs, 0.99))} ms at p99.`,
      `The table shows the records/s of a second topic, which a producer saturates with batches of 1,000 B. Two brokers
      differ only in whether the first topic is verifiable.`,
      table(['load of the first topic', 'plain', 'verifiable', 'ratio'], rows),
    ),
  }
}
