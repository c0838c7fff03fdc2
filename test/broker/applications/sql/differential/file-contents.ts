// Random CSV and JSON files, with the text and the value of each cell as the model of an import.

import type { CsvOptions } from '../../../../../broker/cli/sql/files/csv-survey.ts'
import type { FuzzRandom } from '../../../../support/fuzz/random.ts'

export interface FileCell {
  /** What a text column must store. */
  readonly text: string
  /** What a column of its own type must store. A time is in Unix ms. */
  readonly value: unknown
}

export interface FileColumn {
  readonly name: string
  readonly kind: Kind
  /** The SQL type of its values. */
  readonly type: string
  readonly cells: readonly FileCell[]
  /** Whether the file's reader sees strings, so that only a target or a cast gives it its type. */
  readonly isText: boolean
}

export interface RandomFile {
  readonly extension: string
  readonly content: string
  readonly options: CsvOptions
  /** Without `id`, which counts the rows from 0. */
  readonly columns: readonly FileColumn[]
}

export const rowCount = 4

const types = {
  version: 'text',
  string: 'text',
  surrogate: 'text',
  integer: 'bigint',
  amount: 'decimal(12,3)',
  /** Amounts, of which the last is `n/a`. */
  incomplete: 'decimal(12,3)',
  currency: 'decimal(12,3)',
  float: 'double',
  boolean: 'boolean',
  date: 'date',
  time: 'timestamptz',
  map: 'json',
  list: 'json',
} as const
type Kind = keyof typeof types

const jsonKinds = [...Object.keys(types), 'map', 'map', 'map', 'list', 'list'] as Kind[]
const csvKinds = jsonKinds.filter(kind => !/map|list|surrogate/.test(kind))
const characters = Array.from('aZ7 \t\n\r"\'\\,;|{[$%é😀\u0301\u0001\u007f\u2028\u202e\ufeff\uffff')
const memberNames = ['a', 'b', 'B', 'c', 'd.e', 'f/~', 'é', '', '"', '7', 'constructor']

export function randomFile(random: FuzzRandom): RandomFile {
  const extension = random.pick(['csv', 'csv', 'csv', 'ndjson', 'json'])
  const isCsv = extension === 'csv'
  const options: CsvOptions = {
    decimalSeparator: random.pick(['point', 'comma'] as const),
    dateOrder: random.pick(['dmy', 'mdy'] as const),
  }
  const columns = ['a', 'b', 'c'].map((name): FileColumn => {
    const kind = random.pick(isCsv ? csvKinds : jsonKinds)
    const cells = Array.from({ length: rowCount }, (_, row) =>
      kind === 'incomplete' && row === rowCount - 1
        ? { text: 'n/a', value: null }
        : randomCell(random, kind, options, isCsv),
    )
    const isText = isCsv
      ? /string|incomplete|currency/.test(kind)
      : !/float|boolean|map|list/.test(kind)
    return { name, kind, type: types[kind], cells, isText }
  })
  const ids = Array.from({ length: rowCount }, (_, id) => id)
  if (isCsv) {
    const delimiter = random.pick([',', ';', '\t'])
    const quote = (text = ''): string =>
      /[\s",;|]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text
    const rows = ids.map(id => [id, ...columns.map(({ cells }) => quote(cells[id]?.text))])
    const lines = [['id', 'a', 'b', 'c'], ...rows].map(row => row.join(delimiter))
    return { extension, options, columns, content: lines.join(random.pick(['\n', '\r\n'])) }
  }
  const records = ids.map(id => {
    const members = columns.map(
      ({ name, cells, isText }) =>
        `"${name}":${isText ? JSON.stringify(cells[id]?.text) : cells[id]?.text}`,
    )
    return `{"id":${id},${members.join()}}`
  })
  const content = extension === 'json' ? `[\n${records.join(',\n')}\n]` : records.join('\n')
  return { extension, options, columns, content }
}

function randomCell(random: FuzzRandom, kind: Kind, options: CsvOptions, isCsv: boolean): FileCell {
  const some = <T>(item: () => T): T[] => Array.from({ length: random.below(4) }, item)
  const string = (...others: string[]): string =>
    [0, 1].map(() => some(() => random.pick([...characters, ...others])).join('')).join('x')
  const asText = (text: string): FileCell => ({ text, value: text })
  const asJson = (value: unknown): FileCell => ({ text: JSON.stringify(value), value })
  const number = (...texts: string[]): FileCell => {
    const text = random.pick(texts)
    const isLocal = options.decimalSeparator === 'comma' && (isCsv || kind !== 'float')
    return {
      text: isLocal ? text.replace(/[.,]/g, char => (char === '.' ? ',' : '.')) : text,
      value: Number(text.replace(/[,€]/g, '')),
    }
  }
  const map = (): object =>
    Object.fromEntries(
      some(() => [random.pick(memberNames), random.pick([string('\0'), 1, 2.5, null, {}])]),
    )
  const midnight = new Date(Date.UTC(2026, random.pick([0, 1, 10]), random.pick([1, 3, 28])))
  switch (kind) {
    case 'version':
      return asText(random.pick(['1.1', '1.10', '1.9', '2', '2.0', '3.12']))
    case 'string':
      return asText(isCsv ? string() : string('\0'))
    case 'surrogate':
      return asText(string() + random.pick(['\ud800', '\udc00']))
    case 'integer':
      return number('0', '7', '-12', '1,234', '1234', '12,345,678')
    case 'amount':
    case 'incomplete':
      return number('1,234', '1,234', '1.234', '0.5', '-19.99', '1,000.25', '3')
    case 'currency':
      return number('€1,234', '€2.50', '7 €')
    case 'float':
      return number('1', '1.5', '2.50', '1.5e3', '1.5E-7', '0.30000000000000004')
    case 'boolean': {
      const text = random.pick(isCsv ? ['true', 'TRUE', 'False'] : ['true', 'false'])
      return { text, value: /true/i.test(text) }
    }
    case 'date':
      return randomDate(random, options, midnight)
    case 'time':
      return randomTime(random, midnight)
    case 'map':
    case 'list':
      break
  }
  if (kind === 'list') return asJson(some(map))
  return asJson(random.oneIn(4) ? { inner: map() } : map())
}

function randomDate(random: FuzzRandom, { dateOrder }: CsvOptions, midnight: Date): FileCell {
  const [month, day] = [midnight.getUTCMonth() + 1, midnight.getUTCDate()]
  const local = dateOrder === 'dmy' ? `${day}/${month}` : `${month}/${day}`
  const texts = [
    midnight.toISOString().slice(0, 10),
    `${local}/2026`,
    `${day}.${month}.2026`,
    `2026/${month}/${day}`,
  ]
  return { text: random.pick(texts), value: midnight.getTime() }
}

function randomTime(random: FuzzRandom, midnight: Date): FileCell {
  const date = midnight.toISOString().slice(0, 10)
  const clock = random.pick(['08:00:00Z', '00:30:00+02:00', '23:59:59.250-05:30', '12:00Z'])
  return { text: date + random.pick(['T', ' ']) + clock, value: Date.parse(`${date}T${clock}`) }
}
