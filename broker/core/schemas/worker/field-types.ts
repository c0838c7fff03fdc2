// Builds the `FieldTypes` of a schema of any format, within limits on their depth and number.

import type { FieldType, FieldTypes, NestedTypes } from '../../../../wire/schemas.ts'

/** One level of a type. `T` is the format's own representation, which MUST be the same object for the same type. */
export interface TypeDescription<T> {
  readonly sqlType: string | null
  readonly members?: readonly (readonly [name: string, type: T])[] | undefined
  readonly items?: T | undefined
  readonly values?: T | undefined
}

const nestedDepthMax = 16
const nestedTypesMax = 5000

/** Lists all members of `root`. A type that contains itself or exceeds a limit gets no nested types. */
export function fieldTypesOf<T>(root: T, describe: (type: T) => TypeDescription<T>): FieldTypes {
  let remaining = nestedTypesMax
  const list = (members: TypeDescription<T>['members'], path: readonly T[]): FieldTypes =>
    members?.map(([name, type]) => [name, ...typeAt(type, path)]) ?? []
  const typeAt = (type: T, parents: readonly T[]): FieldType => {
    const { sqlType, members, items, values } = describe(type)
    const count = members?.length ?? Number((items ?? values) !== undefined)
    const isTooLarge = count > remaining || parents.length > nestedDepthMax
    if (count === 0 || isTooLarge || parents.includes(type)) return [sqlType]
    remaining -= count
    const path = [...parents, type]
    let nested: NestedTypes
    if (members !== undefined) nested = { members: list(members, path) }
    else if (items !== undefined) nested = { items: typeAt(items, path) }
    else nested = { values: typeAt(values as T, path) }
    return [sqlType, nested]
  }
  return list(describe(root).members, [root])
}
