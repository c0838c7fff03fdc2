// Implements `logloom table get`, `put`, `remove` and `rows`.
//
// Guarantees: `get` writes a value byte for byte unless stdout is a terminal; all other output is terminal-safe, with
// one line per row. A slow stdout causes backpressure.

import { isUtf8 } from 'node:buffer'
import { isatty } from 'node:tty'
import { type Client, LogloomError, type Row } from '../../../client/index.ts'
import { tableLimits } from '../../../wire/tables.ts'
import { ifAvailable, type Preview } from '../../../wire/text/previews/preview.ts'
import { formatBytes } from '../../../wire/text/units.ts'
import { jsonBytes } from '../../core/batches/json-record.ts'
import { withBroker } from '../base/broker-client.ts'
import { delimiterBytes } from '../base/escapes.ts'
import { UsageError } from '../base/exit-codes.ts'
import type { GlobalOptions } from '../base/options.ts'
import { writeBytes, writeResult, writeText } from '../base/output.ts'
import { printable, printableBytes } from '../base/printable.ts'
import { onStopSignal } from '../base/stop-signal.ts'
import { valueJson } from '../consume/record-json.ts'
import { type GuardOptions, guard } from '../preview/guard.ts'
import { readWhole } from '../produce/read-whole.ts'

export interface RowOptions extends GlobalOptions {
  readonly escapes?: boolean
  readonly jsonValues?: boolean
}

export interface WriteOptions extends RowOptions {
  readonly file?: string
  readonly ifAbsent?: boolean
  readonly ifRevision?: number
  readonly ttl?: number | false
}

export interface RangeOptions extends RowOptions {
  readonly prefix?: string
  readonly from?: string
  readonly to?: string
  readonly reverse?: boolean
  readonly limit?: number
  readonly follow?: boolean
}

/** A row, or without a value a delete. */
type Change = Partial<Row<Uint8Array, Uint8Array>> & { readonly key: Uint8Array }

const bufferedCharactersMax = 64 * 1024

/** @throws UNKNOWN_ROW */
export function get(name: string, key: string, o: RowOptions): Promise<void> {
  const lineOf = formatterOf(o)
  return withBroker(o.url, async client => {
    const row = await tableOf(client, name).get(keyOf(key, o))
    if (row === undefined)
      throw new LogloomError('UNKNOWN_ROW', `table ${name} has no row ${JSON.stringify(key)}`)
    if (o.format === 'json') return writeText(lineOf(row))
    if (!isatty(1)) return writeBytes(1, row.value)
    const text = isUtf8(row.value)
      ? printable(Buffer.from(row.value).toString())
      : printableBytes(row.value)
    return writeText(text.endsWith('\n') ? text : `${text}\n`)
  })
}

/** @throws CONFLICT */
export async function put(
  name: string,
  key: string,
  given: string | undefined,
  o: WriteOptions,
): Promise<void> {
  const value = await valueOf(given, o.file)
  await withBroker(o.url, async client => {
    const options = { ...conditionOf(o), ...(o.ttl !== undefined && { ttlMs: o.ttl || null }) }
    const { revision } = await tableOf(client, name).put(keyOf(key, o), value, options)
    await writeWritten('put', name, keyOf(key, o), revision, o)
  })
}

/** @throws CONFLICT */
export function remove(name: string, key: string, o: WriteOptions & GuardOptions): Promise<void> {
  return withBroker(o.url, async (client, connection) => {
    const preview = () => previewRemoval(client, name, keyOf(key, o))
    if (!(await guard(connection, o, { question: 'Remove the row?', preview }))) return
    const { revision } = await tableOf(client, name).delete(keyOf(key, o), conditionOf(o))
    await writeWritten('removed', name, keyOf(key, o), revision, o)
  })
}

/** Deleting a row needs no permission to read it. */
async function previewRemoval(client: Client, table: string, key: Uint8Array): Promise<Preview> {
  const found = await ifAvailable(
    tableOf(client, table)
      .get(key)
      .then(row => ({ row })),
  )
  const isMissing = found !== undefined && found.row === undefined
  const size =
    found?.row && ` (${formatBytes(found.row.value.length)}, revision ${found.row.revision})`
  const effect = isMissing
    ? `Table ${table} has no row ${printableBytes(key)}.`
    : `This deletes the row ${printableBytes(key)} of table ${table}${size ?? ''}.`
  return {
    fields: { table, key: jsonBytes(key), rows: isMissing ? 0 : 1 },
    effects: [effect],
    recovery: 'time',
    isMinor: isMissing,
  }
}

export function printRows(name: string, o: RangeOptions): Promise<void> {
  const lineOf = formatterOf(o)
  const prefix = keyOf(o.prefix ?? '', o)
  const range = {
    prefix,
    from: keyOf(o.from ?? '', o),
    ...(o.to !== undefined && { to: keyOf(o.to, o) }),
    reverse: o.reverse === true,
    ...(o.limit !== undefined && { limit: o.limit }),
  }
  return withBroker(o.url, async client => {
    const table = tableOf(client, name)
    // A signal kills the process, so that the exit code shows that the output is incomplete.
    if (o.follow !== true) return print(table.list(range), lineOf)
    const stop = new AbortController()
    const { signal } = stop
    const release = onStopSignal(() => stop.abort())
    try {
      for await (const { changes } of table.watch({ prefix, signal })) await print(changes, lineOf)
    } catch (error) {
      if (!signal.aborted) throw error
    } finally {
      release()
    }
  })
}

async function print(
  changes: Iterable<Change> | AsyncIterable<Change>,
  lineOf: (change: Change) => string,
): Promise<void> {
  let text = ''
  for await (const change of changes) {
    text += lineOf(change)
    if (text.length < bufferedCharactersMax) continue
    await writeText(text)
    text = ''
  }
  await writeText(text)
}

function formatterOf({
  format,
  jsonValues = false,
  follow,
}: RangeOptions): (change: Change) => string {
  if (format === 'json')
    return ({ key, value = null, revision, expiresAt, leased }) => {
      const fields = JSON.stringify({ revision, expiresAt, leased }).slice(1, -1)
      const pair = `"key":${valueJson(key, false)},"value":${valueJson(value, jsonValues)}`
      return `{${pair}${fields && ','}${fields}}\n`
    }
  if (jsonValues) throw new UsageError('--json-values requires --json')
  return ({ key, value }) =>
    value === undefined
      ? `delete\t${printableBytes(key)}\n`
      : `${follow === true ? 'put\t' : ''}${printableBytes(key)}\t${printableBytes(value)}\n`
}

function writeWritten(
  verb: string,
  table: string,
  key: Uint8Array,
  revision: number,
  { format }: GlobalOptions,
): Promise<void> {
  const text = `${verb} ${printableBytes(key)} revision=${revision}\n`
  return writeResult(format, { table, key: jsonBytes(key), revision }, text)
}

function conditionOf({ ifAbsent, ifRevision }: WriteOptions): {
  readonly ifRevision?: number | null
} {
  if (ifAbsent === true) return { ifRevision: null }
  return ifRevision === undefined ? {} : { ifRevision }
}

async function valueOf(given: string | undefined, file: string | undefined): Promise<Uint8Array> {
  if (given !== undefined && file !== undefined)
    throw new UsageError('table put: specify a value or --file, not both')
  if (given !== undefined) return Buffer.from(given)
  if (file === undefined && isatty(0))
    throw new UsageError(
      'table put: missing value',
      'pass it as an argument, by --file or on stdin',
    )
  const value = await readWhole(file ?? '-', tableLimits.rowValueBytesMax, 'rowValueBytesMax')
  if (value === undefined) throw new LogloomError('INVALID_REQUEST', 'stdin was interrupted')
  return value
}

const tableOf = (client: Client, name: string) =>
  client.table(name, { as: 'bytes', keyAs: 'bytes' })

const keyOf = (text: string, { escapes }: RowOptions): Uint8Array =>
  escapes === true ? delimiterBytes(text, 'the key') : Buffer.from(text)
