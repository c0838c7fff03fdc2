// Parses the input of `logloom produce --input json`: one object per line, as `consume --format json` or
// `table rows --json` prints it.
//
// Guarantees: a consumed record is reproduced with the same bytes, headers, timestamp and partition. A value other than
// a string, encoded bytes or null is stored verbatim, with its digits and whitespace.

import { isUtf8 } from 'node:buffer'
import { expiresHeader } from '../../../wire/tables.ts'
import { notUtf8 } from '../../../wire/text/text-input.ts'
import { parseJsonRecord } from '../../core/batches/json-record.ts'
import { type LineParser, type LineRecord, parseObject, stripBom } from './line-parser.ts'

/** With `keepPartition`, each record goes to the partition in its `partition` field. */
export function jsonRecords(keepPartition: boolean): LineParser {
  return {
    parse: (line, number) => recordOf(line, number, keepPartition),
    missingKeyWarning: () => undefined,
  }
}

function recordOf(raw: Buffer, number: number, keepPartition: boolean): LineRecord | undefined {
  const line = stripBom(raw)
  if (!isUtf8(line)) throw notUtf8(line, 'stdin', number)
  const text = line.toString().trim()
  if (text === '') return undefined
  const { expiresAt } = parseObject(text, number, '--input json')
  const unknownFieldHint = 'to store whole lines, omit --input json'
  // A leased row is rejected: without its lease, it would never be deleted.
  const ignoredFields = typeof expiresAt === 'number' ? ['revision', 'expiresAt'] : ['revision']
  const steps = parseJsonRecord(text, { label: `line ${number}`, unknownFieldHint, ignoredFields })
  let step = steps.next()
  while (step.done !== true) step = steps.next()
  let record = step.value
  if (typeof expiresAt === 'number')
    record = { ...record, headers: [...(record.headers ?? []), [expiresHeader, String(expiresAt)]] }
  const { partition: _, ...unpartitioned } = record
  return keepPartition ? record : unpartitioned
}
