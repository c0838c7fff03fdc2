// `logloom consume --decode`: has the broker decode records with its schema registry before they are printed.

import { type Client, type DecodedFields, LogloomError } from '../../../client/index.ts'
import { recordFields, schemaIdOf } from '../../../wire/schemas.ts'
import { warn } from '../base/failure.ts'
import { printableLine } from '../base/printable.ts'
import type { ConsumeOptions } from './consume-options.ts'
import type { FormattableRecord } from './record-format.ts'

/** Decodes records of one topic. */
export type Decode = (records: readonly FormattableRecord[]) => Promise<readonly DecodedFields[]>

const warningsMax = 20

/** Undefined without `--decode`. */
export function openDecoder(client: Client, o: ConsumeOptions): Decode | undefined {
  if (o.decode !== true) return undefined
  const admin = client.admin()
  const warned = new Set<string>()
  return async records => {
    const topic = records[0]?.topic
    if (topic === undefined) return []
    const results = await admin
      .decodeRecords(topic, records)
      .catch(error => timedOut(error, records))
    // JSON output has the reason in each record.
    if (o.format !== 'json')
      for (const [i, record] of records.entries()) warnOnce(warned, record, results[i] ?? {})
    return results
  }
}

/** A reader keeps running during a broker's outage, so a timeout only fails these records. */
function timedOut(error: unknown, records: readonly FormattableRecord[]): readonly DecodedFields[] {
  if (!(error instanceof LogloomError) || error.code !== 'TIMEOUT') throw error
  const failure = { error: error.message }
  return records.map(record => ({
    key: schemaIdOf(record, 'key') && failure,
    value: schemaIdOf(record, 'value') && failure,
  }))
}

function warnOnce(warned: Set<string>, record: FormattableRecord, decoded: DecodedFields): void {
  for (const field of recordFields) {
    const error = decoded[field]?.error
    if (error === undefined || warned.size === warningsMax || warned.has(field + error)) continue
    warned.add(field + error)
    const { topic, partition, offset } = record
    const rest = warned.size === warningsMax ? '; see --format json for further errors' : ''
    const text = `${topic}-${partition}: cannot decode the ${field} at offset ${offset}: ${error}`
    warn(printableLine(text + rest), 'table')
  }
}
