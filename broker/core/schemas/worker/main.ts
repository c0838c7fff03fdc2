// The decoder process. It parses and compares schemas, and decodes payloads. It exits when its IPC channel closes.

import { createContext, Script } from 'node:vm'
import type { SchemaSource } from '../registry-client.ts'
import { compileAvro } from './avro.ts'
import { compileJsonSchema } from './json-schema.ts'
import { type CompiledSchema, JsonWriter } from './json-writer.ts'
import {
  decodeTimeoutMs,
  type LoadedReader,
  lengthOf,
  type Result,
  responseLength,
  type SchemaCheck,
  type WorkerRequest,
} from './messages.ts'
import { compileProtobuf } from './protobuf.ts'
import { canonicalText, incompatibilities, serializedDescriptor } from './registry/formats.ts'
import { resolverFor } from './resolver.ts'

/** A response ends after this time, so that other readers are not starved. */
const responseMs = 50
const errorLengthMax = 500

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
  if ('check' in request) {
    results.push(attempt(out => out.write(JSON.stringify(check(request)))))
    return
  }
  if ('load' in request) {
    results.push(attempt(() => decoders.set(request.load, compile(request.source))))
    return
  }
  const { schemas, ends, bytes, isForTypes, readers } = request
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  const deadline = performance.now() + responseMs
  let length = 0
  for (const [i, schema] of schemas.entries()) {
    const writer = decoders.get(schema) as CompiledSchema
    const payload = buffer.subarray(ends[i - 1] ?? 0, ends[i])
    let result: Result = attempt(out =>
      isForTypes
        ? out.write(JSON.stringify(writer.fieldTypes(payload)))
        : writer.decode(payload, out),
    )
    if (typeof result === 'string' && readers.has(schema))
      result = resolve(writer, payload, result, readers.get(schema) ?? [], isForTypes)
    results.push(result)
    length += lengthOf(result)
    if (length >= responseLength || performance.now() >= deadline) return
  }
}

function check(request: SchemaCheck): string | readonly string[] {
  if (request.check === 'canonicalText')
    return canonicalText(request.source, request.normalize, request.isNew)
  if (request.check === 'serializedDescriptor') return serializedDescriptor(request.source)
  return incompatibilities(request.reader, request.writer)
}

function resolve(
  writer: CompiledSchema,
  payload: Buffer,
  json: string,
  readers: readonly LoadedReader[],
  isForTypes: boolean,
): Result {
  for (const { handle, index: reader, isSameSubject } of readers) {
    const text = attempt(out => {
      const resolver = resolverFor(
        writer,
        payload,
        decoders.get(handle) as CompiledSchema,
        isSameSubject,
      )
      if (resolver)
        out.write(isForTypes ? JSON.stringify(resolver.fieldTypes()) : resolver.convert(json))
    })
    if (typeof text !== 'string') return { json, resolution: { reader, ...text } }
    if (text !== '') return { json, resolution: text === json ? { reader } : { reader, text } }
  }
  return json
}

function attempt(work: (out: JsonWriter) => unknown): string | { error: string } {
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
