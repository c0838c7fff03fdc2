// Runs a statement as the common drivers do, and compares results. The real PostgreSQL converts between the text and
// the binary format for both sides, so that the broker's conversions are checked too.

import { isDeepStrictEqual } from 'node:util'
import * as raw from '../raw-client.ts'
import { types } from './grammar.ts'
import type { Statement } from './statements.ts'

/** Literals as from psycopg2, untyped text as from node-postgres, declared types as from psycopg, and pgx's way. */
export const modes = ['simple', 'untyped', 'declared', 'binary'] as const
export type Mode = (typeof modes)[number]

interface Cell {
  readonly oid: number
  readonly text: string | null
}

export interface Result {
  readonly error?: string | undefined
  readonly names?: readonly string[]
  readonly tag?: string | undefined
  readonly rows: readonly (readonly Cell[])[]
}

const arrayOids = new Set<number>([
  types.ints.oid,
  types.texts.oid,
  types.byteas.oid,
  1014,
  1015,
  1016,
])
const floatDigits = new Map([
  [700, 6],
  [701, 12],
])
const numberOids = new Set([20, 21, 23, 700, 701, 1700])

export class Runner {
  private readonly client: raw.RawPostgres
  private readonly converter: raw.RawPostgres

  /** @param converter a connection of its own to the real PostgreSQL */
  constructor(client: raw.RawPostgres, converter: raw.RawPostgres) {
    this.client = client
    this.converter = converter
  }

  async setZone(zone: string): Promise<void> {
    for (const each of [this.client, this.converter])
      await exchange(each, raw.query(`set time zone '${zone}'`))
  }

  async query(text: string): Promise<Result> {
    return this.resultOf(await exchange(this.client, raw.query(text)), false)
  }

  async run({ text, parameters }: Statement, mode: Mode): Promise<Result> {
    if (mode === 'simple') return this.query(text)
    const declared = mode === 'declared' ? parameters.map(({ type }) => types[type].oid) : []
    const parse = raw.parse(text, '', declared)
    const rest = [raw.execute(), raw.sync]
    if (mode !== 'binary') {
      const bind = raw.bind(parameters.map(each => each.text))
      return this.resultOf(
        await exchange(this.client, parse, bind, raw.describePortal(), ...rest),
        false,
      )
    }
    const described = await exchange(this.client, parse, raw.describeStatement(), raw.sync)
    const oids = described.find(({ type }) => type === 't')?.body
    if (oids === undefined) return this.resultOf(described, true)
    const values: (Buffer | null)[] = []
    for (const [i, { type, text: value }] of parameters.entries()) {
      const oid = oids.readInt32BE(2 + 4 * i)
      const bytes = await this.convert('$1', oid, value, 1)
      if (bytes === undefined || (oid === types.text.oid && type !== 'text'))
        return { error: `a driver cannot send ${type} as type ${oid}`, rows: [] }
      values.push(bytes)
    }
    const replies = await exchange(this.client, raw.bind(values, { format: 1 }), ...rest)
    return this.resultOf([...described, ...replies], true)
  }

  private async resultOf(replies: readonly raw.Reply[], isBinary: boolean): Promise<Result> {
    const find = (wanted: string) => replies.findLast(({ type }) => type === wanted)?.body
    const oids: number[] = []
    const names: string[] = []
    const columns = find('T') ?? Buffer.alloc(0)
    for (let at = 2; at < columns.length; at += 19) {
      names.push(columns.toString('utf8', at, columns.indexOf(0, at)))
      at = columns.indexOf(0, at)
      oids.push(columns.readInt32BE(at + 7))
    }
    const rows: Cell[][] = []
    for (const reply of replies.filter(({ type }) => type === 'D')) {
      const row: Cell[] = []
      for (const [i, bytes] of raw.cellsOf(reply).entries())
        row.push(await this.cellOf(bytes, oids[i] as number, isBinary))
      rows.push(row)
    }
    const error = find('E')
      ?.toString()
      .split('\0')
      .find(field => field.startsWith('M'))
      ?.slice(1)
    return { error, names, tag: find('C')?.toString(), rows }
  }

  /** The broker sends an array as JSON, with bytes in base64. */
  private async cellOf(bytes: Buffer | null, oid: number, isBinary: boolean): Promise<Cell> {
    const isArray = arrayOids.has(oid)
    if (bytes === null || (!isBinary && !isArray)) return { oid, text: bytes?.toString() ?? null }
    const base64 = "array(select encode(b, 'base64') from unnest($1) b)"
    const sql = isArray ? `to_json(${oid === types.byteas.oid ? base64 : '$1'})` : '$1'
    const text = await this.convert(sql, oid, isBinary ? bytes : bytes.toString(), 0)
    return { oid: isArray ? types.json.oid : oid, text: text?.toString() ?? 'invalid' }
  }

  /** @returns undefined if the value is not of that type */
  private async convert(sql: string, oid: number, value: Buffer | string | null, format: number) {
    const messages = [raw.parse(`select ${sql}`, '', [oid]), raw.bind([value], { format })]
    const replies = await exchange(this.converter, ...messages, raw.execute(), raw.sync)
    const row = replies.find(({ type }) => type === 'D')
    return row && raw.cellsOf(row)[0]
  }
}

function exchange(client: raw.RawPostgres, ...messages: Buffer[]): Promise<raw.Reply[]> {
  client.send(...messages)
  return client.replies()
}

/** Compares names and values, but not types: `stddev` is a `float8` here, and `length` an `int8`. */
export function isSameResult(a: Result, b: Result): boolean {
  const isSameRow = (row: readonly Cell[], other: readonly Cell[] = []): boolean =>
    row.length === other.length && row.every((cell, i) => isSameCell(cell, other[i] as Cell))
  return (
    a.tag === b.tag &&
    isDeepStrictEqual(a.names, b.names) &&
    a.rows.length === b.rows.length &&
    a.rows.every((row, i) => isSameRow(row, b.rows[i]))
  )
}

function isSameCell(a: Cell, b: Cell): boolean {
  if (a.text === b.text || a.text === null || b.text === null) return a.text === b.text
  if (a.oid === types.json.oid && b.oid === a.oid)
    return isDeepStrictEqual(JSON.parse(a.text), JSON.parse(b.text))
  if (!numberOids.has(a.oid) || !numberOids.has(b.oid)) return false
  const digits = Math.min(floatDigits.get(a.oid) ?? Infinity, floatDigits.get(b.oid) ?? Infinity)
  const trim = (text: string): string => text.replace(/(\.\d*?)0+$/, '$1').replace(/\.$/, '')
  if (digits === Infinity) return trim(a.text) === trim(b.text)
  const [x, y] = [Number(a.text), Number(b.text)]
  return Math.abs(x - y) <= Math.abs(x) * 10 ** -digits
}
