// The reference in docs/reference/sdk.md matches the SDK: functions, class members, options and defaults.

import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { describe, expect, it } from 'vitest'
import { resetFields } from '../../../client/admin/group-admin.ts'
import { restoreOptions } from '../../../client/admin/restores.ts'
import { newScopedTokenFields, newTokenFields } from '../../../client/admin/security-admin.ts'
import { newTopicFields } from '../../../client/admin/topic-admin.ts'
import { cloudEventOptions } from '../../../client/cloud-event.ts'
import { connectOptions } from '../../../client/connection/open-connection.ts'
import { consumerOptions, consumerSettings } from '../../../client/consumer/consumer-options.ts'
import { runOptions } from '../../../client/consumer/runner.ts'
import * as sdk from '../../../client/index.ts'
import { addOptions, repeatOptions, workOptions } from '../../../client/jobs/job-options.ts'
import {
  producerOptions,
  producerSettings,
  sendBatchOptions,
  sendOptions,
} from '../../../client/producer/producer-options.ts'
import {
  queueOptions,
  queueRunOptions,
  queueSettings,
} from '../../../client/queue/queue-options.ts'
import { readOptions, readSettings } from '../../../client/reader/read-options.ts'
import { sqlOptions } from '../../../client/sql/query.ts'
import {
  deleteOptions,
  getOptions,
  listOptions,
  putOptions,
  tableOptions,
  updateOptions,
} from '../../../client/table/table-options.ts'
import { watchOptions } from '../../../client/table/watch.ts'
import { transactionOptions } from '../../../client/transaction.ts'
import { aggregateOptions, aggregateSettings } from '../../../client/window/aggregate-options.ts'

const root = fileURLToPath(new URL('../../../', import.meta.url))
const page = readFileSync(`${root}docs/reference/sdk.md`, 'utf8')

/** The text below a heading of the reference, up to the next one. */
function section(heading: string): string {
  const [, text] = page.split(new RegExp(`^#+ ${heading.replace('.', '\\.')}$`, 'm'))
  return text?.split(/^#+ /m)[0] ?? ''
}

const rows = (heading: string): string[][] =>
  [...section(heading).matchAll(/^\| (.+) \|$/gm)].map(([, row = '']) => row.split('|'))

/** The code spans of a table cell. */
const codeIn = (cell = ''): string[] =>
  [...cell.matchAll(/`([^`]+)`/g)].map(match => match[1] ?? '')

const sorted = (names: Iterable<string>): string[] => [...new Set(names)].sort()

describe('exports in docs/reference/sdk.md', () => {
  it('are the functions of the SDK', () => {
    const named = codeIn(rows('Functions').flat().join(' ')).map(
      code => /^\w+(?=\()/.exec(code)?.[0],
    )
    const functions = Object.keys(sdk).filter(
      name => !['LogloomError', 'errorTable', 'JsonNumber', 'jsonNull'].includes(name),
    )
    expect(sorted(named.filter(name => name !== undefined))).toEqual(sorted(functions))
    expect(codeIn(section('Functions'))).toEqual(
      expect.arrayContaining(['LogloomError', 'errorTable']),
    )
  })

  const index = readFileSync(`${root}client/index.ts`, 'utf8')
  const classes = new Map(
    [...index.matchAll(/\{([^}]+)\} from '(\.\/[^']+)'/g)].flatMap(([, names = '', file = '']) => {
      const source = readFileSync(`${root}client/${file}`, 'utf8')
      return names
        .split(',')
        .map(name => name.replace('type', '').trim())
        .filter(name => name !== '' && new RegExp(`^export class ${name}\\b`, 'm').test(source))
        .map(name => [name, `../../../client/${file.slice(2)}`] as const)
    }),
  )
  /** Classes that the page describes in prose instead of a table. */
  const elsewhere = new Set(['ReadRecord', 'ReadClient', 'WriteClient'])
  /** Members that are public only for other SDK modules. */
  const internal = new Set([
    'constructor',
    'transact',
    'whenClosed',
    'acknowledgeWith',
    'look',
    'closeEarly',
    'complete',
    'sendAtomic',
    'isClosing',
  ])

  it('are the classes of the SDK', () => {
    const [, classesOn = ''] = page.split('\n## Classes\n')
    const headings = [...classesOn.matchAll(/^### (\w+)$/gm)].map(match => match[1] ?? '')
    expect(sorted(headings)).toEqual(
      sorted([...classes.keys()].filter(name => !elsewhere.has(name))),
    )
  })

  it.each([...classes].filter(([name]) => !elsewhere.has(name)))(
    '%s has these members',
    async (name, file) => {
      const { [name]: exported } = (await import(file)) as Record<
        string,
        { readonly prototype: object }
      >
      const members = Object.getOwnPropertyNames(exported?.prototype).filter(
        each => !internal.has(each),
      )
      // A field, not a method.
      if (name === 'Client') members.push('read')
      const cells = rows(name).map(([cell]) => cell)
      const named = codeIn(cells.join(' ')).filter(code => !code.startsWith('for await'))
      expect(sorted(named.map(code => code.replace(/\(.*/, '')))).toEqual(sorted(members))
    },
  )
})

describe('options in docs/reference/sdk.md', () => {
  const calls = [
    connectOptions,
    producerOptions,
    sendOptions,
    sendBatchOptions,
    transactionOptions,
    readOptions,
    consumerOptions,
    runOptions,
    queueOptions,
    queueRunOptions,
    addOptions,
    repeatOptions,
    workOptions,
    aggregateOptions,
    sqlOptions,
    tableOptions,
    getOptions,
    listOptions,
    putOptions,
    deleteOptions,
    updateOptions,
    watchOptions,
    newTopicFields,
    newTokenFields,
    newScopedTokenFields,
    resetFields,
    restoreOptions,
    cloudEventOptions,
  ]
  const small = new Map(
    rows('Options of other calls').map(([call, names]) => [codeIn(call)[0], codeIn(names)]),
  )
  const namesOn = (call: string): string[] => {
    const named = rows(`Options of \`${call}\``).flatMap(([cell]) => codeIn(cell))
    return named.length > 0 ? named : (small.get(call) ?? [])
  }

  it.each(calls.map(({ call, names }) => [call, names] as const))(
    'are those of %s',
    (call, names) => {
      const named = namesOn(call).filter(name => name !== 'transaction')
      expect(sorted(named)).toEqual(sorted(Object.keys(names)))
    },
  )

  /** Parses `10000`, `'text'` or `4 MiB`. Returns undefined for a default described in words. */
  function valueOf(cell: string): unknown {
    const [, amount, unit] = /^([\d]+)(?: (KiB|MiB))?$/.exec(cell) ?? []
    if (amount !== undefined)
      return Number(amount) * (unit ? { KiB: 2 ** 10, MiB: 2 ** 20 }[unit as 'KiB'] : 1)
    if (cell === 'true' || cell === 'false') return cell === 'true'
    return /^'(.*)'$/.exec(cell)?.[1]
  }

  const defaultsOn = (call: string): [string, unknown][] =>
    rows(`Options of \`${call}\``).flatMap(([names, values]) => {
      const defaults = codeIn(values)
      return codeIn(names).map((name, i): [string, unknown] => [name, valueOf(defaults[i] ?? '')])
    })

  const producer = producerSettings({}, 1)
  const reader = readSettings(['t'], {})
  const aggregation = aggregateSettings({
    groupId: 'g',
    topics: 't',
    window: { type: 'tumbling', sizeMs: 1 },
    graceMs: 0,
    initial: () => 0,
    reduce: () => 0,
    output: 'o',
  })
  const used: Readonly<Record<string, object>> = {
    producer: {
      ...producer,
      acks: producer.acks === -1 ? 'all' : producer.acks,
      compressionType: producer.codec,
      enableIdempotence: producer.idempotent,
      // These defaults come from the client and the broker.
      deliveryTimeoutMs: undefined,
      maxRequestSize: undefined,
    },
    read: { ...reader, from: 'from' in reader.start ? reader.start.from : undefined },
    consumer: consumerSettings({ groupId: 'g', topics: 't' }),
    queue: queueSettings({ group: 'g', topics: 't' }),
    aggregate: {
      ...aggregation.consumer,
      ...aggregation,
      // These are required, or depend on the group.
      graceMs: undefined,
      output: undefined,
      table: undefined,
    },
  }

  it.each(Object.entries(used))('have the defaults of %s', (call, settings) => {
    const isLiteral = (value: unknown): boolean =>
      ['string', 'number', 'boolean'].includes(typeof value)
    const named = defaultsOn(call)
    const real = new Map(Object.entries(settings).filter(([, value]) => isLiteral(value)))
    expect(
      named.filter(
        ([name, value]) => isLiteral(value) && name !== 'as' && real.get(name) !== value,
      ),
    ).toEqual([])
    const documented = new Set(named.filter(([, value]) => isLiteral(value)).map(([name]) => name))
    const names = new Set(named.map(([name]) => name))
    expect(
      [...real.keys()].filter(
        name => names.has(name) && !documented.has(name) && !/^(group|groupId)$/.test(name),
      ),
    ).toEqual([])
  })

  it('have the defaults of connect', () => {
    const source =
      readFileSync(`${root}client/connection/open-connection.ts`, 'utf8') +
      readFileSync(`${root}client/client.ts`, 'utf8')
    const amounts = [...source.matchAll(/numberOption\('(\w+)', [\w.]+, ([\d_]+),/g)]
    const real = amounts.map(([, name = '', value = '']) => {
      return `${name}: ${Number(value.replaceAll('_', ''))}`
    })
    expect(real.length).toBeGreaterThan(5)
    const named = defaultsOn('connect').filter(([, value]) => typeof value === 'number')
    expect(sorted(named.map(([name, value]) => `${name}: ${String(value)}`))).toEqual(sorted(real))
  })
})
