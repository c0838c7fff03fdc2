// The decoder process. It parses schemas and decodes payloads for the broker, and exits when its IPC channel closes.

import { createContext, Script } from 'node:vm'
import type { SchemaSource } from '../registry-client.ts'
import { compileAvro } from './avro.ts'
import { compileJsonSchema } from './json-schema.ts'
import { type CompiledSchema, JsonWriter } from './json-writer.ts'
import { decodeTimeoutMs, type Result, responseLength, type WorkerRequest } from './messages.ts'
import { compileProtobuf } from './protobuf.ts'

/** A response ends after this time, so that other readers are not starved. */
const responseMs = 50
const errorLengthMax = 200

const decoders = new Map<number, CompiledSchema>()
const context = createContext({ task: (): void => {} }) as { task: () => void }
const callTask = new Script('task()')

// Signals to the process group are for the broker, which may still be serving readers.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => {})
process.on('message', (request: WorkerRequest) => {
  const results: Result[] = []
  context.task = () => handle(request, results)
  try {
    callTask.runInContext(context, { timeout: decodeTimeoutMs })
  } catch {
    results.push({ error: `it took more than ${decodeTimeoutMs} ms (decodeTimeoutMs)` })
  }
  process.send?.(results)
})

function handle(request: WorkerRequest, results: Result[]): void {
  if ('load' in request) {
    results.push(attempt(() => decoders.set(request.load, compile(request.source))))
    return
  }
  const { schemas, ends, bytes, isForTypes } = request
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  const deadline = performance.now() + responseMs
  let length = 0
  for (const [i, schema] of schemas.entries()) {
    const { decode, fieldTypes } = decoders.get(schema) as CompiledSchema
    const payload = buffer.subarray(ends[i - 1] ?? 0, ends[i])
    const result = attempt(out =>
      isForTypes ? out.write(JSON.stringify(fieldTypes(payload))) : decode(payload, out),
    )
    results.push(result)
    length += typeof result === 'string' ? result.length : 0
    if (length >= responseLength || performance.now() >= deadline) return
  }
}

function attempt(work: (out: JsonWriter) => unknown): Result {
  try {
    const out = new JsonWriter()
    work(out)
    return out.toString()
  } catch (error) {
    return { error: (error as Error).message.slice(0, errorLengthMax) }
  }
}

function compile(source: SchemaSource): CompiledSchema {
  if (source.type === 'AVRO') return compileAvro(source)
  return source.type === 'PROTOBUF' ? compileProtobuf(source) : compileJsonSchema(source)
}
