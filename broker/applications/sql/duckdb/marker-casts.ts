// Reads from a bound plan what its markers are cast to. A marker is a string literal that stands for an untyped value.

interface PlanType {
  readonly id: string
  readonly type_info?: { alias?: string; child_type?: PlanType; width?: number; scale?: number }
}

export interface PlanNode {
  readonly type?: string
  readonly return_type?: PlanType
  readonly children?: readonly PlanNode[]
  readonly expressions?: readonly PlanNode[]
  readonly index?: number
  readonly qname?: { readonly path: readonly string[] }
  readonly function_data?: { readonly try_cast?: boolean }
  readonly value?: { readonly value?: unknown }
}

/** Markers are small numbers, because some functions evaluate their arguments while they are bound. */
export const markerPrefix = '000000000'
const markerText = /^\[?0{9}(\d+)/

/** The type of each marker that is cast, by its number. */
export function castsIn(plans: readonly PlanNode[]) {
  const casts = new Map<number, string>()
  let hasOtherBlobCast = false
  /** @returns whether the operand consists of constants */
  const assign = (operand: PlanNode, type: PlanType | undefined): boolean => {
    const element = type?.type_info?.child_type
    if (element !== undefined && operand.qname?.path.at(-1) === 'list_value')
      return (operand.children ?? []).map(each => assign(each, element)).every(Boolean)
    const [, index] = markerText.exec(String(operand.value?.value)) ?? []
    const name = type && nameOf(type)
    if (index !== undefined && name !== undefined)
      casts.set(Number(index), casts.get(Number(index)) ?? name)
    return operand.value !== undefined
  }
  /** With the expressions that its references stand for, if it converts the select list of an `INSERT`. */
  const pending: [unknown, (readonly PlanNode[] | undefined)?][] = [[plans]]
  for (const [value, inherited] of pending) {
    if (typeof value !== 'object' || value === null) continue
    const { type, return_type, children = [], function_data } = value as PlanNode
    const [first = {}] = children
    const isConversion = type === 'LOGICAL_PROJECTION' && first.type === type
    const inputs = isConversion
      ? first.expressions
      : String(type).startsWith('LOGICAL')
        ? []
        : inherited
    for (const child of Object.values(value)) pending.push([child, inputs])
    if (type !== 'OPERATOR_CAST') continue
    const operand = (first.type === 'BOUND_REF' && inputs?.[first.index ?? 0]) || first
    if (assign(operand, return_type) || function_data?.try_cast === true) continue
    hasOtherBlobCast ||= has(return_type, 'BLOB') && has(first.return_type, 'VARCHAR')
  }
  return { casts, hasOtherBlobCast }
}

const has = (type: PlanType | undefined, id: string): boolean =>
  JSON.stringify(type ?? {}).includes(`"id":"${id}"`)

/** Undefined for the types with members. */
export function nameOf({ id, type_info: info }: PlanType): string | undefined {
  if (info === undefined || info.alias) return info?.alias ?? id
  if (id === 'DECIMAL') return `DECIMAL(${info.width},${info.scale ?? 0})`
  const element = /^(LIST|ARRAY)$/.test(id) && info.child_type && nameOf(info.child_type)
  return element ? `${element}[]` : undefined
}
