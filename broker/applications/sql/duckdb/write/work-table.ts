// Runs a write against a DuckDB table that holds a copy of some of the target's rows, and sends the differences to the
// parent. The copy has the target's key and defaults. Only changed rows are tested against its other constraints,
// because clients other than SQL may have stored rows that violate them.

import { isUtf8 } from 'node:buffer'
import type { DuckDBConnection } from '@duckdb/node-api'
import type { SqlCell } from '../../../../../wire/sql.ts'
import { duplicateKey, sqlError } from '../../session/errors.ts'
import { namesIn, quoteName, quoteString } from '../../session/lexer.ts'
import type { Change, Execution, ResultEvent } from '../../session/messages.ts'
import { spellingsOf } from '../../session/read/key-spellings.ts'
import { requireEmptyTable, requireObject, rollBack } from '../catalog.ts'
import { query, sideConnection } from '../duckdb.ts'
import { ResultReturnType } from '../duckdb-api.ts'
import { withBound } from '../parameters.ts'
import { call, emit, startCall } from '../parent.ts'
import { recordsOf, type ScannedRecord } from '../records.ts'
import type { TypedRelation } from '../relations.ts'
import { cellsOf, streamResult } from '../results.ts'
import { selectRecords } from '../scan.ts'
import { cast, columnRef, type Node, nodesOf } from '../syntax/nodes.ts'
import type { Assignments } from './assignments.ts'
import { ChangeEncoder, isJsonObject } from './changes.ts'
import { type KeyChange, linkKeyChanges } from './key-changes.ts'
import { otherSpellings } from './keys.ts'
import { namesOf, type SetList, type Write } from './parse-write.ts'

/** The copy has the name of its target, and other columns for each command. */
export const workSchemaOf = ({ command }: Write): string => `logloom_${command.toLowerCase()}`
/** Has the copy from before the statement, and the table with all constraints. */
const sideSchema = 'logloom_side'
/** A definition without these words has no constraint but its key, which the copy has too. */
const constraintWords = ['check', 'not', 'unique', 'as']
/** Identifies a row whose key the statement changes. */
const storedKey = 'logloom key'
/** The last column of a `RETURNING` clause in bulk mode, which tells the rows that were skipped. */
const returnedKey = 'logloom returned'
const callLengthMax = 1 << 19

export interface WriteContext {
  readonly execution: Execution
  readonly write: Write
  readonly target: TypedRelation
  readonly assignments: Assignments
}

interface Attempt {
  /** How many rows it has written. */
  readonly count: number
  /** Those that it ran on. */
  readonly rows: readonly ScannedRecord[]
  /** The keys that must be evaluated again. */
  readonly retried: readonly string[]
}

export class WorkTable {
  /** Roughly the bytes of all changes so far. */
  lengthWritten = 0
  private readonly execution: Execution
  private readonly write: Write
  private readonly relation: TypedRelation
  private readonly assignments: Assignments
  private readonly connection: DuckDBConnection
  private readonly encoder: ChangeEncoder
  private readonly table: string
  /** The rows from before the statement. It exists only if there are any. */
  private readonly before: string
  /** The table with all constraints, if the copy lacks any. */
  private readonly checked: string | undefined
  /** The column that has the key, if any. */
  private readonly key: string | undefined
  /** Whether the copy has {@link storedKey}. An `INSERT` may assign its columns by position. */
  private readonly hasStoredKey: boolean
  /** Whether a row may lose its key, and another may take it. */
  private readonly movesKeys: boolean
  /** The names in the `RETURNING` clause. */
  private readonly returned: readonly string[]
  /** Whether it may change keys without {@link storedKey}, so that any two changes may belong together. */
  private readonly isAtomic: boolean
  /** Whether rows that change before their commit are evaluated again. */
  private readonly isRetried: boolean
  /** Whether it names fields of its target, which are null in a row that is no JSON object, and no stored column. */
  private readonly selectsByField: boolean
  private hasSentColumns = false
  private changes: Change[] = []
  private length = 0

  /** Call it before the expressions in `updates` are changed. */
  constructor(
    { execution, write, target: relation, assignments }: WriteContext,
    updates: readonly SetList[],
    connection: DuckDBConnection,
  ) {
    this.assignments = assignments
    this.hasStoredKey = write.command !== 'INSERT'
    this.returned = [...nodesOf(write.tree['returning_list'])].flatMap(namesOf)
    this.execution = execution
    this.write = write
    this.relation = relation
    this.connection = connection
    const names = namesIn(execution.text)
    this.encoder = new ChangeEncoder(relation, updates, write.alias, names.has('_value'))
    this.selectsByField =
      !names.has('_value') &&
      !names.has('_key') &&
      relation.columns.some(
        column => column.field && column !== relation.key && names.has(column.name.toLowerCase()),
      )
    this.table = `${workSchemaOf(write)}.${quoteName(relation.name)}`
    this.before = `${sideSchema}.${quoteName(`${relation.name} before`)}`
    const words = namesIn(relation.definition ?? '')
    const isConstrained =
      constraintWords.some(word => words.has(word)) || (words.has('primary') && !relation.key)
    this.checked =
      isConstrained && write.command !== 'DELETE'
        ? `${sideSchema}.${quoteName(relation.name)}`
        : undefined
    const key = relation.key ?? relation.columns.find(({ name }) => name === '_key')
    this.key = key && quoteName(key.name)
    const name = key?.name.toLowerCase() ?? ''
    this.movesKeys = write.command === 'MERGE' || updates.some(update => update.has(name))
    // `SET id = excluded.id` only repeats the key of the source's row.
    const isComputed = (update: SetList): boolean =>
      update.has(name) && namesOf(update.get(name)).at(-1) !== name
    this.isAtomic = !this.hasStoredKey && updates.some(isComputed)
    this.isRetried = execution.isBulk && (write.command !== 'INSERT' || write.isUpsert)
    if (this.isRetried && write.hasRows && key !== undefined) {
      const item = { ...cast(columnRef(key.name), 'VARCHAR'), alias: returnedKey }
      ;(write.tree['returning_list'] as Node[]).push(item)
    }
  }

  /**
   * Surrounds the work on one part. On the side connection that is a transaction of its own, whose rollback frees the
   * memory. The execution's connection, which has the views, can take only one part.
   */
  async withSchemas(work: () => Promise<number>): Promise<number> {
    try {
      for (const name of [workSchemaOf(this.write), sideSchema])
        await requireObject(
          { kind: 'schema', name, definition: `create schema ${name}` },
          this.connection,
        )
      for (const macro of this.assignments.macros.values())
        await requireObject(macro, this.connection)
      return await work()
    } finally {
      if (this.connection === sideConnection) await rollBack(sideConnection)
    }
  }

  /**
   * Runs the statement on these rows, and on those that an upsert meets. In bulk mode it then evaluates the rows that
   * other clients have changed meanwhile again, in their current versions. Subqueries keep the statement's position,
   * as under PostgreSQL's READ COMMITTED.
   * @param sourceCount the number of rows that an `INSERT` proposes, if known
   * @returns its row count
   */
  async run(text: string, rows: readonly ScannedRecord[], sourceCount = 0): Promise<number> {
    let attempt = await this.attempt(text, rows, sourceCount)
    let { count } = attempt
    while (attempt.retried.length > 0) {
      const keys = attempt.retried
      const current = [...recordsOf(this.relation, { keys, isForInsert: true })].flat()
      if (this.hasSourceRows) {
        // Without the other rows, their source rows would be inserted.
        const only = new Set(keys)
        const others = attempt.rows.filter(row => !only.has(this.keyOf(row)))
        attempt = await this.attempt(text, [...others, ...current], 0, only)
      } else {
        const stored = new Set(attempt.rows.map(row => this.keyOf(row)))
        attempt = await this.attempt(
          text,
          current.filter(row => stored.has(this.keyOf(row))),
          0,
        )
      }
      count += attempt.count
    }
    return count
  }

  /** Whether it is an upsert or a `MERGE`, which inserts the rows that it does not find. */
  private get hasSourceRows(): boolean {
    return this.write.command === 'INSERT' || this.write.command === 'MERGE'
  }

  /** @param only the keys whose changes are sent, if not all */
  private async attempt(
    text: string,
    rows: readonly ScannedRecord[],
    sourceCount: number,
    only?: ReadonlySet<string>,
  ): Promise<Attempt> {
    const { execution, relation, write } = this
    const stored = new Map(rows.map(row => [this.keyOf(row), row]))
    await this.load(rows)
    const result = await withBound(
      text,
      execution.values,
      prepared => prepared.run(),
      this.connection,
    )
    try {
      const { hasRows } = write
      const isCounted = result.returnType !== ResultReturnType.QUERY_RESULT
      const count = isCounted ? result.rowsChanged : result.rowCount
      if (!hasRows && count === 0) return { count, rows, retried: [] }
      // DuckDB applies only one of the rows that have the same key.
      if (write.updatesOnConflict && count < sourceCount)
        throw sqlError(
          'cardinalityViolation',
          `an upsert into ${relation.name} has several rows with the same key`,
          'combine them first, with GROUP BY or DISTINCT ON',
        )
      const [met, ...others] = relation.isTable ? await this.findAdded(stored, only) : []
      if (met !== undefined && !write.isUpsert) throw duplicateKey(relation.name, this.keyOf(met))
      if (met !== undefined) return await this.attempt(text, [...rows, met, ...others], 0, only)
      const names = hasRows ? result.columnNames() : []
      this.encoder.setReturned([...this.returned, ...names])
      const { sent, hasLinks } = await this.sendChanges(stored, only)
      // Moves cannot be picked out of a second evaluation of the whole source.
      const canRetry = !(this.hasSourceRows && hasLinks)
      const { keys = [], isRetried = false } = this.isRetried ? call('settle', { canRetry }) : {}
      const skipped = this.hasSourceRows ? keys : keys.filter(key => stored.has(key))
      const attempt = {
        count: (only === undefined ? count : sent) - skipped.length,
        rows,
        retried: isRetried ? keys : [],
      }
      const isWritten = this.keyFilter(keys, only)
      if (hasRows) await streamResult(result, event => this.emit(event, names, isWritten))
      return attempt
    } finally {
      result.closeSync()
    }
  }

  private async load(rows: readonly ScannedRecord[]): Promise<void> {
    const { before, connection, key, relation, table } = this
    const { columns, isTable } = relation
    const typed = columns.map(({ name, type }) => `${quoteName(name)} ${type}`)
    const list = columns.map((column, i) =>
      column.fallback
        ? `${typed[i]} default (${this.assignments.ofDefault(column.fallback, column)})`
        : typed[i],
    )
    if (this.hasStoredKey) list.push(`"${storedKey}" varchar`)
    if (isTable && this.write.command !== 'DELETE') list.push(`primary key (${key})`)
    // DuckDB skips an update in place to an equal value, as from 30 days to a month. An index makes it replace the row.
    const intervals = columns.filter(({ type }) => isTable && type.includes('INTERVAL'))
    const indexed = intervals.map(({ name }) => `(${quoteName(name)} is null)`).join()
    const index =
      indexed && `create index ${quoteName(`${relation.name} intervals`)} on ${table} (${indexed})`
    await requireEmptyTable(table, list.join(), connection, index)
    if (rows.length === 0) return
    await requireEmptyTable(before, `${typed.join()}, "${storedKey}" varchar`, connection)
    const keyed = [...columns, { name: '_key', type: 'VARCHAR' }].filter(
      ({ name }, i) => i === columns.length || name !== '_key',
    )
    const chunks = [[...rows]]
    const source = selectRecords(relation, {}, keyed, chunks.values())
    const names = columns.map(({ name }) => quoteName(name)).join()
    await this.query(`insert into ${before} select ${names}, _key from (${source})`)
    if (this.write.command !== 'DELETE') this.rejectDuplicates(rows)
    await this.query(
      `insert into ${table} select ${this.hasStoredKey ? '*' : names} from ${before}`,
    )
    // The scan keeps its iterator until the execution ends.
    chunks.length = 0
  }

  private rejectDuplicates(rows: readonly ScannedRecord[]): void {
    const spellings = spellingsOf(this.relation.key?.type ?? '')
    const byIdentity = new Map<string, string>()
    for (const key of spellings ? rows.map(row => this.keyOf(row)) : []) {
      const identity = spellings?.identityOf(key) as string
      const other = byIdentity.get(identity)
      byIdentity.set(identity, key)
      if (other !== undefined)
        throw sqlError(
          'uniqueViolation',
          `${this.relation.name} has two rows for one key: ${quoteString(other)} and ${quoteString(key)}`,
          `delete one of them, with WHERE _key = ${quoteString(key)}`,
        )
    }
  }

  /** The rows that exist under keys which the statement has added to the copy. */
  private async findAdded(
    stored: ReadonlyMap<string, ScannedRecord>,
    only: ReadonlySet<string> | undefined,
  ): Promise<ScannedRecord[]> {
    // The first attempt has looked up or written all other keys.
    if (only !== undefined || !(this.hasSourceRows || this.movesKeys)) return []
    const { before, key, relation, table } = this
    // In bulk mode the commit finds duplicates, without a lookup for each key.
    const isChecked = this.execution.isBulk && !this.write.isUpsert
    if (isChecked && spellingsOf(relation.key?.type ?? '') === undefined) return []
    const join = stored.size > 0 ? `anti join ${before} using (${key})` : ''
    const added = await this.query(`select ${this.keyText(key as string)} from ${table} ${join}`)
    const canonical = added.map(([text]) => text as string).filter(text => !stored.has(text))
    const keys = [...(isChecked ? [] : canonical), ...otherSpellings(relation, canonical, true)]
    return keys.length === 0 ? [] : [...recordsOf(relation, { keys, isForInsert: true })].flat()
  }

  /** @returns how many changes it has sent, and whether any of them belong together */
  private async sendChanges(
    stored: ReadonlyMap<string, ScannedRecord>,
    only: ReadonlySet<string> | undefined,
  ) {
    const { before, checked, encoder, key, relation, table } = this
    let sent = 0
    let hasLinks = this.isAtomic
    const add = (change: Change): void => {
      if (only?.has(change.key as string) === false) return
      sent++
      hasLinks ||= change.isLinked === true
      this.add(change)
    }
    const names = relation.columns.map(({ name }) => quoteName(name))
    const identity = this.hasStoredKey ? `"${storedKey}"` : key
    // As text, because 0.0 equals -0.0, and a month equals 30 days.
    const differences = names.map(name => `n.${name}::varchar is distinct from o.${name}::varchar`)
    const changedWith = (join: string): string =>
      stored.size > 0
        ? `${table} n left join ${before} o on n.${identity} = o.${identity} ${join} where ${differences.join(' or ')}`
        : `${table} n`
    const changed = changedWith('')
    const fields = relation.columns.flatMap(({ field }, i) => (field ? `n.${names[i]}` : []))
    if (checked !== undefined) {
      await requireEmptyTable(checked, relation.definition as string, this.connection)
      await this.query(`insert into ${checked} select ${fields.join()} from ${changed}`)
    }
    const after = names.map(name => `n.${name}`).join()
    const newKey = key === undefined ? 'null::varchar' : this.keyText(`n.${key}`)
    // A row that takes the key of another also takes its spelling.
    const [other, join] = this.movesKeys
      ? ['r', `left join ${before} r on n.${key} = r.${key}`]
      : ['o', '']
    const select =
      stored.size > 0
        ? `select coalesce(${other}."${storedKey}", ${newKey}), ${after}, o.*
           from ${changedWith(join)} order by n.rowid`
        : `select ${newKey}, ${after} from ${changed}`
    const isDelete = this.write.command === 'DELETE'
    const keyChanges = new Map<string | undefined, KeyChange>()
    for await (const rows of isDelete ? [] : this.rowsOf(select))
      for (const [text = null, ...cells] of rows) {
        const from = cells[2 * names.length] ?? undefined
        const [old, replaced] = [stored.get(from ?? ''), stored.get(text ?? '')]
        const encoded = encoder.encode(text, cells, old && cells.slice(names.length), old)
        const change = replaced ? { ...encoded, revision: replaced.revision } : encoded
        if (old === replaced) add(change)
        else keyChanges.set(text ?? '', { change, from })
      }
    // Other clients may have stored two spellings of a key, of which a DELETE can remove one.
    const vacated = isDelete ? identity : key
    if (stored.size > 0 && (isDelete || this.movesKeys))
      for await (const rows of this.rowsOf(
        `select "${storedKey}" from ${before} anti join ${table} using (${vacated}) order by 1`,
      ))
        for (const [text] of rows as Iterable<[string]>) {
          const { value = null, revision } = stored.get(text) ?? {}
          if (this.selectsByField && !isJsonObject(value))
            throw sqlError(
              'dataException',
              `row ${JSON.stringify(text)} of ${relation.name} would be deleted, ` +
                'but its value is not a JSON object, so its fields only look like nulls',
              'delete it by its key alone, or leave it out by _key or _value',
            )
          keyChanges.set(text, { change: { key: text, value: null, revision } })
        }
    const moves = [...linkKeyChanges(keyChanges)]
    const isMoved = ({ key, isLinked }: Change, i: number): boolean =>
      only?.has(key as string) === true && (isLinked === true || moves[i - 1]?.isLinked === true)
    if (moves.some(isMoved))
      throw sqlError(
        'featureNotSupported',
        `a row of ${relation.name} was changed concurrently, and would now get another key`,
        'change the keys with UPDATE',
      )
    for (const change of moves) add(change)
    this.flush()
    return { sent, hasLinks }
  }

  /** Whether an attempt has written the row of a key, which is spelled as SQL does. */
  private keyFilter(skipped: readonly string[], only: ReadonlySet<string> | undefined) {
    const spellings = spellingsOf(this.relation.key?.type ?? '')
    const identityOf = (key: string): string => spellings?.identityOf(key) ?? key
    const excluded = new Set(skipped.map(identityOf))
    const included = only && new Set(Array.from(only, identityOf))
    return (key: string): boolean =>
      !excluded.has(identityOf(key)) && included?.has(identityOf(key)) !== false
  }

  private async *rowsOf(select: string): AsyncGenerator<Iterable<SqlCell[]>> {
    const result = await this.connection.run(select)
    try {
      const types = result.columnTypes()
      for (let i = 0; i < result.chunkCount; i++) {
        const chunk = result.getChunk(i)
        yield cellsOf(chunk, types)
        chunk.reset()
      }
    } finally {
      result.closeSync()
    }
  }

  private add(change: Change): void {
    this.changes.push(this.isAtomic ? { ...change, isLinked: true } : change)
    this.length += 64 + (change.key?.length ?? 0) + (change.value?.length ?? 0)
    for (const [name, value] of change.headers ?? []) this.length += name.length + value.length
    if (this.length >= callLengthMax) this.flush()
  }

  private flush(): void {
    const { changes, isRetried } = this
    // Only in bulk mode can the response be a conflict.
    const send = this.execution.isBulk ? call : startCall
    if (changes.length > 0) send('write', { relation: this.relation.name, changes, isRetried })
    this.lengthWritten += this.length
    this.changes = []
    this.length = 0
  }

  private emit(
    event: ResultEvent,
    names: readonly string[],
    isWritten: (key: string) => boolean,
  ): void {
    const isKept = (_: unknown, i: number): boolean =>
      names[i] !== storedKey && names[i] !== returnedKey
    const isReturned = (row: readonly SqlCell[]): boolean =>
      names.at(-1) !== returnedKey || isWritten(row.at(-1) as string)
    if (event.type === 'rows')
      emit({ ...event, rows: event.rows.filter(isReturned).map(row => row.filter(isKept)) })
    else if (!this.hasSentColumns) emit({ ...event, columns: event.columns.filter(isKept) })
    this.hasSentColumns = true
  }

  /** How SQL spells a key. That does not depend on the session's time zone. */
  private keyText(column: string): string {
    if (this.relation.key?.type !== 'TIMESTAMP WITH TIME ZONE') return `${column}::varchar`
    return `timezone('UTC', ${column})::varchar || if(isfinite(${column}), '+00', '')`
  }

  private keyOf({ key }: ScannedRecord): string {
    const bytes = Buffer.from(key ?? [])
    if (isUtf8(bytes)) return bytes.toString()
    const message = `${this.relation.name} has a key that is not UTF-8: 0x${bytes.toString('hex', 0, 50)}`
    throw sqlError('dataException', message, 'select the rows by key, or use the SDK')
  }

  private query(sql: string) {
    return query(sql, undefined, this.connection)
  }
}
