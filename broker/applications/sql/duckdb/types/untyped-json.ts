// Rejects a statement that treats JSON as if it had a type, which would give a wrong result. Such JSON comes from `->`,
// from a cast, or from a field whose lineage is unknown.

import { sqlError } from '../../session/errors.ts'
import { type Bound, isBoundJson } from './bound-plan.ts'

const orderFunction = /^([<>]=?|min|max|least|greatest|list_(reverse_)?sort|median|quantile\w*)$/
const argFunction = /^(arg_?m(in|ax)|m(in|ax)_by)/
const nullTest = /^(OPERATOR_(IS_(NOT_)?NULL|COALESCE)|count)$/

const nameOf = (node: Bound | undefined): string => node?.qname?.path.at(-1) ?? node?.type ?? ''

const textFunction = /^(len|length|strlen|upper|lower|contains)$/
const acceptsJson =
  /json|^(->>?|[=<>!]+|__cast|logloom_\w+|list_value|struct_pack|row|typeof|hash)$/

/** The nodes are those of the plan of `statement`. @throws SQL_ERROR */
export function rejectUntypedJson(nodes: readonly Bound[], statement: string): void {
  let bytes: Buffer | undefined
  const sourceOf = ({
    query_location: from = 0,
    query_location_length: length = 0,
  }: Bound): string =>
    (bytes ??= Buffer.from(statement)).toString('utf8', from, from + Math.min(length, 100))
  /** The source text of `a.b` or `[1]`. Undefined for anything else, also for the same with `->`. */
  const accessOf = (node: Bound | undefined): string | undefined =>
    node === undefined ||
    nameOf(node) !== 'json_extract' ||
    /^$|->|json_extract|_headers/i.test(sourceOf(node))
      ? undefined
      : sourceOf(node)
  const report = (message: string, hint: string): never => {
    throw sqlError('dataException', message, hint)
  }
  for (const node of nodes) {
    const [first, second] = node.children ?? []
    const name = nameOf(node)
    if (
      (orderFunction.test(name) && isBoundJson(first)) ||
      (argFunction.test(name) && isBoundJson(second)) ||
      node.orders?.some?.(({ expression }) => isBoundJson(expression))
    ) {
      report(
        'JSON would be ordered as text, in which 9 is after 10',
        "cast it, as in (a->>'b')::double",
      )
    }
    const isIndex = /^\$\[\d/.test(String(second?.value?.value))
    if (isIndex && accessOf(node) !== undefined)
      report(
        `${accessOf(node)} is an index into JSON, whose arrays start at 0, unlike lists`,
        'write -> to make that clear',
      )
    if (nullTest.test(name) && accessOf(first) !== undefined)
      report(
        `${accessOf(first)} is JSON, whose null is a value`,
        'read it with ->> to make that a null',
      )
    if (node.type !== 'BOUND_FUNCTION' || acceptsJson.test(name)) continue
    for (const child of node.children ?? []) {
      const isImplicit =
        child.type === 'OPERATOR_CAST' && !/^(::|(try_)?cast)/i.test(sourceOf(child))
      const operand =
        isImplicit && child.return_type?.id === 'VARCHAR' ? child.children?.[0] : child
      if (isBoundJson(operand) && (textFunction.test(name) || accessOf(operand) !== undefined))
        report(
          `${accessOf(operand) ?? `the argument of ${name}()`} is JSON, and is read with its quotes and brackets`,
          'read a string with ->>, count items with json_array_length(), or cast it with ::text',
        )
    }
  }
}
