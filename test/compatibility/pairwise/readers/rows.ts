// Readers of a table's rows. They report each row as a record whose offset is its revision.

import type { Row, Table } from '../../../../client/index.ts'
import { fromJson, type JsonRecord } from '../clients.ts'
import { noMetadata } from '../model.ts'
import type { Read, Reader } from './reader.ts'

type Bytes = Uint8Array

function sdk(
  name: string,
  rowsOf: (table: Table<Bytes, Bytes>) => AsyncIterable<Row<Bytes, Bytes>>,
): Reader {
  return {
    name,
    view: 'rows',
    reports: {},
    async read({ broker, seen, topic }) {
      const table = broker.client.table(topic, { as: 'bytes', keyAs: 'bytes' })
      for await (const { key, revision, value } of rowsOf(table))
        seen.records.push({ ...noMetadata, partition: 0, offset: revision, key, value })
    },
  }
}

async function readPage({ broker, seen, topic }: Read): Promise<void> {
  const response = await fetch(`http://${broker.address}/tables/${topic}/rows`)
  const { rows } = (await response.json()) as { rows: (JsonRecord & { revision: number })[] }
  for (const { key, revision, value } of rows)
    seen.records.push(
      fromJson({ partition: 0, offset: revision, timestamp: 0, key, value, headers: {} }),
    )
}

export const rowReaders: readonly Reader[] = [
  sdk('table.list', table => table.list()),
  sdk('table.watch', async function* (table) {
    for await (const { rows } of table.watch()) {
      yield* rows.values()
      break
    }
  }),
  { name: 'HTTP GET of rows', view: 'rows', reports: {}, read: readPage },
]
