// The SQL types for the JSON form of a Protobuf message.

import { type DescField, type DescMessage, ScalarType } from '@bufbuild/protobuf'
import { hasCustomJsonRepresentation, isWrapperDesc } from '@bufbuild/protobuf/wkt'
import type { FieldTypes } from '../../../../wire/schemas.ts'
import { fieldTypesOf, type TypeDescription } from './field-types.ts'

/** A message, a list or a map, or the name of an SQL type. */
type Type = DescMessage | DescField | string

const messageSqlTypes = new Map([
  ['confluent.type.Decimal', 'DECIMAL'],
  ['google.protobuf.Timestamp', 'TIMESTAMP WITH TIME ZONE'],
  ['google.protobuf.Duration', 'VARCHAR'],
  ['google.protobuf.FieldMask', 'VARCHAR'],
])

const scalarSqlTypes = new Map([
  [ScalarType.BOOL, 'BOOLEAN'],
  [ScalarType.BYTES, 'BLOB'],
  [ScalarType.DOUBLE, 'DOUBLE'],
  [ScalarType.FIXED64, 'HUGEINT'],
  [ScalarType.FLOAT, 'DOUBLE'],
  [ScalarType.STRING, 'VARCHAR'],
  [ScalarType.UINT64, 'HUGEINT'],
])

/** The types of a message's fields. */
export const protobufFieldTypes = (message: DescMessage): FieldTypes =>
  fieldTypesOf<Type>(message, describe)

function describe(type: Type): TypeDescription<Type> {
  if (typeof type === 'string') return { sqlType: type }
  if (type.kind === 'field')
    return { sqlType: 'JSON', [type.fieldKind === 'map' ? 'values' : 'items']: valueType(type) }
  const members = type.fields.map(field => {
    const isCollection = field.fieldKind === 'list' || field.fieldKind === 'map'
    return [field.name, isCollection ? field : valueType(field)] as const
  })
  return { sqlType: 'JSON', members }
}

/** The type of a field's value, or of each of its items. */
function valueType({ message, scalar }: DescField): Type {
  if (scalar !== undefined) return scalarSqlTypes.get(scalar) ?? 'BIGINT'
  if (message === undefined) return 'VARCHAR'
  if (isWrapperDesc(message)) return valueType(message.fields[0])
  return (
    messageSqlTypes.get(message.typeName) ??
    (hasCustomJsonRepresentation(message) ? 'JSON' : message)
  )
}
