// Implements `logloom produce`: writes stdin lines, CSV rows or whole files as records and waits for their acks.
//
// Guarantees: it succeeds only if every record was acked. The producer's in-flight limit applies backpressure to stdin.
// The first rejection stops reading, but records already read still complete. Short lines need neither a promise nor a
// copy. An unreachable broker is retried until the delivery timeout. Text with a byte order mark is stored as UTF-8
// without the mark.

import { fstatSync } from 'node:fs'
import { type Client, connect, LogloomError, type Producer } from '../../../client/index.ts'
import { nextSlice } from '../../../wire/async/time-slice.ts'
import { checkTopicName } from '../../../wire/index.ts'
import { afterPartialWrite } from '../../../wire/partial-write.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import { Utf8Transcoder } from '../../../wire/text/text-input.ts'
import { causeText } from '../base/broker-client.ts'
import { delimiterBytes } from '../base/escapes.ts'
import { warn } from '../base/failure.ts'
import { identity } from '../base/identity.ts'
import type { GlobalOptions } from '../base/options.ts'
import { printStderr } from '../base/output.ts'
import { type ProgressCount, withProgress } from '../base/progress.ts'
import { onStopSignal } from '../base/stop-signal.ts'
import type { CsvOptions } from '../sql/files/csv-survey.ts'
import { CsvDetector } from './csv-detector.ts'
import { ArraySplitter } from './json-array.ts'
import { jsonRecords } from './json-records.ts'
import { createLineParser, crLineEndingsHint, type LineRecord, stripBom } from './line-parser.ts'
import { LineSplitter, type Splitter } from './line-splitter.ts'
import { checkReadable, readWhole } from './read-whole.ts'

export type Header = readonly [name: string, value: string]

export interface ProduceOptions extends GlobalOptions, CsvOptions {
  readonly input: 'lines' | 'json' | 'csv'
  readonly file?: readonly string[]
  readonly delimiter?: string
  readonly key?: string
  readonly keyDelimiter?: string
  readonly keyField?: string
  readonly text?: readonly string[]
  readonly header?: readonly Header[]
  readonly tombstone?: true
  readonly raw?: true
  readonly partition?: number
  readonly repartition?: true
  readonly deliveryTimeoutMs: number
}

const batchSize = 128 * 1024
const inflightBytesMax = 32 * 1024 * 1024
/** Only longer lines can be rejected for their size, so only their acks are tracked individually. */
const longLineBytes = 16 * 1024
const lineBytesMax = 64 * 1024 * 1024
/** Warn about missing keys after this many lines. */
const linesUntilWarning = 1000
const carriageReturn = 13

interface ProduceStats {
  /** Includes skipped lines. */
  lines: number
  records: number
  bytes: number
  rejected: number
  retries: number
  failure: LogloomError | undefined
  /** Aborted by a stop signal. */
  readonly stopped: AbortSignal
}

/** Runs `logloom produce`. @throws the first rejection, or TIMEOUT after the delivery timeout */
export async function produce(topic: string, o: ProduceOptions): Promise<void> {
  checkTopicName(topic)
  if (o.file !== undefined) await checkReadable(o.file)
  const startedMs = performance.now()
  const { deliveryTimeoutMs } = o
  const client = await connect(o.url, {
    ...identity(),
    clientId: 'logloom-produce',
    balance: false,
    lazy: true,
    deliveryTimeoutMs,
  })
  const stopping = new AbortController()
  const stats: ProduceStats = {
    lines: 0,
    records: 0,
    bytes: 0,
    rejected: 0,
    retries: 0,
    failure: undefined,
    stopped: stopping.signal,
  }
  const stop = onStopSignal(() => {
    stopping.abort()
    process.stdin.destroy()
  })
  const watching = watch(client, stats, o)
  try {
    const sending = sendAll(client, topic, o, stats)
    // Show no progress for interactive input.
    if (process.stdin.isTTY) await sending
    else await withProgress('producing', o, sending, progressOf(stats, o))
  } catch (error) {
    throw withWrittenCount(stats, error)
  } finally {
    stop()
    await client.close({ timeoutMs: 0 })
    await watching
  }
  const seconds = (performance.now() - startedMs) / 1000
  printStderr(summaryOf(stats, seconds, o))
  if (stats.failure) throw partialFailure(stats, stats.failure, o)
}

async function sendAll(
  client: Client,
  topic: string,
  o: ProduceOptions,
  stats: ProduceStats,
): Promise<void> {
  const onRejection = (error: LogloomError, count: number): void => {
    stats.rejected += count
    stats.failure ??= error
    process.stdin.destroy()
  }
  const seen = new WeakSet<Error>()
  const producer = client.producer({
    batchSize,
    maxInflightBytes: inflightBytesMax,
    deliveryTimeoutMs: o.deliveryTimeoutMs,
    // Longer than the delivery timeout, so that the delivery timeout is the only deadline.
    maxBlockMs: o.deliveryTimeoutMs * 2,
    onRejected: (error, batch) => {
      seen.add(error)
      onRejection(error, batch.count)
    },
  })
  const decorate = recordDecorator(o)
  const options = o.partition === undefined ? {} : { partition: o.partition }
  const send = (read: LineRecord, bytes: number): void => {
    const { partition } = read
    const record = decorate(partition === undefined ? read : withoutPartition(read))
    const ticket = producer.enqueue(
      topic,
      record,
      partition === undefined ? options : { partition },
    )
    // A record for which `enqueue` throws must not count as written.
    stats.records++
    stats.bytes += bytes
    if (bytes < longLineBytes) return
    ticket.acked.catch((error: LogloomError) => {
      if (!seen.has(error)) onRejection(error, 1)
    })
  }
  try {
    if (o.input === 'csv') await sendRows(producer, send, stats, o)
    else if (o.file === undefined) await sendLines(producer, send, stats, o)
    else await sendFiles(o.file, producer, send, stats)
  } finally {
    await producer.flush()
  }
}

/** Removes the partition, which is not a field of a record. */
function withoutPartition({ key = null, value, headers = [], timestamp }: LineRecord): LineRecord {
  return { key, value, headers, ...(timestamp === undefined ? {} : { timestamp }) }
}

/** Returns a function that applies -k, -H and -Z to a record. */
function recordDecorator(o: ProduceOptions): (record: LineRecord) => LineRecord {
  const { header = [], key, tombstone } = o
  if (header.length === 0 && key === undefined && tombstone === undefined) return record => record
  return record => ({
    ...record,
    ...(key === undefined ? {} : { key }),
    ...(header.length === 0 ? {} : { headers: [...(record.headers ?? []), ...header] }),
    ...(tombstone === true && record.value?.length === 0 ? { value: null } : {}),
  })
}

type Send = (record: LineRecord, bytes: number) => void

async function sendFiles(
  files: readonly string[],
  producer: Producer,
  send: Send,
  stats: ProduceStats,
): Promise<void> {
  for (const file of files) {
    const value = await readWhole(file, lineBytesMax)
    // Records read before a signal are still written.
    if (value === undefined || stats.failure || stats.stopped.aborted) return
    if (producer.inflightBytes >= inflightBytesMax) await producer.ready()
    send({ value }, value.length)
  }
}

async function sendRows(
  producer: Producer,
  send: Send,
  stats: ProduceStats,
  o: ProduceOptions,
): Promise<void> {
  const { csvRecords } = await import('./csv-records.ts')
  const context = { warn: (warning: string) => warn(warning, o.format), signal: stats.stopped }
  try {
    for (const file of o.file ?? ['-']) {
      for await (const record of csvRecords(file, o, context)) {
        if (producer.inflightBytes >= inflightBytesMax) await producer.ready()
        if (stats.failure || stats.stopped.aborted) return
        send(record, record.value.length)
      }
    }
  } catch (error) {
    // Records read before a signal are still written.
    if (!stats.stopped.aborted || (error as Error).name !== 'AbortError') throw error
  }
}

async function sendLines(
  producer: Producer,
  send: Send,
  stats: ProduceStats,
  o: ProduceOptions,
): Promise<void> {
  const printWarning = (warning: string): void => warn(warning, o.format)
  const records =
    o.input === 'json'
      ? jsonRecords(o.partition === undefined && o.repartition !== true)
      : createLineParser(o)
  const raw = o.raw === true
  // Carriage returns are removed only before newlines.
  const stripsCr = !raw && o.delimiter === undefined
  const keyDelimiter = o.keyDelimiter && delimiterBytes(o.keyDelimiter, '-K', true).toString()
  const mayBeCsv = !raw && o.input === 'lines' && o.keyField === undefined
  const csv = mayBeCsv ? new CsvDetector(keyDelimiter, printWarning) : undefined
  const lines = new LineSplitter(
    lineBytesMax,
    o.delimiter === undefined ? undefined : delimiterBytes(o.delimiter, '-D'),
  )
  const mayBeArray = o.keyField !== undefined && o.delimiter === undefined
  const splitter: Splitter = mayBeArray ? new ArraySplitter(lines) : lines
  const onLine = (read: Buffer): void => {
    const endsWithCr = stripsCr && read[read.length - 1] === carriageReturn
    const line = endsWithCr ? read.subarray(0, -1) : read
    stats.lines++
    csv?.add(stripBom(line), stats.lines)
    const record = records.parse(line, splitter.line ?? stats.lines)
    if (stats.lines === linesUntilWarning) warnIfNoKeys()
    if (record !== undefined) send(record, line.length)
  }
  // Warn once, and early if the input never ends.
  const warnIfNoKeys = (): void => {
    const warning = records.missingKeyWarning()
    if (warning !== undefined) printWarning(warning)
  }
  await readLines(producer, splitter, onLine, stats, raw ? undefined : printWarning)
  csv?.end()
  if (stats.lines < linesUntilWarning) warnIfNoKeys()
}

/**
 * Reads stdin until it ends or a record is rejected, waiting for producer capacity before each line. `printWarning` is
 * undefined for --raw, which also turns off decoding.
 */
async function readLines(
  producer: Producer,
  lines: Splitter,
  onLine: (line: Buffer) => void,
  stats: ProduceStats,
  printWarning: ((warning: string) => void) | undefined,
): Promise<void> {
  const text = printWarning && new Utf8Transcoder('stdin')
  const { stdin } = process
  const sendLineBatch = async (batch: Iterable<Buffer>): Promise<void> => {
    for (const line of batch) {
      if (producer.inflightBytes >= inflightBytesMax) await producer.ready()
      if (stats.failure) return
      onLine(line)
    }
  }
  try {
    // stdin is paused while the loop body waits.
    for await (const chunk of stdin as AsyncIterable<Buffer>) {
      await sendLineBatch(lines.split(text === undefined ? chunk : asBuffer(text.push(chunk))))
      if (stats.failure) return
      // Node reads up to 32 chunks of a pipe in one event loop iteration, which would delay connecting and sending.
      await nextSlice()
    }
  } catch (error) {
    // A rejection or a signal destroys stdin; rethrow only real read errors.
    if (!stdin.destroyed || isReadError(error)) throw error
  }
  // Ignore an incomplete line after a signal.
  if (!stdin.readableEnded) return
  if (text !== undefined) await sendLineBatch(lines.split(asBuffer(text.end())))
  for (const last of lines.end()) {
    const at = last.indexOf(carriageReturn)
    if (stats.lines === 0 && at >= 0 && at < last.length - 1)
      printWarning?.(`stdin is a single line that contains carriage returns; ${crLineEndingsHint}`)
    await sendLineBatch([last])
  }
}

function asBuffer(bytes: Uint8Array): Buffer {
  if (bytes instanceof Buffer) return bytes
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
}

function isReadError(error: unknown): boolean {
  const { code } = error as { code?: string }
  return code !== 'ERR_STREAM_PREMATURE_CLOSE' && code !== 'ABORT_ERR'
}

/** Reports progress in bytes if stdin is a file of known size, otherwise in records. */
function progressOf(stats: ProduceStats, o: ProduceOptions): () => ProgressCount {
  const all = o.file === undefined ? sizeOfStdin() : undefined
  return () => {
    const { bytesRead } = process.stdin as { readonly bytesRead?: number }
    if (all === undefined || bytesRead === undefined)
      return { done: stats.records, unit: 'records' }
    return { done: bytesRead, total: all, unit: 'bytes', extra: `${stats.records} records` }
  }
}

/** Undefined for a pipe. */
function sizeOfStdin(): number | undefined {
  try {
    const stat = fstatSync(0)
    return stat.isFile() ? stat.size : undefined
  } catch {
    return undefined
  }
}

/** Counts reconnects and prints one notice per outage. */
async function watch(client: Client, stats: ProduceStats, o: ProduceOptions): Promise<void> {
  let shouldNotify = true
  for await (const status of client.status()) {
    if (status.type === 'open') shouldNotify = true
    if (status.type !== 'recovering') continue
    stats.retries++
    if (shouldNotify && o.format === 'table') {
      shouldNotify = false
      const notice = `logloom: waiting for ${status.url} (${causeText(status.error)})\n`
      printStderr(notice)
    }
  }
}

function summaryOf(stats: ProduceStats, seconds: number, o: ProduceOptions): string {
  const { records, bytes, rejected, retries } = stats
  const acked = records - rejected
  const rounded = Math.round(seconds * 1000) / 1000
  if (o.format === 'json') {
    return `${JSON.stringify({ records: acked, bytes, seconds: rounded, retries })}\n`
  }
  const count = `${rejected === 0 ? '' : `${acked} of `}${pluralize(records, 'record')}`
  return `produced ${count}, ${pluralize(bytes, 'byte')} in ${rounded} s, retries: ${retries}\n`
}

/** Adds the number of records already written to the error that stopped reading. */
function withWrittenCount({ records, rejected }: ProduceStats, error: unknown): unknown {
  if (!(error instanceof LogloomError)) return error
  const written = records - rejected
  const message = `${error.message}; ${pluralize(written, 'record was', 'records were')} already written`
  return withRerunAdvice(LogloomError.fromWire({ ...error.toWire(), message }), written)
}

function withRerunAdvice(error: LogloomError, written: number): LogloomError {
  const remedy = 'remove the written records from the input, or a second run writes them twice'
  return written > 0 ? afterPartialWrite(error, remedy) : error
}

function partialFailure(
  stats: ProduceStats,
  first: LogloomError,
  { input }: ProduceOptions,
): LogloomError {
  const message = `${stats.rejected} of ${stats.records} records were not acked: ${causeText(first)}`
  const { retriable, details } = first
  const hint =
    input === 'json' && first.code === 'UNKNOWN_PARTITION'
      ? 'create the topic with enough partitions for the input, or use --repartition'
      : first.hint
  const error = LogloomError.fromWire({ ...details, code: first.code, message, retriable, hint })
  return withRerunAdvice(error, stats.records - stats.rejected)
}
