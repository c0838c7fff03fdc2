// Decides when an execution starts over with wider types. It can until it has sent rows or changes. A write or an
// export, which must not fail halfway, reads its records once before it starts.

import type { LogloomError } from '../../../../../wire/errors.ts'
import { sqlColumnsKey } from '../../../../../wire/sql.ts'
import { sqlError } from '../../session/errors.ts'
import { quoteName } from '../../session/lexer.ts'
import type { Relation, ScanFilter } from '../../session/messages.ts'
import { hasSentOutput } from '../parent.ts'
import type { RecordCursor } from '../record-cursor.ts'
import type { Misfit } from './checks.ts'
import { Inference } from './inference.ts'
import { typeOf } from './shape.ts'
import { nameOf } from './typed-fields.ts'

/** A record that does not fit. The message is for the case that the execution cannot start over. */
export class MisfitError extends Error {
  readonly inference: Inference
  /** It is at that record. */
  readonly cursor: RecordCursor

  constructor(inference: Inference, cursor: RecordCursor, cause: Error) {
    super(cause.message, { cause })
    this.inference = inference
    this.cursor = cursor
  }
}

/** A field that the statement does not name can be left out. A column of text takes any scalar, and a mix any value. */
export function isTolerable(
  { watched }: Inference,
  { shape, member, json = '', isTime }: Misfit,
): boolean {
  if (member !== undefined) {
    return (
      shape.parent === undefined &&
      !watched.has(member.toLowerCase()) &&
      shape.spellingsOf(member).length === 0
    )
  }
  const type = typeOf(shape)
  const isText = shape.parent?.parent === undefined && /^(VARCHAR|null)$/.test(type)
  return !isTime && (type === 'mixed' || (isText && !/^[[{]/.test(json)))
}

export function misfitError(
  inference: Inference,
  { shape, member, json = '', isTime }: Misfit,
  location: string,
): LogloomError {
  const hint = `declare the columns in ${sqlColumnsKey}, or use --output, which reads all records first`
  const relation = quoteName(inference.relation.name)
  if (member !== undefined) {
    const owner = shape.parent === undefined ? relation : nameOf([{ inference, shape }])
    const name = JSON.stringify(member.slice(0, 100))
    const message = `${owner} has the field ${name} at ${location}, which the result lacks`
    return sqlError('dataException', message, hint)
  }
  if (isTime) {
    const message = `${nameOf([{ inference, shape }])} has the time ${json} at ${location}, in a new format`
    return sqlError(
      'dataException',
      message,
      'cast it with ::timestamptz, or compare text with ::text',
    )
  }
  const type =
    { mixed: 'text', object: 'an object', array: 'an array' }[typeOf(shape)] ?? typeOf(shape)
  const value = json.length > 100 ? `${json.slice(0, 100)}…` : json
  const message = `${nameOf([{ inference, shape }])} was inferred as ${type}, but has the value ${value} at ${location}`
  return sqlError('dataException', message, hint)
}

const attemptsMax = 8
/** How far to look for more records that do not fit, and for a field that a statement needs but the sample lacks. */
export const searchRecordsMax = 200_000

export class Widening {
  private readonly inferences = new Map<string, Inference>()
  /** Whether a misfit ends an attempt. If not, it is a warning or an error. */
  private readonly widensScans: boolean
  private attempt = 1
  private bindErrors = 0

  constructor(widensScans: boolean) {
    this.widensScans = widensScans
  }

  get canWidenScan(): boolean {
    return this.widensScans && this.canRestart
  }

  get hasWidenedScan(): boolean {
    return this.attempt > 1
  }

  private get canRestart(): boolean {
    return this.attempt < attemptsMax && !hasSentOutput()
  }

  /** The same in each attempt. */
  inferenceOf(relation: Relation, declared?: readonly string[]): Inference {
    const inference = this.inferences.get(relation.name) ?? new Inference(relation, declared)
    this.inferences.set(relation.name, inference)
    inference.needs.clear()
    inference.grouped.clear()
    inference.watched.clear()
    inference.needsSearch = false
    return inference
  }

  /** Checks these records, unless it has done so. @returns whether the execution must start over */
  searchFirst(inference: Inference, filter: ScanFilter, recordsMax?: number): boolean {
    if (!inference.isSampled || inference.isSearchFinished) return false
    const { version } = inference
    inference.search(filter, recordsMax)
    return inference.version !== version
  }

  /** @returns whether the execution can start over */
  afterMisfit({ inference, cursor }: MisfitError): boolean {
    if (!this.canRestart) return false
    const { version } = inference
    inference.widen(cursor, searchRecordsMax * 4 ** (this.attempt++ - 1))
    return inference.version !== version
  }

  /** The sample may lack a field that the statement names, or have only nulls in it. @returns likewise */
  afterBindError(): boolean {
    if (++this.bindErrors === attemptsMax || !this.canRestart) return false
    let hasChanged = false
    for (const inference of this.inferences.values()) {
      const { version, isSampled, isSearched } = inference
      if (isSampled && !isSearched) inference.search({}, searchRecordsMax)
      // A field that is certainly null fits any expression.
      hasChanged ||=
        inference.version !== version ||
        (inference.isCertain() && (!isSearched || this.bindErrors === 1))
    }
    return hasChanged
  }
}
