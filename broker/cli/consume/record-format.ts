// Compiles an output template with kcat-style placeholders into a list of writers.
//
//   %t topic   %p partition   %o offset   %k key   %v, %s value   %h headers a=b,c=d
//   %T timestamp in ms   %K key length   %S value length
//
// Guarantees: keys and values are written byte for byte. As in kcat, null prints nothing and has length -1.
// With `--decode`, they are JSON or escaped bytes instead, and safe for a terminal.

import type { Decoded, DecodedFields } from '../../../wire/schemas.ts'
import { escapedByte, supportedEscapes } from '../base/escapes.ts'
import { UsageError } from '../base/exit-codes.ts'
import { printableBytes, printableLine, printableSource } from '../base/printable.ts'
import type { ByteSink } from './byte-sink.ts'

/** The fields that a template can print. */
export interface FormattableRecord {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly timestamp: number
  readonly key: Uint8Array | null
  readonly value: Uint8Array | null
  readonly headers: readonly (readonly [string, Uint8Array])[]
}

/** `decoded` is given with `--decode`. */
export type RecordWriter = (
  record: FormattableRecord,
  sink: ByteSink,
  decoded?: DecodedFields,
) => void

const writeKey: RecordWriter = ({ key }, sink, decoded) =>
  key && (decoded ? sink.text(decodedText(key, decoded.key)) : sink.bytes(key))

const writeValue: RecordWriter = ({ value }, sink, decoded) =>
  value && (decoded ? sink.text(decodedText(value, decoded.value)) : sink.bytes(value))

const decodedText = (bytes: Uint8Array, decoded: Decoded): string =>
  decoded?.json === undefined ? printableBytes(bytes) : printableSource(decoded.json)

const placeholders: Readonly<Record<string, RecordWriter>> = {
  t: (record, sink) => sink.text(record.topic),
  p: (record, sink) => sink.text(String(record.partition)),
  o: (record, sink) => sink.text(String(record.offset)),
  k: writeKey,
  v: writeValue,
  s: writeValue,
  h: (record, sink, decoded) => {
    for (const [i, [name, value]] of record.headers.entries()) {
      sink.text(`${i === 0 ? '' : ','}${decoded ? printableLine(name) : name}=`)
      if (decoded) sink.text(printableBytes(value))
      else sink.bytes(value)
    }
  },
  T: (record, sink) => sink.text(String(record.timestamp)),
  K: (record, sink) => sink.text(String(record.key?.length ?? -1)),
  S: (record, sink) => sink.text(String(record.value?.length ?? -1)),
}

/** Compiles a template. @throws UsageError for an unknown placeholder or escape */
export function compileFormat(format: string): RecordWriter {
  const writers: RecordWriter[] = []
  let literal: number[] = []
  const flush = (): void => {
    if (literal.length === 0) return
    const bytes = Uint8Array.from(literal)
    writers.push((_, sink) => sink.bytes(bytes))
    literal = []
  }
  const push = (text: string): void => {
    // No spread: a template can be longer than the argument limit of a call.
    for (const byte of Buffer.from(text)) literal.push(byte)
  }
  for (const token of format.match(/%.?|\\x[0-9a-fA-F]{2}|\\.?|[^%\\]+/gsu) ?? []) {
    if (token.startsWith('%') && token !== '%%') {
      const writer = placeholders[token.slice(1)]
      if (!writer)
        throw unknown('placeholder', token, `%${Object.keys(placeholders).join(' %')} %%`)
      flush()
      writers.push(writer)
    } else if (token.startsWith('\\')) {
      const byte = escapedByte(token)
      if (byte === undefined) throw unknown('escape', token, supportedEscapes)
      literal.push(byte)
    } else {
      push(token === '%%' ? '%' : token)
    }
  }
  flush()
  return (record, sink, decoded) => {
    for (const write of writers) write(record, sink, decoded)
  }
}

function unknown(kind: string, token: string, supported: string): UsageError {
  return new UsageError(`unknown ${kind} ${JSON.stringify(token)} in -f`, `supported: ${supported}`)
}
