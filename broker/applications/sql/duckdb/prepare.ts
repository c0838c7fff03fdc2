// Declares the relations and files of a statement as empty tables, rewrites it for their types, and plans it.

import { sqlError } from '../session/errors.ts'
import { namesIn, quoteName } from '../session/lexer.ts'
import type { Execution } from '../session/messages.ts'
import { beginExecution, checkBinding } from './catalog.ts'
import { hideEmptyNeedles } from './empty-needles.ts'
import { isFileScan } from './file-scans.ts'
import { openFiles } from './files.ts'
import { surrogates } from './lone-surrogates.ts'
import { withLiterals } from './parameters.ts'
import { type Plan, planOf } from './plan.ts'
import { parseWithArrows } from './postgres/arrows.ts'
import { translateStrings } from './postgres/strings.ts'
import { translateSyntax } from './postgres/translate.ts'
import { translateTypedOperations } from './postgres/typed-operations.ts'
import { declareRelations, type TypedRelation } from './relations.ts'
import { beginScans } from './scan.ts'
import { isSelfContained } from './self-contained.ts'
import { boundPlanJson } from './serialized-plan.ts'
import { integerOf, isWrite, type Node, nodesOf, numberLiteral, replace } from './syntax/nodes.ts'
import { withoutPivotLists, withPivotLists } from './syntax/pivot.ts'
import { errorTypeOf, parse, render, rewrite } from './syntax/tree.ts'
import { forgetSpellings } from './types/canonical-json.ts'
import { makeExact, numericOperands, suspectCastOf } from './types/implicit-casts.ts'
import type { Inference } from './types/inference.ts'
import { membersMax } from './types/shape.ts'
import { describeFiles, scopeColumnsOf } from './types/source-columns.ts'
import { convertFields } from './types/statement-fields.ts'
import { hasTimes } from './types/times/time-fields.ts'
import { FieldConverter, nameOf } from './types/typed-fields.ts'
import { rejectUntypedJson } from './types/untyped-json.ts'
import { searchRecordsMax, type Widening } from './types/widening.ts'

export interface Prepared {
  readonly text: string
  readonly relations: readonly TypedRelation[]
  /** Undefined for an execution that only describes. */
  readonly plan: Plan | undefined
  readonly readsFile: boolean
  /** Whether a record may still widen a type. */
  readonly hasChecks: boolean
  /** A nested field that the statement names, and that none of the records has so far. */
  readonly absentField: string | undefined
  readonly warnings: readonly string[]
}

/** @returns undefined if it has widened a type, so that the execution must start over */
export async function prepare(
  execution: Execution,
  statement: string,
  widening: Widening,
): Promise<Prepared | undefined> {
  const parseDialect = execution.postgres === undefined ? parse : parseWithArrows
  const plain = await parseDialect(statement)
  const listed = plain === undefined ? withPivotLists(statement) : statement
  const tree = listed === statement ? plain : await parseDialect(listed)
  const isPivot = tree !== plain
  await beginExecution(isSelfContained(execution, plain))
  const writes = tree !== undefined && isWrite(tree)
  const isStrict = writes || isExhaustive(execution)
  forgetSpellings()
  surrogates.reset()
  const isAssignedFrom = (column: string): boolean => converter.assignedFrom.has(column)
  const copiesAll = isStrict && !nodesOf(tree).some(node => node['where_clause'] !== undefined)
  beginScans({ canWiden: () => widening.canWidenScan, isStrict, copiesAll, isAssignedFrom })
  const rewritten = await rewriteForTypes({ ...execution, text: listed }, tree, widening)
  const { relations, converter } = rewritten
  const files = relations.flatMap(({ file, inference }) => (file && inference) ?? [])
  if (files.some(inference => widening.searchFirst(inference, {}))) return undefined
  const isWidened = ({ inference }: TypedRelation): boolean =>
    inference?.needsSearch === true && widening.searchFirst(inference, {}, searchRecordsMax)
  if (relations.some(isWidened)) return undefined

  let { text } = rewritten
  let plan: Plan | undefined
  if (execution.type === 'execute' || isExhaustive(execution)) {
    plan = await planOf(text, execution.values, relations)
    if (!plan.isKnown && !isPivot) await checkBinding(text)
    const exact = await withExactCasts(plan, tree)
    if (exact !== undefined && execution.type === 'execute') {
      text = exact
      plan = await planOf(text, execution.values, relations)
    }
  }
  if (isPivot) {
    text = text === listed ? statement : await withoutPivotLists(text)
    // The values come from all rows, whatever the conditions on the result are.
    plan &&= await planOf(text, execution.values, relations)
    if (plan !== undefined) await checkBinding(text)
  }
  const recordsMax = tree !== undefined && readsOnlyStart(tree) ? searchRecordsMax : undefined
  const widened = relations.filter(({ name, inference }) => {
    const filter = isStrict ? plan?.scans.get(name) : undefined
    // Without bulk mode, the changes to a target are few.
    const isChecked = inference && filter && (execution.isBulk || !plan?.targets.includes(name))
    return isChecked && widening.searchFirst(inference, filter, recordsMax)
  })
  if (widened.length > 0) return undefined

  const inferences = relations.flatMap(({ inference }) => (inference?.isSampled ? inference : []))
  const [wide] = widthOmissionsOf(inferences)
  if (isStrict && wide !== undefined)
    throw sqlError('programLimitExceeded', wide, 'name the fields instead of *')
  const [absent] = converter.absent
  return {
    absentField: absent && nameOf([absent]),
    text,
    relations,
    plan,
    readsFile: files.length > 0 || [...nodesOf(tree)].some(isFileScan),
    hasChecks: inferences.some(inference => !inference.isCertain()),
    warnings: [...converter.warnings, ...new Set(omissionsOf(converter, inferences))],
  }
}

const isExhaustive = (execution: Execution): boolean =>
  execution.isExhaustive === true || execution.output !== undefined

/** Declares the relations and files. `tree` is that of the execution's text. */
async function rewriteForTypes(execution: Execution, tree: Node | undefined, widening: Widening) {
  const { text, values } = execution
  const createsTable = isExhaustive(execution) && execution.type === 'describe'
  const asJson =
    tree !== undefined && isWrite(tree)
      ? ['null', 'mixed']
      : createsTable || execution.textFormat === 'json'
        ? ['mixed']
        : []
  const declaration = { names: namesIn(text), widening, asJson }
  const relations = await declareRelations(execution.relations, declaration)
  let converter = new FieldConverter()
  if (tree === undefined) {
    if ((await errorTypeOf(text)) === 'not implemented') {
      rejectUntypedFields(relations, declaration.names)
    }
    converter.warnings.add('in a PIVOT with IN (SELECT …), DuckDB guesses the types of files')
    return { text, relations, converter }
  }
  const changes = [
    await translateSyntax(execution, tree, relations),
    await rewrite(tree, async () => {
      if (execution.hasFiles) {
        relations.push(
          ...(await declareRelations(await openFiles(execution, tree, relations), declaration)),
        )
      }
      const keepsTypes =
        (createsTable && execution.keepsJson !== true) || execution.output !== undefined
      const fileColumns = execution.hasFiles ? await describeFiles(tree) : new Map()
      const isTextOutput = execution.textFormat === 'csv' && !createsTable
      const options = { relations, values, keepsTypes, isTextOutput, fileColumns }
      converter = convertFields(tree, { ...options, keepsJson: execution.keepsJson === true })
      hideEmptyNeedles(tree, values)
      await unquoteOperands(tree, execution)
    }),
    await translateStrings(execution, tree, relations),
    await translateTypedOperations(execution, tree),
  ]
  return { text: changes.includes(true) ? await render(tree) : text, relations, converter }
}

/** For a statement without a syntax tree, whose fields cannot be converted. */
function rejectUntypedFields(
  relations: readonly TypedRelation[],
  names: ReadonlySet<string>,
): void {
  const column = relations
    .flatMap(scopeColumnsOf)
    .find(
      ({ name, field, strings }) =>
        names.has(name.toLowerCase()) && (field?.isJson || hasTimes(strings)),
    )
  if (column === undefined) return
  throw sqlError(
    'featureNotSupported',
    `a PIVOT with IN (SELECT …) would read ${quoteName(column.name)} as text`,
    'list the values, or leave out IN',
  )
}

/** These are true once the statement has run without a record that widens a type. */
function* omissionsOf(
  { absent }: FieldConverter,
  inferences: readonly Inference[],
): Generator<string> {
  for (const origin of absent) yield `no record that was read has a value in ${nameOf([origin])}`
  yield* widthOmissionsOf(inferences)
}

function* widthOmissionsOf(inferences: readonly Inference[]): Generator<string> {
  for (const { record, needs, relation } of inferences)
    if (record.isMap && needs.get(record) === 'members')
      yield `${quoteName(relation.name)} has more than ${membersMax} fields; read the others from _value`
}

/** PostgreSQL's drivers send numbers as strings. If DuckDB cannot choose an operator for one, it becomes a number. */
async function unquoteOperands(tree: Node, { values }: Execution): Promise<void> {
  const operands = numericOperands(tree, values)
  if (operands.length === 0) return
  const json = await boundPlanJson(withLiterals(await render(tree), values))
  if (/^\{"error":true.*best candidate/.test(json))
    for (const [operand, text] of operands) replace(operand, () => numberLiteral(text))
}

/** @returns the statement with its parameters as literals, if an implicit cast had to be replaced */
async function withExactCasts(
  { bound }: Plan,
  statement: Node | undefined,
): Promise<string | undefined> {
  const nodes = bound?.nodes ?? []
  // SUMMARIZE takes the minimum of each column, whatever its type is.
  if (![...nodesOf(statement)].some(node => node['show_type'] !== undefined)) {
    rejectUntypedJson(
      nodes.map(([node]) => node),
      bound?.text ?? '',
    )
  }
  const casts = nodes.flatMap(([node, role]) => suspectCastOf(node, role) ?? [])
  const tree = bound !== undefined && casts.length > 0 ? await parse(bound.text) : undefined
  if (tree === undefined || !(await rewrite(tree, () => makeExact(tree, casts)))) return undefined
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
