// Warns where a statement treats JSON as if it had a type. Such JSON comes from `->`, from a cast, or from a field that
// has passed through something that we do not follow, such as `list()` or a recursive CTE.

import { type Bound, isBoundJson } from './bound-plan.ts'

const orderFunction = /^([<>]=?|min|max|least|greatest|list_(reverse_)?sort|median|quantile\w*)$/
const argFunction = /^(arg_?m(in|ax)|m(in|ax)_by)/
const nullTest = /^(OPERATOR_(IS_(NOT_)?NULL|COALESCE)|count)$/

const nameOf = (node: Bound | undefined): string => node?.qname?.path.at(-1) ?? node?.type ?? ''

/** The nodes are those of the plan of `statement`. */
export function* jsonWarningsOf(nodes: readonly Bound[], statement: string): Generator<string> {
  let bytes: Buffer | undefined
  /** The source text of `a.b` or `[1]`. Undefined for anything else, also for the same with `->`. */
  const accessOf = (node: Bound | undefined): string | undefined => {
    if (nameOf(node) !== 'json_extract') return undefined
    const { query_location: from = 0, query_location_length: length = 0 } = node as Bound
    const text = (bytes ??= Buffer.from(statement)).toString('utf8', from, from + length)
    return /^$|->|json_extract|_headers/i.test(text) ? undefined : text.slice(0, 100)
  }
  for (const node of nodes) {
    const [first, second] = node.children ?? []
    const name = nameOf(node)
    if (
      (orderFunction.test(name) && isBoundJson(first)) ||
      (argFunction.test(name) && isBoundJson(second)) ||
      node.orders?.some?.(({ expression }) => isBoundJson(expression))
    )
      yield "JSON is ordered as text, in which 9 is after 10; cast it, as in (a->>'b')::double"
    if (/^\$\[\d/.test(String(second?.value?.value)) && accessOf(node) !== undefined)
      yield `${accessOf(node)} is an index into JSON, whose arrays start at 0, unlike lists; write -> to make that clear`
    if (nullTest.test(name) && accessOf(first) !== undefined)
      yield `${accessOf(first)} is JSON, whose null is a value; read it with ->> to make that a null`
  }
}
