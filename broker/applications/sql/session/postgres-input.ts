// PostgreSQL's input syntax for values, where DuckDB would reject it or read another value.
//
//   type      PostgreSQL      DuckDB
//   bytea     \x6869          \x68\x69
//   array     {1,"a b"}       ["1","a b"]
//   date      0044-03-15 BC   0044-03-15 (BC)

import { sqlError } from './errors.ts'

/** As many as a statement can have parameters. */
export const elementsMax = 65_535

const integerType = /^U?(TINY|SMALL|BIG|HUGE)?INT(EGER)?$/
/** DuckDB takes the first field for the year, and PostgreSQL for the month or the day. */
const shortFirstField = /^\s*\d{1,2}([-/\\ ])\d{1,2}\1\d/
/** PostgreSQL ignores it in a `timestamp`, and drivers rely on that when they send local times. */
const zoneOffset = /^(\d+-\d\d-\d\d[ T][\d:.]+) ?[+-](?=[0:]*[1-9])[\d:]+$/
/** PostgreSQL writes an interval with mixed signs as `-1 days +02:00:00`. */
const signedField = /^[+-]?\d+ (year|mon|day)s? [-\w ]*\+\d/

/** Whether {@link toDuckDbInput} may change or reject the text for some type. `bytea` counts only in hex format. */
export function isTypeDependent(text: string): boolean {
  return (
    text.startsWith('\\x') ||
    shortFirstField.test(text) ||
    temporalFromText(text) !== text ||
    zoneOffset.test(text) ||
    signedField.test(text) ||
    parseArray(text) !== undefined
  )
}

/**
 * @param type as DuckDB names it
 * @returns the text that DuckDB casts to the value that PostgreSQL would read
 * @throws SQL_ERROR
 */
export function toDuckDbInput(text: string, type: string): string {
  const elementType = /^(.*)\[\d*\]$/.exec(type)?.[1]
  if (elementType !== undefined) {
    const items = parseArray(text)?.map(each =>
      each === null ? 'NULL' : quoteElement(toDuckDbInput(each, elementType)),
    )
    return items === undefined ? text : `[${items.join()}]`
  }
  if (type === 'BLOB') {
    const bytes = parseBytea(text)
    return bytes === undefined ? text : bytes.toString('hex').replace(/../g, '\\x$&')
  }
  if (integerType.test(type) && !/^\s*[+-]?\d+\s*$/.test(text))
    throw invalid(text, 'integer', 'send a whole number, or declare the value as numeric')
  if (type === 'INTERVAL') return signedField.test(text) ? text.replaceAll('+', '') : text
  if (!/^(DATE|TIMESTAMP)/.test(type)) return text
  if (shortFirstField.test(text)) throw invalid(text, 'date', 'write it as YYYY-MM-DD')
  return temporalFromText(/WITH TIME|TZ/.test(type) ? text : text.replace(zoneOffset, '$1'))
}

/** @returns undefined if it is in DuckDB's format only, like `\x00\xff` @throws SQL_ERROR */
export function parseBytea(text: string): Buffer | undefined {
  if (text.startsWith('\\x') && !text.includes('\\', 1)) {
    const digits = text.slice(2).replace(/\s/g, '')
    const bytes = Buffer.from(digits, 'hex')
    if (digits.length === 2 * bytes.length) return bytes
    throw sqlError('dataException', 'invalid bytea value', 'write \\x and two hex digits per byte')
  }
  const escape = /\\(\\|[0-3][0-7][0-7])/g
  if (text.replace(escape, '').includes('\\')) return undefined
  const unescaped = Buffer.from(text)
    .toString('latin1')
    .replace(escape, (_, code: string) =>
      code === '\\' ? code : String.fromCharCode(Number.parseInt(code, 8)),
    )
  return Buffer.from(unescaped, 'latin1')
}

/** @returns undefined unless it is an array of one dimension and at most {@link elementsMax} elements */
export function parseArray(text: string): (string | null)[] | undefined {
  if (!text.startsWith('{') || !text.endsWith('}')) return undefined
  if (text.slice(1, -1).trim() === '') return []
  const elements: (string | null)[] = []
  const element = /(?:\s*"([^"\\]*(?:\\.[^"\\]*)*)"\s*|([^"\\{},]+))(?:,|\}$)/sy
  for (element.lastIndex = 1; element.lastIndex < text.length; ) {
    const [found, quoted, bare = ''] = element.exec(text) ?? []
    if (found === undefined || elements.length === elementsMax) return undefined
    const trimmed = bare.replace(/^[ \t-\r]+|(?<![ \t-\r])[ \t-\r]+$/g, '')
    if (quoted !== undefined) elements.push(quoted.replace(/\\(.)/gs, '$1'))
    else elements.push(trimmed.toUpperCase() === 'NULL' ? null : trimmed)
  }
  return elements
}

/** Both systems quote an element this way. */
export const quoteElement = (text: string): string => `"${text.replace(/["\\]/g, '\\$&')}"`

export function invalidArray(): Error {
  return sqlError(
    'dataException',
    `expected an array of one dimension and at most ${elementsMax} elements (parametersMax)`,
    'write it as {1,2,3}',
  )
}

/** DuckDB would ignore an era at the end, and reject a zone without a time, which JDBC sends for dates. */
function temporalFromText(text: string): string {
  return text
    .replace(/^(\d+-\d\d-\d\d)(.*) BC\b/i, '$1 (BC)$2')
    .replace(/^(\d+-\d\d-\d\d(?: \(BC\))?) (?=[+-]\d)/, '$1 00:00:00')
}

function invalid(text: string, type: string, hint: string): Error {
  return sqlError('invalidTextRepresentation', `'${text.slice(0, 100)}' is no valid ${type}`, hint)
}
