// The data of the SQL scenarios: small keyed JSON records, and the answer to the query that they time.

import { once } from 'node:events'
import { createWriteStream } from 'node:fs'
import { finished } from 'node:stream/promises'
import type { Client } from '../../client/index.ts'

export const partitions = 12
const countries = 50
const recordsPerWrite = 10_000
/** Half of the producer's buffer. */
const inflightBytesMax = 16 << 20

export const groupBy = (source: string): string =>
  `select country, sum(total) as total from ${source} group by country`

export type Totals = Readonly<Record<string, number>>

/** Writes the same records to a new topic and to an NDJSON file. @returns the totals by country */
export async function loadOrders(
  client: Client,
  topic: string,
  records: number,
  file: string,
): Promise<Totals> {
  await client.admin().createTopic({ topic, partitions })
  const producer = client.producer()
  const output = createWriteStream(file)
  const totals: Record<string, number> = {}
  for (let from = 0; from < records; from += recordsPerWrite) {
    let lines = ''
    for (let id = from; id < Math.min(records, from + recordsPerWrite); id++) {
      const hash = Math.imul(id + 1, 0x9e3779b1) >>> 0
      const [buyer, country, total] = [
        `user-${hash % 100_000}`,
        `c${hash % countries}`,
        hash % 9973,
      ]
      const value = JSON.stringify({
        id,
        buyer,
        country,
        total,
        status: 'paid',
        isGift: id % 7 === 0,
      })
      totals[country] = (totals[country] ?? 0) + total
      producer.enqueue(topic, { key: buyer, value })
      lines += `${value}\n`
    }
    if (producer.inflightBytes > inflightBytesMax) await producer.flush()
    if (!output.write(lines)) await once(output, 'drain')
  }
  await producer.close()
  await finished(output.end())
  return totals
}

/** @throws if the rows of {@link groupBy} are not the expected ones */
export function checkTotals(side: string, rows: readonly unknown[], expected: Totals): void {
  const found = rows as readonly { readonly country: string; readonly total: number | string }[]
  const isRight =
    new Set(found.map(({ country }) => country)).size === Object.keys(expected).length &&
    found.every(({ country, total }) => expected[country] === Number(total))
  if (!isRight)
    throw new Error(`${side} gave a wrong answer: ${JSON.stringify(rows).slice(0, 200)}`)
}
