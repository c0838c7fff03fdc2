// Parses the input of `logloom produce --input json`: one object per line, as `consume --format json` or
// `table rows --json` prints it.
//
// Guarantees: a consumed record is reproduced with the same bytes, headers, timestamp and partition. A value other than
// a string, encoded bytes or null is stored verbatim, with its digits and whitespace.

import { isUtf8 } from 'node:buffer'
import { runUnsliced } from '../../../wire/async/time-slice.ts'
import { expiresHeader } from '../../../wire/tables.ts'
import { notUtf8, skipBlanks } from '../../../wire/text/text-input.ts'
import { JsonRecordScan } from '../../core/batches/json-record.ts'
import { type LineParser, type LineRecord, notAnObject } from './line-parser.ts'

/** With `keepPartition`, each record goes to the partition in its `partition` field. */
export function jsonRecords(keepPartition: boolean): LineParser {
  return {
    parse: (line, number) => recordOf(line, number, keepPartition),
    missingKeyWarning: () => undefined,
  }
}

function recordOf(line: Buffer, number: number, keepPartition: boolean): LineRecord | undefined {
  if (!isUtf8(line)) throw notUtf8(line, 'stdin', number)
  const from = skipBlanks(line, 0, line.length)
  if (from === line.length) return undefined
  let expiresAt: string | undefined
  const scan = new JsonRecordScan(line, from, line.length, {
    unknownFieldHint: 'to store whole lines, omit --input json',
    // A leased row is rejected: without its lease, it would never be deleted.
    acceptsField: (name, source) => {
      if (name !== 'expiresAt' || !/^[-\d]/.test(source)) return name === 'revision'
      expiresAt = String(Number(source))
      return true
    },
  })
  const { scanner } = scan
  scanner.step(line.length + 1)
  const isJson = scanner.isValid && skipBlanks(line, scanner.at, line.length) === line.length
  if (!isJson || line[from] !== 0x7b)
    throw notAnObject(line.toString().trim(), number, '--input json', isJson)
  let record = runUnsliced(scan.record(`line ${number}`))
  if (expiresAt !== undefined)
    record = { ...record, headers: [...(record.headers ?? []), [expiresHeader, expiresAt]] }
  if (keepPartition) return record
  const { partition: _, ...unpartitioned } = record
  return unpartitioned
}
