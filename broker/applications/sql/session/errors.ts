// SQL errors, and their SQLSTATE codes (PostgreSQL's manual, appendix A).

import { LogloomError } from '../../../../wire/errors.ts'

export const sqlStates = {
  featureNotSupported: '0A000',
  cardinalityViolation: '21000',
  dataException: '22000',
  numericValueOutOfRange: '22003',
  divisionByZero: '22012',
  invalidEncoding: '22021',
  invalidParameterValue: '22023',
  invalidTextRepresentation: '22P02',
  invalidBinary: '22P03',
  notNullViolation: '23502',
  uniqueViolation: '23505',
  checkViolation: '23514',
  activeTransaction: '25001',
  readOnlyTransaction: '25006',
  noActiveTransaction: '25P01',
  failedTransaction: '25P02',
  idleTransaction: '25P03',
  invalidStatementName: '26000',
  invalidAuthorization: '28000',
  invalidCursorName: '34000',
  invalidSavepoint: '3B001',
  syntaxErrorOrAccessRuleViolation: '42000',
  insufficientPrivilege: '42501',
  syntaxError: '42601',
  ambiguousColumn: '42702',
  undefinedColumn: '42703',
  undefinedObject: '42704',
  groupingError: '42803',
  undefinedFunction: '42883',
  undefinedTable: '42P01',
  undefinedParameter: '42P02',
  duplicateCursor: '42P03',
  duplicateStatement: '42P05',
  duplicateTable: '42P07',
  ambiguousName: '42P09',
  invalidTableDefinition: '42P16',
  outOfMemory: '53200',
  tooManyConnections: '53300',
  programLimitExceeded: '54000',
  statementTooComplex: '54001',
  objectNotInPrerequisiteState: '55000',
  queryCanceled: '57014',
  adminShutdown: '57P01',
  cannotConnectNow: '57P03',
  systemError: '58000',
  ioError: '58030',
  snapshotTooOld: '72000',
  internalError: 'XX000',
} as const

export function sqlError(
  state: keyof typeof sqlStates,
  message: string,
  hint?: string,
): LogloomError {
  const details = { sqlState: sqlStates[state] }
  return new LogloomError('SQL_ERROR', message, details, hint === undefined ? {} : { hint })
}

/**
 * An error that came after a part of a query had committed. A repeat would apply that part twice, so neither the hint,
 * `retriable` nor the SQLSTATE of a serialization failure, on which drivers retry, may invite one.
 * @param written what has taken effect, as a clause
 */
export function afterPartialWrite(
  error: LogloomError,
  written: string,
  remedy: string,
  details: Readonly<Record<string, unknown>> = {},
): LogloomError {
  const isConflict = error.code === 'CONFLICT' || error.code === 'OFFSET_CONFLICT'
  const advice = error.hint.split('; ').filter(each => each !== '' && !repeatAdvice.test(each))
  const message = error.message.replace('nothing was written', 'nothing more was written')
  return LogloomError.fromWire({
    ...error.toWire(),
    ...details,
    ...(isConflict && { sqlState: sqlStates.objectNotInPrerequisiteState }),
    message: `${written} before this error: ${message}`,
    hint: [...advice, `a repeat would apply those writes twice, so ${remedy}`].join('; '),
    retriable: false,
  })
}

/** Hints are written for a request that had no effect. */
const repeatAdvice = /\b(again|retry|repeat|resend)\b/

export function duplicateKey(table: string, key: string | null): LogloomError {
  const message = `duplicate key: ${table} already has a row with the key ${JSON.stringify(key)}`
  return sqlError('uniqueViolation', message, 'use another key, or INSERT … ON CONFLICT')
}
