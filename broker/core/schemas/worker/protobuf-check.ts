// Checks a message's wire types and nested lengths. `fromBinary` ignores both, so it would read wrong values from data
// that was written with another schema.

import { type DescField, type DescMessage, fromBinary, ScalarType } from '@bufbuild/protobuf'
import { BinaryReader, WireType } from '@bufbuild/protobuf/wire'

type Field = Pick<DescField, 'name' | 'number' | 'scalar' | 'message'> &
  Partial<Pick<DescField, 'fieldKind'>> & {
    readonly mapKey?: ScalarType
    readonly delimitedEncoding?: boolean
  }

/** Other scalars and enums are varints. */
const wireTypes = new Map<ScalarType | undefined, WireType>([
  [ScalarType.STRING, WireType.LengthDelimited],
  [ScalarType.BYTES, WireType.LengthDelimited],
  [ScalarType.DOUBLE, WireType.Bit64],
  [ScalarType.FIXED64, WireType.Bit64],
  [ScalarType.SFIXED64, WireType.Bit64],
  [ScalarType.FLOAT, WireType.Bit32],
  [ScalarType.FIXED32, WireType.Bit32],
  [ScalarType.SFIXED32, WireType.Bit32],
])

/** Whether `bytes` are a valid message of the type, without unknown top-level fields. */
export function matchesType(type: DescMessage, bytes: Uint8Array): boolean {
  try {
    const { $unknown = [] } = fromBinary(type, bytes)
    checkFields(type.fields, new BinaryReader(bytes), bytes.length)
    return $unknown.length === 0
  } catch {
    return false
  }
}

/** Reads up to `end` or the end of a group. Call it after `fromBinary`, which limits the depth. */
export function checkFields(fields: readonly Field[], reader: BinaryReader, end: number): void {
  while (reader.pos < end) {
    const [number, wireType] = reader.tag()
    if (wireType === WireType.EndGroup) return
    const field = fields.find(each => each.number === number)
    if (field === undefined) reader.skip(wireType, number)
    else if (!readValue(field, wireType, reader))
      throw new Error(`the data of the field ${field.name} does not match its type`)
  }
}

/** @returns whether the value has the field's type */
function readValue(field: Field, wireType: WireType, reader: BinaryReader): boolean {
  const nested = field.fieldKind === 'map' ? entryFields(field) : field.message?.fields
  const scalar = wireTypes.get(field.scalar) ?? WireType.Varint
  if (nested === undefined && wireType === scalar) {
    reader.skip(wireType)
    return true
  }
  if (nested !== undefined && field.delimitedEncoding === true) {
    if (wireType !== WireType.StartGroup) return false
    checkFields(nested, reader, reader.len)
    return true
  }
  if (wireType !== WireType.LengthDelimited) return false
  const end = reader.uint32() + reader.pos
  if (nested !== undefined) checkFields(nested, reader, end)
  else if (field.fieldKind !== 'list') return false
  else while (reader.pos < end) reader.skip(scalar)
  return reader.pos === end
}

const entryFields = ({ name, mapKey, scalar, message }: Field): readonly Field[] => [
  { name, number: 1, scalar: mapKey, message: undefined },
  { name, number: 2, scalar, message },
]
