// The rules that a Protobuf file must follow beyond its syntax. They apply to text and to descriptors.

import { isFieldSet } from '@bufbuild/protobuf'
import * as wkt from '@bufbuild/protobuf/wkt'
import type { Declaration } from '../proto-names.ts'
import { fieldNumberMax, type Range } from '../proto-text.ts'
import { isIdentifier } from '../proto-tokens.ts'

type Field = wkt.FieldDescriptorProto
type Symbols = ReadonlyMap<string, Declaration>

const { FieldDescriptorProto_Label: Label, FieldDescriptorProto_Type: Type } = wkt
const nameLengthMax = 512

export const hasDefault = (field: Field): boolean =>
  isFieldSet(field, wkt.FieldDescriptorProtoSchema.field.defaultValue)

/** The index of a field's oneof, unless it has none or is only `optional`. */
export const oneofOf = (field: Field): number | undefined =>
  isFieldSet(field, wkt.FieldDescriptorProtoSchema.field.oneofIndex) && !field.proto3Optional
    ? field.oneofIndex
    : undefined

export const scalarName = ({ type }: Field): string => Type[type].toLowerCase()

function check(condition: boolean, reason: string): asserts condition {
  if (!condition) throw new Error(reason)
}

export function checkFile(file: wkt.FileDescriptorProto): void {
  const { syntax, dependency } = file
  check(['', 'proto2', 'proto3', 'editions'].includes(syntax), `the syntax "${syntax}" is unknown`)
  checkLength(file.package)
  check(
    file.package === '' || file.package.split('.').every(isIdentifier),
    `the package "${file.package}" is invalid`,
  )
  for (const i of [...file.publicDependency, ...file.weakDependency])
    check(i in dependency, `the descriptor has no import ${i}`)
}

export function checkLength({ length }: string): void {
  check(
    length <= nameLengthMax,
    `a full name has ${length} characters, and the limit is ${nameLengthMax} (nameLengthMax)`,
  )
}

/** Type names must be resolved. */
export function checkDeclaration(
  { kind, proto }: Declaration,
  file: wkt.FileDescriptorProto,
  symbols: Symbols,
): void {
  check(isIdentifier(proto.name), `the name "${proto.name}" is invalid`)
  if (kind === 'message') checkMessage(proto)
  if (kind === 'enum') checkEnum(proto, file)
  if (kind === 'field' || kind === 'extension') checkDefault(proto, file, symbols)
  if (kind !== 'extension') return
  const { extensionRange } = (symbols.get(proto.extendee) as Declaration)
    .proto as wkt.DescriptorProto
  check(
    extensionRange.some(({ start, end }) => start <= proto.number && proto.number < end),
    `${proto.extendee.slice(1)} has no extension range with the number ${proto.number}`,
  )
}

function checkMessage(message: wkt.DescriptorProto): void {
  for (const { name, number } of message.field)
    check(
      number >= 1 && number <= fieldNumberMax,
      `the field ${name} has the number ${number}, but must have one from 1 to ${fieldNumberMax}`,
    )
  checkNumbers(message.field, message.reservedName, [
    ...message.reservedRange.map(({ start, end }) => ({
      start,
      end: end - 1,
      owner: 'a reserved range',
    })),
    ...message.extensionRange.map(({ start, end }) => ({
      start,
      end: end - 1,
      owner: 'an extension range',
    })),
  ])
  const used = new Set(
    message.field.map(field => (field.proto3Optional ? field.oneofIndex : oneofOf(field))),
  )
  for (const [i, { name }] of message.oneofDecl.entries())
    check(used.has(i), `the oneof ${name} has no fields`)
  for (const field of message.field) {
    const i = oneofOf(field)
    check(i === undefined || i in message.oneofDecl, `the oneof of ${field.name} is not declared`)
  }
  if (!message.options?.mapEntry) return
  const [key, value, other] = message.field
  check(
    key?.name === 'key' &&
      key.number === 1 &&
      value?.name === 'value' &&
      value.number === 2 &&
      !other,
    'a map entry must have only the fields key = 1 and value = 2',
  )
  check(
    key.typeName === '' && ![Type.FLOAT, Type.DOUBLE, Type.BYTES].includes(key.type),
    'the key of a map must be an integer, a bool or a string',
  )
}

function checkEnum(type: wkt.EnumDescriptorProto, file: wkt.FileDescriptorProto): void {
  const [first] = type.value
  check(first !== undefined, 'the enum has no values')
  check(
    file.syntax !== 'proto3' || first.number === 0,
    'the first value of an enum must be 0 in proto3',
  )
  const ranges = type.reservedRange.map(({ start, end }) => ({
    start,
    end,
    owner: 'a reserved range',
  }))
  checkNumbers(type.value, type.reservedName, ranges, type.options?.allowAlias)
}

/** No number may have two uses. The ranges include their ends. */
function checkNumbers(
  members: readonly { readonly name: string; readonly number: number }[],
  reservedNames: readonly string[],
  ranges: readonly (Range & { readonly owner: string })[],
  allowsAliases = false,
): void {
  const reserved = new Set(reservedNames)
  for (const { name } of members) check(!reserved.has(name), `the name ${name} is reserved`)
  const distinct = allowsAliases
    ? [...new Map(members.map(each => [each.number, each])).values()]
    : members
  const uses = distinct
    .map(({ name, number }) => ({ start: number, end: number, owner: name }))
    .concat(ranges)
    .sort((a, b) => a.start - b.start)
  for (const [i, { start, end, owner }] of uses.entries()) {
    check(start <= end, `${owner} starts at ${start}, after its end`)
    const previous = uses[i - 1]
    check(
      previous === undefined || previous.end < start,
      `the number ${start} is used by both ${previous?.owner} and ${owner}`,
    )
  }
}

function checkDefault(field: Field, file: wkt.FileDescriptorProto, symbols: Symbols): void {
  if (!hasDefault(field)) return
  check(file.syntax !== 'proto3', 'proto3 has no explicit defaults')
  check(field.label !== Label.REPEATED, 'a repeated field cannot have a default')
  const type = field.typeName.slice(1) || scalarName(field)
  check(
    isDefaultValid(field, symbols),
    `the default ${field.defaultValue.slice(0, 60)} is not of the type ${type}`,
  )
}

function isDefaultValid(field: Field, symbols: Symbols): boolean {
  const { type, typeName, defaultValue: text } = field
  if (typeName !== '') return symbols.get(`${typeName}.${text}`)?.kind === 'value'
  if (type === Type.STRING || type === Type.BYTES) return true
  if (type === Type.BOOL) return text === 'true' || text === 'false'
  if (type === Type.FLOAT || type === Type.DOUBLE)
    return /^-?(inf|nan)$/.test(text) || !Number.isNaN(Number(text))
  if (!/^-?\d{1,20}$/.test(text)) return false
  const name = scalarName(field)
  const [bits, value] = [Number(name.slice(-2)), BigInt(text)]
  return value === (/^[uf]/.test(name) ? BigInt.asUintN(bits, value) : BigInt.asIntN(bits, value))
}
