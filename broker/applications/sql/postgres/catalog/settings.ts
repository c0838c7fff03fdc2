// The run-time parameters of a PostgreSQL connection. A value is accepted only if it is honored or has no effect on
// results, because a client that sets `TimeZone` or `DateStyle` relies on it.

import { sqlError } from '../../session/errors.ts'
import type { ExecuteOptions } from '../../session/session.ts'
import { parseTimeZone } from '../../session/time-zone.ts'

interface Parameter {
  readonly initial: string
  /** Returns the value to show, or undefined to reject it. Without it, the parameter is read-only. */
  readonly parse?: (value: string) => string | undefined
  /** What `parse` accepts, if not only `initial`. */
  readonly expected?: string
  /** Whether clients get a ParameterStatus message. */
  readonly isReported?: true
}

interface Savepoint {
  readonly name: string
  readonly pending: ReadonlyMap<string, string>
  readonly local: ReadonlyMap<string, string>
}

/** Clients choose their catalog queries by it. */
const serverVersion = '15.0'

const on = /^(on|true|yes|1)$/i
const off = /^(off|false|no|0)$/i
const unitsMs: Record<string, number> = { '': 1, ms: 1, s: 1e3, min: 6e4, h: 36e5, d: 864e5 }

const free = (initial: string): Parameter => ({ initial, parse: value => value })
const fixed = (initial: string, synonyms: RegExp): Parameter => ({
  initial,
  parse: value => (synonyms.test(value) ? initial : undefined),
})
const flag: Parameter = {
  initial: 'off',
  parse: value => (on.test(value) ? 'on' : off.test(value) ? 'off' : undefined),
  expected: 'on or off',
}
const timeout: Parameter = {
  initial: '0',
  parse: value => (durationMs(value) < 2 ** 31 ? value : undefined),
  expected: "milliseconds, or a duration such as '5s', of at most 24 days",
}
// The standard allows a stronger level than the requested one.
const isolation = fixed('serializable', /^(serializable|repeatable read|read (un)?committed)$/i)

const parameters: Readonly<Record<string, Parameter>> = {
  'logloom.as_of': {
    initial: '',
    parse: value => (/^\d{0,15}$/.test(value) ? value : undefined),
    expected: "a log position, or ''",
  },
  'logloom.bulk': flag,
  application_name: { ...free(''), isReported: true },
  bytea_output: fixed('hex', /^hex$/i),
  // SQL_ASCII means "no conversion".
  client_encoding: { ...fixed('UTF8', /^'?(utf-?8|unicode|sql_ascii)'?$/i), isReported: true },
  client_min_messages: free('notice'),
  DateStyle: { ...fixed('ISO, MDY', /^iso(, *(mdy|ymd|dmy))?$/i), isReported: true },
  default_table_access_method: { initial: 'heap' },
  default_transaction_isolation: isolation,
  default_transaction_read_only: { ...flag, isReported: true },
  extra_float_digits: free('1'),
  // Transactions hold no locks, so this and `lock_timeout` have nothing to release.
  idle_in_transaction_session_timeout: timeout,
  in_hot_standby: { initial: 'off', isReported: true },
  integer_datetimes: { initial: 'on', isReported: true },
  IntervalStyle: { ...fixed('postgres', /^postgres$/i), isReported: true },
  jit: fixed('off', off),
  lock_timeout: timeout,
  max_identifier_length: { initial: '249' },
  max_index_keys: { initial: '1' },
  search_path: fixed('public', /(^|,) *"?public"? *(,|$)/i),
  server_encoding: { initial: 'UTF8', isReported: true },
  server_version: { initial: serverVersion, isReported: true },
  server_version_num: { initial: '150000' },
  standard_conforming_strings: { ...fixed('on', on), isReported: true },
  statement_timeout: timeout,
  TimeZone: {
    initial: 'UTC',
    parse: parseTimeZone,
    expected: 'a zone such as Europe/Berlin',
    isReported: true,
  },
  transaction_isolation: isolation,
}

/** The names of all parameters, in PostgreSQL's spelling. */
export const parameterNames = Object.keys(parameters)

export function parameterNamed(name: string): string | undefined {
  return parameterNames.find(each => each.toLowerCase() === name.toLowerCase())
}

export class Settings {
  private readonly defaults = new Map<string, string>()
  private readonly committed = new Map<string, string>()
  /** What `SET` and `SET LOCAL` have changed in the current transaction. */
  private pending = new Map<string, string>()
  private local = new Map<string, string>()
  private readonly savepoints: Savepoint[] = []
  private readonly reported = new Map<string, string>()

  /** @param startup all parameters of the startup message @throws SQL_ERROR, which is fatal for the connection */
  constructor(startup: Iterable<readonly [string, string]>) {
    for (const [name, { initial }] of Object.entries(parameters)) this.defaults.set(name, initial)
    for (const [name, value] of [...startup].flatMap(expandOptions))
      if (!/^(user|database|_pq_\..*)$/.test(name)) this.defaults.set(...parse(name, value))
  }

  /** For each call of the session. */
  get executeOptions(): ExecuteOptions {
    const asOf = this.get('logloom.as_of')
    return {
      asOf: asOf === '' ? undefined : Number(asOf),
      isBulk: this.get('logloom.bulk') === 'on',
      isReadOnly: this.get('default_transaction_read_only') === 'on',
    }
  }

  /** 0 if only the broker's limit applies. */
  get statementTimeoutMs(): number {
    return durationMs(this.get('statement_timeout'))
  }

  /** @param name one of {@link parameterNames} */
  get(name: string): string {
    const layers = [this.local, this.pending, this.committed, this.defaults]
    return layers.find(layer => layer.has(name))?.get(name) ?? ''
  }

  /** An undefined value restores that of the connection's start. @throws SQL_ERROR */
  set(name: string, value: string | undefined, isLocal = false): void {
    const known = parameterNamed(name) ?? ''
    const entry =
      value === undefined && known
        ? ([known, this.defaults.get(known) ?? ''] as const)
        : parse(name, value ?? '')
    this.local.delete(known)
    ;(isLocal ? this.local : this.pending).set(...entry)
  }

  resetAll(): void {
    for (const name of parameterNames) this.set(name, undefined)
  }

  /** Call it after each `SAVEPOINT`, `RELEASE` and `ROLLBACK TO` that has succeeded. */
  savepoint(command: string, name: string): void {
    const { savepoints } = this
    if (command === 'SAVEPOINT') {
      savepoints.push({ name, pending: new Map(this.pending), local: new Map(this.local) })
      return
    }
    const index = savepoints.findLastIndex(each => each.name === name)
    savepoints.length = command === 'ROLLBACK' ? index + 1 : index
    if (command !== 'ROLLBACK') return
    this.pending = new Map(savepoints[index]?.pending)
    this.local = new Map(savepoints[index]?.local)
  }

  /** Call it at the end of each transaction, also an implicit one: as in PostgreSQL, a rollback undoes `SET`. */
  endTransaction(isCommitted: boolean): void {
    if (isCommitted) for (const entry of this.pending) this.committed.set(...entry)
    this.pending.clear()
    this.local.clear()
    this.savepoints.length = 0
  }

  /** The ParameterStatus messages that are due before ReadyForQuery: at first all, and then the changes. */
  takeChanges(): [name: string, value: string][] {
    const changes = parameterNames
      .filter(name => parameters[name]?.isReported && this.reported.get(name) !== this.get(name))
      .map((name): [string, string] => [name, this.get(name)])
    for (const change of changes) this.reported.set(...change)
    return changes
  }
}

function parse(name: string, value: string): readonly [name: string, value: string] {
  const known = parameterNamed(name)
  const parameter = parameters[known ?? '']
  if (known === undefined || parameter === undefined) {
    const reason = `unrecognized configuration parameter "${name}"`
    throw sqlError('undefinedObject', reason, 'SHOW ALL lists the parameters')
  }
  const parsed = parameter.parse?.(value)
  if (parsed !== undefined) return [known, parsed]
  const expected = parameter.expected ?? parameter.initial
  throw sqlError(
    'invalidParameterValue',
    `cannot set ${known} to "${value}": it must be ${expected}`,
  )
}

/** NaN if it is no duration. */
function durationMs(value: string): number {
  const [, number, unit = ''] = /^(\d+(?:\.\d+)?) *(ms|s|min|h|d)?$/.exec(value) ?? []
  return Math.ceil(Number(number) * (unitsMs[unit] ?? 1))
}

/** `options` has further parameters as `-c name=value` or `--name=value`, in which `\` escapes a space. */
function expandOptions([name, value]: readonly [string, string]): (readonly [string, string])[] {
  if (name !== 'options') return [[name, value]]
  return (value.match(/(\\.|\S)+/g) ?? [])
    .filter(word => word !== '-c')
    .map(word => {
      const [key = '', ...rest] = word
        .replace(/^-[c-]/, '')
        .replace(/\\(.)/g, '$1')
        .split('=')
      return [key.replaceAll('-', '_'), rest.join('=')]
    })
}
