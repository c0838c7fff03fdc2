// Rewrites a statement for the inferred types of its fields (field-analysis.ts), and its result for the output format.

import { sqlError } from '../../session/errors.ts'
import { becomesNestedType, hasAbsentMembers } from '../file-objects.ts'
import { emptyScope } from '../lineage/scope.ts'
import { isWrite, type Node } from '../syntax/nodes.ts'
import { FieldAnalysis, type FieldInputs } from './field-analysis.ts'
import { convertResult, replaceColumns } from './replace-columns.ts'
import { FieldConverter, isInside, nameOf } from './typed-fields.ts'

export interface FieldOptions extends FieldInputs {
  /** Whether the result's types are kept, as by Parquet. The objects and arrays of files are then structs and lists. */
  readonly keepsTypes: boolean
  /** Whether it is the query of a `CREATE TABLE … AS`, described as it will be written. */
  readonly keepsJson: boolean
  /** Whether the result is written as text, as in CSV, so that the strings of a mix must have no quotes. */
  readonly isTextOutput: boolean
}

/** Rewrites the statement, and notes in each relation's inference what its scans must check. */
export function convertFields(statement: Node, options: FieldOptions): FieldConverter {
  const converter = new FieldConverter(statement, options.keepsJson)
  const columns = new FieldAnalysis(options, converter).subquery(statement, emptyScope)
  for (const { field } of columns) converter.output(field)
  if (options.keepsTypes && !isWrite(statement)) {
    convertResult(converter, statement, columns, becomesNestedType)
    for (const { name, field } of columns) {
      if (
        name === '' ||
        !field ||
        field.declared ||
        !becomesNestedType(field) ||
        !hasAbsentMembers(field)
      )
        continue
      converter.warnings.add(
        `the objects of ${nameOf(field.origins())} become structs, in which an absent member is null; ` +
          `cast it with ::json to keep them`,
      )
    }
  }
  if (options.isTextOutput) {
    replaceColumns(statement, columns, (value, { field }) => {
      if (field && !field.declared && !isInside(field.origins())) {
        converter.mixedToText(value)
      }
    })
  }
  checkSpellings(converter, isWrite(statement))
  return converter
}

/** A field with several spellings has a column for each, and one alone misses the records with another. */
function checkSpellings(converter: FieldConverter, writes: boolean): void {
  const named = new Set(converter.named.map(({ shape }) => shape))
  for (const origin of converter.named) {
    const { name, parent = origin.shape } = origin.shape
    const spellings = parent.spellingsOf(name)
    const { written = name } = origin
    const meansOther = written !== name && spellings.includes(written)
    if (spellings.every(spelling => named.has(parent.member(spelling)))) continue
    const list = spellings.map(each => JSON.stringify(each)).join(' and ')
    const message = `${nameOf([origin])} is read with only one of its spellings ${list}`
    const hint = 'combine them with coalesce(), or read one with ->>; DESCRIBE lists the columns'
    if (writes || meansOther || origin.shape.isSpelledDifferently) {
      throw sqlError('ambiguousColumn', message, hint)
    }
    converter.warnings.add(`${message}; ${hint}`)
  }
}
