// The schema notation for Kafka messages. Each type reads and writes its values in the reader's or writer's version.
//
//   struct({ name: string, partitions: arrayOf(int32), rack: since(1, nullableString, null) })
//
// TypeScript infers the message type from the schema. A field that a version lacks is read as its fallback and is not
// written, so handlers deal only with the newest version. Fields with a fallback may be omitted when writing.

import { KafkaFormatError, type KafkaReader } from './reader.ts'
import { KafkaWriter } from './writer.ts'

export interface Type<T, In = T> {
  read(reader: KafkaReader): T
  write(writer: KafkaWriter, value: In): void
  /** Incremental variants, for values that may be large. */
  readSteps?(reader: KafkaReader): Generator<void, T>
  writeSteps?(writer: KafkaWriter, value: In): Generator<void, void>
  /** With `writeSteps`: true if the value needs no steps, because its arrays are empty. That saves the generators. */
  isShort?(value: In): boolean
}

/** A field that some versions lack. */
export interface Optional<T, In = T> extends Type<T, In> {
  readonly fallback: In & T
  /** The tag, if this is a tagged field. */
  readonly tag?: number
  isIn(version: number): boolean
}

type AnyType = Type<unknown, never>

export type Fields = Readonly<Record<string, AnyType>>

/** The type of a read value. */
export type Value<T> = T extends Type<infer Out, never> ? Out : never
/** The type of a value to write. */
export type Input<T> = T extends Type<unknown, infer In> ? In : never

type OptionalKeys<F> = {
  [K in keyof F]: F[K] extends { readonly fallback: unknown } ? K : never
}[keyof F]

type StructValue<F> = { readonly [K in keyof F]: Value<F[K]> }
type StructInput<F> = { readonly [K in Exclude<keyof F, OptionalKeys<F>>]: Input<F[K]> } & {
  readonly [K in OptionalKeys<F>]?: Input<F[K]>
}

export const int8: Type<number> = {
  read: reader => reader.int8(),
  write: (writer, value) => writer.int8(value),
}
export const int16: Type<number> = {
  read: reader => reader.int16(),
  write: (writer, value) => writer.int16(value),
}
export const uint16: Type<number> = {
  read: reader => reader.uint16(),
  write: (writer, value) => writer.uint16(value),
}
export const int32: Type<number> = {
  read: reader => reader.int32(),
  write: (writer, value) => writer.int32(value),
}
export const int64: Type<number> = {
  read: reader => reader.int64(),
  write: (writer, value) => writer.int64(value),
}
export const float64: Type<number> = {
  read: reader => reader.float64(),
  write: (writer, value) => writer.float64(value),
}
export const boolean: Type<boolean> = {
  read: reader => reader.int8() !== 0,
  write: (writer, value) => writer.int8(value ? 1 : 0),
}
/** 32 hexadecimal digits. */
export const uuid: Type<string> = {
  read: reader => reader.uuid(),
  write: (writer, value) => writer.uuid(value),
}
export const nullableString: Type<string | null> = {
  read: reader => reader.string(),
  write: (writer, value) => writer.string(value),
}
export const string: Type<string> = {
  read: reader => notNull(reader.string()),
  write: (writer, value) => writer.string(value),
}
/** A string that may be null from version `from` on. Older versions get '' instead. */
export function nullableStringSince(from: number): Type<string | null> {
  return {
    read: reader => (reader.version < from ? string : nullableString).read(reader),
    write: (writer, value) => writer.string(writer.version < from ? (value ?? '') : value),
  }
}
export const bytes: Type<Uint8Array> = {
  read: reader => notNull(reader.data()),
  write: (writer, value) => writer.data(value),
}
/** Consecutive batches, written as chunks. Never written as null, because clients reject that. */
export const records: Type<Uint8Array, readonly Uint8Array[]> = {
  read: reader => reader.data() ?? Buffer.alloc(0),
  write: (writer, chunks) => {
    writer.dataLength(chunks.reduce((sum, chunk) => sum + chunk.length, 0))
    for (const chunk of chunks) writer.raw(chunk)
  },
}
/** The batches of a Produce request, written as one buffer or as chunks. */
export const nullableRecords: Type<Uint8Array | null, Uint8Array | readonly Uint8Array[] | null> = {
  read: reader => reader.plainData(),
  write: (writer, value) =>
    value === null || value instanceof Uint8Array
      ? writer.data(value)
      : records.write(writer, value),
}

export function nullableArrayOf<T, In>(
  item: Type<T, In>,
): Required<Type<readonly T[] | null, readonly In[] | null>> {
  return {
    read: reader => {
      const length = reader.arrayLength()
      if (length < 0) return null
      const items: T[] = []
      for (let i = 0; i < length; i++) items.push(item.read(reader))
      return items
    },
    write: (writer, items) => {
      writer.arrayLength(items?.length ?? -1)
      if (items !== null) for (const each of items) item.write(writer, each)
    },
    *readSteps(reader) {
      const length = reader.arrayLength()
      if (length < 0) return null
      const items: T[] = []
      for (let i = 0; i < length; i++) {
        items.push(item.readSteps === undefined ? item.read(reader) : yield* item.readSteps(reader))
        if (reader.shouldYield()) yield
      }
      return items
    },
    isShort: items => items === null || items.length === 0,
    *writeSteps(writer, items) {
      writer.arrayLength(items?.length ?? -1)
      for (const each of items ?? []) {
        if (item.writeSteps === undefined || item.isShort?.(each) === true) item.write(writer, each)
        else yield* item.writeSteps(writer, each)
        if (writer.shouldYield()) yield
      }
    },
  }
}

export function arrayOf<T, In>(item: Type<T, In>): Type<readonly T[], readonly In[]> {
  const nullable = nullableArrayOf(item)
  return {
    ...nullable,
    read: reader => notNull(nullable.read(reader)),
    *readSteps(reader) {
      return notNull(yield* nullable.readSteps(reader))
    },
  }
}

export const structArray = <F extends Fields>(fields: F) => arrayOf(struct(fields))
export const nullableStructArray = <F extends Fields>(fields: F) => nullableArrayOf(struct(fields))

export function nullableStruct<F extends Fields>(
  fields: F,
): Type<StructValue<F> | null, StructInput<F> | null> {
  const inner = struct(fields)
  return {
    read: reader => (reader.int8() < 0 ? null : inner.read(reader)),
    write: (writer, value) => {
      writer.int8(value === null ? -1 : 1)
      if (value !== null) inner.write(writer, value)
    },
  }
}

/** A field that exists in versions `[from, to]`. */
export function between<T, In>(
  from: number,
  to: number,
  type: Type<T, In>,
  fallback: In & T,
): Optional<T, In> {
  const isIn = (version: number): boolean => version >= from && version <= to
  return { ...type, fallback, isIn }
}

export function since<T, In>(from: number, type: Type<T, In>, fallback: In & T): Optional<T, In> {
  return between(from, Number.POSITIVE_INFINITY, type, fallback)
}

export function until<T, In>(to: number, type: Type<T, In>, fallback: In & T): Optional<T, In> {
  return between(0, to, type, fallback)
}

/** A field that exists in all versions and may be omitted when writing. */
export function withDefault<T, In>(fallback: In & T, type: Type<T, In>): Optional<T, In> {
  return between(0, Number.POSITIVE_INFINITY, type, fallback)
}

/** A tagged field, written only if it differs from the fallback. */
export function tagged<T, In>(
  tag: number,
  from: number,
  type: Type<T, In>,
  fallback: In & T,
): Optional<T, In> {
  return { ...since(from, type, fallback), tag }
}

interface Field {
  readonly name: string
  readonly type: Type<unknown, unknown>
  /** Absent for fields of every version. */
  readonly optional: Optional<unknown, unknown> | undefined
}

export function struct<F extends Fields>(fields: F): Type<StructValue<F>, StructInput<F>> {
  const members = Object.entries(fields).map(([name, type]): Field => {
    const any = type as Type<unknown, unknown>
    return {
      name,
      type: any,
      optional: 'isIn' in any ? (any as Optional<unknown, unknown>) : undefined,
    }
  })
  const plain = members.filter(({ optional }) => optional?.tag === undefined)
  const tags = members.filter(({ optional }) => optional?.tag !== undefined)
  // A template with all fields: adding them one by one would copy each of up to 100,000 objects repeatedly.
  const blank: Readonly<Record<string, unknown>> = Object.fromEntries(
    Object.keys(fields).map(name => [name, undefined]),
  )
  const readTail = (reader: KafkaReader, value: Record<string, unknown>): StructValue<F> => {
    for (const { name, optional } of tags) value[name] = optional?.fallback
    if (reader.flexible) readTags(reader, tags, value)
    return value as StructValue<F>
  }
  const type: Type<StructValue<F>, StructInput<F>> = {
    read: reader => {
      const value = { ...blank }
      for (const { name, type: of, optional } of plain)
        value[name] =
          optional === undefined || optional.isIn(reader.version)
            ? of.read(reader)
            : optional.fallback
      return readTail(reader, value)
    },
    write: (writer, value) => {
      const input = value as Readonly<Record<string, unknown>>
      for (const { name, type: of, optional } of plain) {
        if (optional?.isIn(writer.version) === false) continue
        const field = input[name]
        of.write(writer, field === undefined ? optional?.fallback : field)
      }
      if (writer.flexible) writeTags(writer, tags, input)
    },
  }
  const stepped = plain.filter(({ type: of }) => of.readSteps !== undefined)
  if (stepped.length === 0) return type
  return {
    ...type,
    isShort: value => {
      for (const { name, type: of, optional } of stepped) {
        const field = (value as Readonly<Record<string, unknown>>)[name]
        if (of.isShort?.(field === undefined ? optional?.fallback : field) !== true) return false
      }
      return true
    },
    *readSteps(reader) {
      const value = { ...blank }
      for (const { name, type: of, optional } of plain) {
        if (optional?.isIn(reader.version) === false) value[name] = optional.fallback
        else
          value[name] = of.readSteps === undefined ? of.read(reader) : yield* of.readSteps(reader)
      }
      return readTail(reader, value)
    },
    *writeSteps(writer, value) {
      const input = value as Readonly<Record<string, unknown>>
      for (const { name, type: of, optional } of plain) {
        if (optional?.isIn(writer.version) === false) continue
        const field = input[name] === undefined ? optional?.fallback : input[name]
        if (of.writeSteps === undefined) of.write(writer, field)
        else yield* of.writeSteps(writer, field)
      }
      if (writer.flexible) writeTags(writer, tags, input)
    },
  }
}

/** Reads the count, then the tag, length and content of each field. Unknown tags are skipped. */
function readTags(
  reader: KafkaReader,
  tags: readonly Field[],
  value: Record<string, unknown>,
): void {
  for (let count = reader.tagCount(); count > 0; count--) {
    const tag = reader.uvarint()
    const length = reader.uvarint()
    const member = tags.find(
      ({ optional }) => optional?.tag === tag && optional.isIn(reader.version),
    )
    if (member === undefined) {
      reader.take(length)
      continue
    }
    const end = reader.remaining - length
    value[member.name] = member.type.read(reader)
    if (reader.remaining !== end)
      throw new KafkaFormatError(
        `tagged field ${member.name} does not match its length of ${length} bytes`,
      )
  }
}

function writeTags(
  writer: KafkaWriter,
  tags: readonly Field[],
  value: Readonly<Record<string, unknown>>,
): void {
  const present: Field[] = []
  for (const tag of tags) {
    const field = value[tag.name]
    if (
      field !== undefined &&
      field !== tag.optional?.fallback &&
      tag.optional?.isIn(writer.version)
    )
      present.push(tag)
  }
  writer.uvarint(present.length)
  for (const { name, type, optional } of present) {
    const content = new KafkaWriter(writer.version, true)
    type.write(content, value[name])
    writer.uvarint(optional?.tag ?? 0)
    writer.uvarint(content.length)
    for (const chunk of content.chunks()) writer.raw(chunk)
  }
}

function notNull<T>(value: T | null): T {
  if (value === null) throw new KafkaFormatError('null in a non-nullable field')
  return value
}

/** The error of a response, or of one of its elements. */
export const errorFields = { errorCode: int16, errorMessage: withDefault(null, nullableString) }
