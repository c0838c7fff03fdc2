// Implements `logloom consume`.
//
// Guarantees: each partition's records are printed once, in offset order. A slow stdout causes backpressure: the reader
// grants no credit while output is pending. One write is in flight at a time, and records never wait for later ones.
// Gaps are reported on stderr.

import type { ReadBatch, ReadFilter, ReadOptions } from '../../../client/index.ts'
import { withoutUndefined } from '../../../wire/without-undefined.ts'
import { withBroker } from '../base/broker-client.ts'
import { UsageError } from '../base/exit-codes.ts'
import { writeBytes } from '../base/output.ts'
import { onStopSignal } from '../base/stop-signal.ts'
import { resolveTopics } from '../base/topic-names.ts'
import { positionOf } from '../undo/as-of.ts'
import { ByteSink } from './byte-sink.ts'
import { type Decode, openDecoder } from './consume-decode.ts'
import type { ConsumeOptions } from './consume-options.ts'
import { isInPast, resolveStopOffsets, StopOffsets, waitForOffset } from './consume-until.ts'
import { Losses, RetryWarnings } from './read-warnings.ts'
import { compileFormat, type RecordWriter } from './record-format.ts'
import { writeRecordJson, writeRecordWithJson } from './record-json.ts'

/** Maximum output to buffer while a write is in flight. */
const pendingBytesMax = 256 * 1024
const creditBytes = 4 * 1024 * 1024

/** Runs `logloom consume`. @throws UNKNOWN_TOPIC, OFFSET_OUT_OF_RANGE, BrokenPipe, … */
export async function consume(named: readonly string[], options: ConsumeOptions): Promise<void> {
  const write = writerOf(options)
  if (options.count === 0) return
  const { asOf, group, queue, until } = options
  if (queue === undefined && group === undefined) return read(named, options, write)
  const mode = queue === undefined ? 'group' : 'queue'
  if (asOf !== undefined)
    throw new UsageError(
      `--as-of cannot be used with a ${mode}, which resumes from its own position`,
    )
  if (filterOf(options) !== undefined)
    throw new UsageError(
      `--key, --key-prefix and --header cannot be used with a ${mode}, which handles all records`,
    )
  if (until !== undefined && until !== 'end')
    throw new UsageError(
      `with a ${mode}, --until can only be end`,
      'use -n to stop after a number of records',
    )
  const o: ConsumeOptions = until === 'end' ? { ...options, exit: true } : options
  if (queue !== undefined) {
    const { consumeQueue } = await import('./consume-queue.ts')
    await consumeQueue(named, queue, o, write)
  } else if (group !== undefined) {
    const { consumeAsMember } = await import('./consume-group.ts')
    await consumeAsMember(named, group, o, write)
  }
}

async function read(
  named: readonly string[],
  o: ConsumeOptions,
  write: RecordWriter,
): Promise<void> {
  await withBroker(o.url, async (client, connection) => {
    const asOf = await positionOf(connection, o.asOf)
    const stop = new AbortController()
    const finished = new AbortController()
    const warnings = new RetryWarnings(o)
    const release = onStopSignal(() => {
      stop.abort()
      finished.abort()
    })
    const losses = new Losses(o)
    const isPast = isInPast(o.until)
    const filter = filterOf(o)
    const options: ReadOptions & { as: 'bytes' } = {
      as: 'bytes',
      ...filter,
      from: o.offset,
      maxBytes: creditBytes,
      signal: stop.signal,
      onGap: losses.onGap,
      onRetry: retry => warnings.onRetry(retry),
      ...(o.exit || isPast ? { until: 'end' } : {}),
      ...(o.partition === undefined ? {} : { partition: o.partition }),
      ...(asOf === undefined ? {} : { asOf }),
    }
    try {
      const topics = await resolveTopics(client, named, o.pattern)
      const decode = openDecoder(client, o)
      const ends = new StopOffsets()
      const finding = resolveStopOffsets(ends, client, topics, o, asOf, finished.signal)
      // Resolve the stop offsets first, so that the reader's own end offsets cannot precede them.
      if (isPast) await finding
      const reader = client.read(topics, options)
      // Fail on a missing topic instead of waiting for it.
      ends.begin(await reader.opened())
      // A filter's reader does not report the offsets that it skips, so it cannot tell that it has reached the stop.
      const mayMissEnds =
        filter !== undefined && o.until !== undefined && (options.until ?? asOf) === undefined
      // Once the stop time has passed, stop waiting for more records.
      const found = finding.then(async () => {
        if (mayMissEnds) await waitForOffset(client, topics, o, finished.signal)
        if (mayMissEnds || ends.areReached) await reader.close()
      })
      found.catch(() => reader.close())
      const batches = async function* (): Batches {
        yield* reader.batches()
        if (!mayMissEnds) return
        await found
        yield* client.read(topics, { ...options, from: ends.resumeToken, until: 'end' }).batches()
      }
      await print(batches(), write, decode, o.count, ends, () => warnings.end())
      finished.abort()
      await found
      losses.throwIfAny()
    } catch (error) {
      if (!stop.signal.aborted) throw error
    } finally {
      finished.abort()
      release()
    }
  })
}

/** @throws UsageError */
function filterOf({ header, key, keyPrefix }: ConsumeOptions): ReadFilter | undefined {
  if (key !== undefined && keyPrefix !== undefined)
    throw new UsageError('--key and --key-prefix are mutually exclusive', 'choose one of them')
  const headers = header && Object.fromEntries(header)
  if (header !== undefined && Object.keys(headers ?? {}).length < header.length)
    throw new UsageError('--header names the same header twice', 'give one value for each name')
  const filter = withoutUndefined({ key, keyPrefix, headers })
  return Object.keys(filter).length === 0 ? undefined : filter
}

function writerOf({ format, jsonValues, output }: ConsumeOptions): RecordWriter {
  if (format === 'json') return jsonValues === true ? writeRecordWithJson : writeRecordJson
  return textWriter(output ?? String.raw`%v\n`)
}

/** @throws UsageError for a template without placeholders, which was probably meant for --format */
function textWriter(output: string): RecordWriter {
  const write = compileFormat(output)
  if (output === '' || output.includes('%')) return write
  const hint = /^(nd)?json$/i.test(output.trim())
    ? 'use --format json'
    : String.raw`for example -f '%k %v\n'; see \`logloom consume --help\``
  throw new UsageError(`-f ${JSON.stringify(output)} has no placeholders`, hint)
}

type Batches = AsyncIterable<ReadBatch<Uint8Array, Uint8Array>>

async function print(
  batches: Batches,
  write: RecordWriter,
  decode: Decode | undefined,
  count: number | undefined,
  ends: StopOffsets,
  onBatch: () => void,
): Promise<void> {
  let remaining = count ?? Number.POSITIVE_INFINITY
  let filling = new ByteSink()
  let writing = new ByteSink()
  let written: Promise<void> = Promise.resolve()
  const flush = async (): Promise<void> => {
    await written
    if (filling.length === 0) return
    const sink = filling
    filling = writing
    writing = sink
    filling.clear()
    written = writeBytes(1, sink.view())
    // The next flush reports the failure; until then, avoid an unhandled rejection.
    written.catch(() => {})
  }
  try {
    for await (const batch of batches) {
      onBatch()
      const records = ends.take(batch)
      const decoded = decode && (await decode(records.slice(0, remaining)))
      for (const [i, record] of records.entries()) {
        write(record, filling, decoded?.[i])
        if (--remaining === 0) return
        if (filling.length >= pendingBytesMax) await flush()
      }
      await flush()
      if (ends.areReached) return
    }
  } finally {
    await flush()
    await written
  }
}
