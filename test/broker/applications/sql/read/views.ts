// Reads through a LogView without an engine.

import { onTestFinished } from 'vitest'
import type {
  Relation,
  ScanFilter,
} from '../../../../../broker/applications/sql/session/messages.ts'
import type { LogView } from '../../../../../broker/applications/sql/session/read/log-view.ts'
import type { Requester } from '../../../../../broker/applications/sql/session/read/requester.ts'
import { decodeBlocking } from '../../../../../broker/core/batches/decode-blocking.ts'
import { openConnection } from '../../../../../client/connection/open-connection.ts'

/** Its connection is closed after the test. */
export async function requesterOf(url: string, token?: string): Promise<Requester> {
  const connection = await openConnection(url, token === undefined ? {} : { token })
  onTestFinished(() => connection.close())
  return (op, fields, signal) => connection.call(op, fields, { signal })
}

export const textOf = (bytes: Uint8Array | null): string => Buffer.from(bytes ?? []).toString()

/** The values of a topic in the order of the scan, or the sorted `key=value` of a table. */
export async function scanned(
  view: LogView,
  name: string,
  filter: ScanFilter = {},
  isSample = false,
): Promise<string[]> {
  const [relation] = (await view.relations(`"${name}"`)) as [Relation]
  const progress = { recordsRead: 0, recordsTotal: 0 }
  const found: string[] = []
  for await (const { batches = [], rows = [] } of view.scan(relation, filter, {
    progress,
    isSample,
  })) {
    for (const { key, value } of rows) found.push(`${textOf(key)}=${textOf(value)}`)
    for (const { batch, from, offset, to } of batches)
      for (const { offsetDelta, value } of decodeBlocking(batch))
        if (offset + offsetDelta >= from && offset + offsetDelta < to) found.push(textOf(value))
  }
  return relation.isTable ? found.sort() : found
}
