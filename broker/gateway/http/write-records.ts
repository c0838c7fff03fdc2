// POST /topics/T/records: one record, an array, or NDJSON. By default the body is written atomically, like `publish`.
// With `atomic=false` it is streamed in parts; each part is atomic and acknowledged on its own response line.

import type { Clock } from '../../../loglets/ports/ports.ts'
import { runSliced } from '../../../wire/async/time-slice.ts'
import { LogloomError } from '../../../wire/errors.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { afterPartialWrite } from '../../../wire/partial-write.ts'
import { skipBlanks, Utf8Transcoder } from '../../../wire/text/text-input.ts'
import { grantedKeys } from '../../core/security/record-key.ts'
import { toClientError } from '../../service/request-pipeline.ts'
import type { PublishedRecord, PublishRequest } from '../../service/requests.ts'
import { publishOnce } from '../../service/write/idempotent-publisher.ts'
import type { PublishJoiner } from '../../service/write/publish-joiner.ts'
import { messageBytesMax } from '../../service/write/record-limits.ts'
import { parseBoolParam, parseQuery } from '../query.ts'
import { endEarly, errorBody, invalid } from './http-error.ts'
import { parseLine, parseRecords, toUtf8 } from './json-body.ts'
import type { HttpRequest } from './request.ts'
import type { BodyLimit } from './request-body.ts'

/** A part must fit in one log entry. */
const partBytesMax = 512 << 10
const partRecordsMax = 500
/** How long to wait for more lines before writing a partial part. */
const partLingerMs = 100
/** Each line counts all input before it, so the client can resume without the earlier ones. */
const deferredLinesMax = 100
const oneLineHint =
  "write each record on one line (jq -c '.[]' does so for an array), or leave out atomic=false"

export async function writeRecords(
  http: HttpRequest,
  topic: string,
  joiner: PublishJoiner,
): Promise<void> {
  const { atomic } = parseQuery(http.query, ['atomic'])
  const key = http.message.headers['idempotency-key']
  const { context, message } = http
  // Another broker may have just created or altered the topic.
  if (Number(message.headers['content-length']) > context.settings.frameBytesMax)
    await context.broker.fresh()
  const limit = bodyLimitOf(http, topic)
  if (parseBoolParam('atomic', atomic) === false) {
    if (key !== undefined)
      throw invalid(
        'an Idempotency-Key applies to one atomic request',
        'leave out atomic=false, or send smaller requests, each with its own key',
      )
    return new PartWriter(http, topic, limit).run()
  }
  const body = await http.body(limit)
  const { recordsPerPublishMax } = context.settings
  const records = await runSliced(parseRecords(body, topic, recordsPerPublishMax))
  if (key === undefined) {
    const bytes = body.length
    const handle = (_: unknown, request: PublishRequest) =>
      joiner.publish(request, http.caller, bytes)
    const reply = await http.call('publish', { records }, { bytes, handle })
    http.json(200, JSON.stringify(toResponseBody(reply)))
    return
  }
  let isReplayed = false
  const handle = async (_: unknown, request: PublishRequest): Promise<Frame> => {
    const write = { key: String(key), topic, records: request.records ?? [], body }
    const [result] = await publishOnce(context, [write], http.caller)
    isReplayed = result?.replayed === true
    return result?.reply ?? {}
  }
  const reply = await http.call('publish', { records }, { bytes: body.length, handle })
  const headers: Record<string, string> = isReplayed ? { 'idempotency-replayed': 'true' } : {}
  http.json(200, JSON.stringify(toResponseBody(reply)), headers)
}

/** The size limit of a body or a line. JSON escapes and base64 make a record larger than it is in a batch. */
function bodyLimitOf({ caller, context }: HttpRequest, name: string): BodyLimit {
  const { batchBytesMax, frameBytesMax } = context.settings
  const topic = context.broker.topicByName(name)
  const { access } = caller
  const mayWrite =
    access === undefined ||
    access.may('topic', name, 'write') ||
    grantedKeys(access, name) !== undefined
  const bytes = topic !== undefined && mayWrite ? messageBytesMax(context, topic) : 0
  const hint =
    "send smaller requests, or NDJSON with ?atomic=false; for a larger record, raise the topic's max.message.bytes"
  return bytes > batchBytesMax && 2 * bytes > frameBytesMax
    ? { name: 'twice max.message.bytes', bytesMax: 2 * bytes, hint }
    : { name: 'frameBytesMax', bytesMax: frameBytesMax, hint }
}

/** Writes an NDJSON body in parts. The body is read only between writes, which applies backpressure. */
class PartWriter {
  private readonly http: HttpRequest
  private readonly topic: string
  private readonly limit: BodyLimit
  /** The incomplete last line. */
  private partialLine: Uint8Array[] = []
  private partialBytes = 0
  /** Set while a line above `frameBytesMax` is being received, since other requests wait for its memory. */
  private lineDeadline: number | undefined
  /** Number of lines parsed. */
  private lines = 0
  private part: PublishedRecord[] = []
  private bytes = 0
  private lingerDeadline = Number.POSITIVE_INFINITY
  private readonly clock: Clock
  /** The response lines for a client or proxy that stops sending the body once the response starts. */
  private readonly deferredLines: string[] | undefined

  constructor(http: HttpRequest, topic: string, limit: BodyLimit) {
    this.http = http
    this.clock = http.context.broker.clock
    this.limit = limit
    http.input.expectedBytes = limit.bytesMax
    this.topic = topic
    this.deferredLines = http.message.headers['logloom-duplex'] === 'half' ? [] : undefined
  }

  async run(): Promise<void> {
    const { context, message, response } = this.http
    try {
      await this.readAll()
      await this.sendDeferredLines()
      if (!response.headersSent) throw invalid('the body is empty', 'send one line per record')
      response.end()
    } catch (error) {
      this.http.input.end()
      await this.sendDeferredLines()
      if (!response.headersSent) throw error
      const remedy = 'the acknowledged lines are written: send only those after the last `lines`'
      await endEarly(
        this.clock,
        message,
        response,
        `${errorBody(afterPartialWrite(toClientError(context, error, 'http'), remedy))}\n`,
      )
    }
  }

  private async readAll(): Promise<void> {
    const { caller, context, message } = this.http
    const { messageTimeoutMs } = context.settings
    const text = new Utf8Transcoder('the body')
    let deadline = this.clock.now() + messageTimeoutMs
    for (;;) {
      // If shutdown started during a write, no wakeup would interrupt this wait.
      const waitMs = caller.isInterrupted
        ? 0
        : Math.min(this.lingerDeadline, deadline) - this.clock.now()
      const chunk = await this.http.input.readChunk(waitMs)
      if (chunk === undefined) break
      await this.split(text.push(chunk))
      await this.waitForMemory()
      const isStopping = caller.isInterrupted && !message.complete
      const isTimedOut = chunk.length === 0 && this.clock.now() >= deadline
      const isDue =
        !message.complete && message.readableLength === 0 && this.clock.now() >= this.lingerDeadline
      if (isDue || isStopping || isTimedOut) await this.flush()
      if (isStopping) throw new LogloomError('SHUTTING_DOWN', 'the broker is shutting down')
      if (isTimedOut)
        throw invalid(
          `no data received for ${messageTimeoutMs} ms (messageTimeoutMs)`,
          'send an empty line periodically to keep the request open',
        )
      if (chunk.length > 0) deadline = this.clock.now() + messageTimeoutMs
    }
    await this.split(text.end())
    if (this.partialBytes > 0) await this.endLine()
    await this.flush()
  }

  private async split(chunk: Uint8Array): Promise<void> {
    if (chunk.length === 0) return
    let from = 0
    for (let end = chunk.indexOf(10); end >= 0; end = chunk.indexOf(10, from)) {
      this.extendLine(chunk.subarray(from, end))
      await this.endLine()
      from = end + 1
    }
    this.extendLine(chunk.subarray(from))
  }

  /** While memory is short, the complete lines are written before more is read. */
  private async waitForMemory(): Promise<void> {
    const { input } = this.http
    input.partialBytes = this.partialBytes
    input.pendingBytes = this.bytes
    if (input.memory.update()) return
    await this.flush()
    await input.waitForMemory()
    this.lineDeadline = undefined
  }

  private extendLine(bytes: Uint8Array): void {
    const { bytesMax, name } = this.limit
    this.partialLine.push(bytes)
    this.partialBytes += bytes.length
    if (this.partialBytes > bytesMax)
      throw invalid(`line ${this.lines + 1} has more than ${bytesMax} bytes (${name})`)
    const { frameBytesMax, messageTimeoutMs } = this.http.context.settings
    if (this.partialBytes <= frameBytesMax) return
    this.lineDeadline ??= this.clock.now() + messageTimeoutMs
    if (this.clock.now() > this.lineDeadline)
      throw invalid(
        `line ${this.lines + 1} was not complete within ${messageTimeoutMs} ms (messageTimeoutMs)`,
      )
  }

  private async endLine(): Promise<void> {
    const line = Buffer.concat(this.partialLine.splice(0))
    this.partialBytes = 0
    this.lineDeadline = undefined
    const { input } = this.http
    input.partialBytes = 0
    input.pendingBytes = this.bytes + line.length
    input.memory.onRequest(line.length)
    await this.addLine(line)
    if (line.length > this.http.context.settings.frameBytesMax) await this.flush()
  }

  private async addLine(line: Buffer): Promise<void> {
    const label = `line ${this.lines + 1}`
    const text = toUtf8(line, label)
    const from = skipBlanks(text, 0, text.length)
    if (text[from] === 0x5b)
      throw invalid(
        `${label} begins an array, but atomic=false takes one record per line`,
        oneLineHint,
      )
    if (from < text.length) {
      if (this.part.length >= partRecordsMax || this.bytes + line.length > partBytesMax)
        await this.flush()
      this.part.push(await runSliced(parseLine(text, from, this.topic, label, oneLineHint)))
      this.bytes += line.length
      this.lingerDeadline = Math.min(this.lingerDeadline, this.clock.now() + partLingerMs)
    }
    this.lines++
  }

  private async flush(): Promise<void> {
    const { http, part: records, bytes } = this
    if (records.length === 0) return
    this.part = []
    this.bytes = 0
    this.lingerDeadline = Number.POSITIVE_INFINITY
    const reply = await http.call('publish', { records }, { bytes })
    http.input.pendingBytes = 0
    http.input.memory.update()
    const line = `${JSON.stringify({ lines: this.lines, ...toResponseBody(reply) })}\n`
    if (this.deferredLines === undefined) await this.send(line)
    else if (this.deferredLines.push(line) > deferredLinesMax) this.deferredLines.shift()
  }

  private async sendDeferredLines(): Promise<void> {
    if (this.deferredLines?.length) await this.send(this.deferredLines.splice(0).join(''))
  }

  private send(lines: string): Promise<void> {
    const { http } = this
    if (!http.response.headersSent)
      http.response.writeHead(200, {
        'content-type': 'application/x-ndjson',
        'cache-control': 'no-store',
      })
    return http.write(lines)
  }
}

function toResponseBody(reply: Frame): object {
  const { offsets = [], timestamp } = reply as {
    readonly offsets?: readonly { readonly partition: number; readonly offset: number }[]
    readonly timestamp?: number
  }
  const records = offsets.map(({ partition, offset }) => ({ partition, offset }))
  return { records, ...(timestamp === undefined ? {} : { timestamp }) }
}
