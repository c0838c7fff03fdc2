// Declares the relations and files of a statement as empty tables, rewrites it for their types, and plans it.

import { namesIn, quoteName } from '../session/lexer.ts'
import type { Job } from '../session/messages.ts'
import { query, withPrepared } from './duckdb.ts'
import { hideEmptyNeedles } from './empty-needles.ts'
import { isFileScan } from './file-scans.ts'
import { openFiles } from './files.ts'
import { withLiterals } from './parameters.ts'
import { type Plan, planOf } from './plan.ts'
import { translateStrings } from './postgres/strings.ts'
import { translateSyntax } from './postgres/translate.ts'
import { declareRelations, type TypedRelation } from './relations.ts'
import { beginScans } from './scan.ts'
import { withoutPivotLists, withPivotLists } from './syntax/pivot.ts'
import {
  integerOf,
  isWrite,
  type Node,
  nodesOf,
  numberLiteral,
  parse,
  render,
  replace,
  rewrite,
} from './syntax/tree.ts'
import { boundNodesOf } from './types/bound-plan.ts'
import { forgetSpellings } from './types/canonical-json.ts'
import { makeExact, numericOperands, suspectCastOf } from './types/implicit-casts.ts'
import { jsonWarningsOf } from './types/json-warnings.ts'
import { membersMax } from './types/shape.ts'
import { convertFields } from './types/statement-fields.ts'
import { FieldConverter, nameOf } from './types/typed-fields.ts'
import { searchRecordsMax, type Widening } from './types/widening.ts'

export interface Prepared {
  readonly text: string
  readonly relations: readonly TypedRelation[]
  /** Undefined for a job that only describes. */
  readonly plan: Plan | undefined
  readonly readsFile: boolean
  /** Whether a record may still widen a type. */
  readonly hasChecks: boolean
  /** For after the statement has run. */
  warnings(): string[]
}

/** @returns undefined if it has widened a type, so that the job must start over */
export async function prepare(
  job: Job,
  statement: string,
  widening: Widening,
): Promise<Prepared | undefined> {
  const { values } = job
  const plain = await parse(statement)
  const listed = plain === undefined ? withPivotLists(statement) : statement
  const tree = listed === statement ? plain : await parse(listed)
  const isPivot = tree !== plain
  const writes = tree !== undefined && isWrite(tree)
  const isExhaustive = job.isExhaustive === true || job.output !== undefined
  const createsTable = isExhaustive && job.type === 'describe'
  const asJson = writes ? ['null', 'mixed'] : createsTable ? ['mixed'] : []
  const declaration = { names: namesIn(statement), widening, asJson }
  forgetSpellings()
  beginScans({ canWiden: () => widening.canWidenScan, isStrict: writes || isExhaustive })
  const relations = await declareRelations(job.relations, declaration)

  const source = { ...job, text: listed }
  const isTranslated = tree !== undefined && (await translateSyntax(source, tree, relations))
  let converter = new FieldConverter()
  const isRewritten =
    tree !== undefined &&
    (await rewrite(tree, async () => {
      if (job.hasFiles)
        relations.push(...(await declareRelations(await openFiles(tree, relations), declaration)))
      const keepsTypes = createsTable || job.output !== undefined
      if (relations.some(({ inference }) => inference !== undefined))
        converter = convertFields(tree, { relations, values, keepsTypes })
      hideEmptyNeedles(tree, values)
      await unquoteOperands(tree, job)
    }))
  if (
    relations.some(
      ({ file, inference }) => file && inference && widening.searchFirst(inference, {}),
    )
  )
    return undefined
  const hasStrings = tree !== undefined && (await translateStrings(source, tree, relations))
  const isChanged = isTranslated || isRewritten || hasStrings
  let text = isChanged ? await render(tree) : isPivot ? listed : statement
  const { warnings } = converter

  let plan: Plan | undefined
  if (job.type === 'execute' || isExhaustive) {
    plan = await planOf(text, values, relations)
    // Reports an invalid statement in terms of tables, not of the views that replace them.
    if (!plan.isKnown && !isPivot) await withPrepared(text, () => {})
    const exact = await withExactCasts(plan, warnings, writes)
    if (exact !== undefined && job.type === 'execute') {
      text = exact
      plan = await planOf(text, values, relations)
    }
    const recordsMax = tree !== undefined && readsOnlyStart(tree) ? searchRecordsMax : undefined
    let isWidened = false
    for (const { name, inference } of writes || isExhaustive ? relations : []) {
      const filter = plan.scans.get(name)
      // Without bulk mode, the changes to a target are few.
      if (inference && filter && (job.isBulk || !plan.targets.includes(name)))
        isWidened = widening.searchFirst(inference, filter, recordsMax) || isWidened
    }
    if (isWidened) return undefined
  }
  if (isPivot) {
    text = text === listed ? statement : await withoutPivotLists(text)
    // The values come from all rows, whatever the conditions on the result are.
    plan &&= await planOf(text, values, relations)
    if (plan !== undefined) await withPrepared(text, () => {})
  }
  if (tree === undefined && job.type === 'execute')
    warnings.add(
      'in a PIVOT with IN (SELECT …), nested fields are JSON, and DuckDB guesses the types of files',
    )
  const inferences = relations.flatMap(({ inference }) => (inference?.isSampled ? inference : []))
  for (const { record, needs, relation } of inferences)
    if (record.isMap && needs.get(record) === 'members')
      warnings.add(
        `${quoteName(relation.name)} has more than ${membersMax} fields; read the others from _value`,
      )
  return {
    text,
    relations,
    plan,
    readsFile: relations.some(({ file }) => file) || [...nodesOf(tree)].some(isFileScan),
    hasChecks: inferences.some(inference => !inference.isCertain()),
    warnings: () => [
      ...warnings,
      ...new Set(
        converter.absent.map(
          origin => `no record that was read has a value in ${nameOf([origin])}`,
        ),
      ),
    ],
  }
}

/** PostgreSQL's drivers send numbers as strings. If DuckDB cannot choose an operator for one, it becomes a number. */
async function unquoteOperands(tree: Node, { values }: Job): Promise<void> {
  const operands = numericOperands(tree, values)
  if (operands.length === 0) return
  const rows = await query("select json_serialize_plan($1::varchar) ->> 'error_message'", [
    withLiterals(await render(tree), values),
  ])
  if (/best candidate/.test(String(rows[0]?.[0])))
    for (const [operand, text] of operands) replace(operand, () => numberLiteral(text))
}

/** @returns the statement with its parameters as literals, if an implicit cast had to be replaced */
async function withExactCasts(
  { bound }: Plan,
  warnings: Set<string>,
  writes: boolean,
): Promise<string | undefined> {
  const nodes = boundNodesOf(bound?.root)
  for (const warning of jsonWarningsOf(
    nodes.map(([node]) => node),
    bound?.text ?? '',
    writes,
  ))
    warnings.add(warning)
  const casts = nodes.flatMap(([node, role]) => suspectCastOf(node, role) ?? [])
  const tree = bound !== undefined && casts.length > 0 ? await parse(bound.text) : undefined
  if (tree === undefined || !(await rewrite(tree, () => makeExact(tree, casts, warnings))))
    return undefined
  bound?.restore(tree)
  return render(tree)
}

/** Whether it only takes the first few rows of one relation. */
function readsOnlyStart(tree: Node): boolean {
  const nodes = [...nodesOf(tree)]
  const hasLimit = ({ limit, offset, limit_type }: Node): boolean =>
    limit_type === 'ROW_COUNT' &&
    offset === undefined &&
    (integerOf((limit ?? {}) as Node) ?? Infinity) <= searchRecordsMax / 2
  const readsMore = (node: Node): boolean =>
    node['where_clause'] !== undefined ||
    /^(FUNCTION|WINDOW|SUBQUERY)$/.test(node.class ?? '') ||
    /^(JOIN|SET_OPERATION_NODE|(ORDER|DISTINCT)_MODIFIER)$/.test(node.type ?? '') ||
    (node['group_expressions'] as Node[] | undefined)?.[0] !== undefined
  return nodes.some(hasLimit) && !nodes.some(readsMore)
}
