// No interface ignores an option. The cases are generated from the SDK's tables of options, the methods of Admin, the
// broker's settings and its routes.
//
// Areas: broker/gateway, broker/start

import { globSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { settingsTable } from '../../broker/applications/settings.ts'
import { startBroker } from '../../broker/index.ts'
import { Admin } from '../../client/admin/admin.ts'
import { adminOptions } from '../../client/admin/admin-options.ts'
import type { KnownOptions } from '../../client/base/check-options.ts'
import { aggregate, type Client, ce, connect } from '../../client/index.ts'
import { rootDirectory } from '../repo/sources.ts'
import { httpUrl } from '../support/metrics-page.ts'
import { useMemoryBroker } from './memory-broker.ts'

const { broker, client } = useMemoryBroker()

type Call = (one: Client, options: never) => unknown

const record = { value: 'v' }
const work = (): void => {}
const consumer = (one: Client) => one.consumer({ groupId: 'g', topics: 't' })
const withFields = (fields: object, options: object): never => ({ ...fields, ...options }) as never

/** By the `call` of the table, if it has one that is exported. */
const calls: Readonly<Record<string, Call>> = {
  connect: (_, o) => connect(broker().url, o),
  'connect: tls': (_, o) => connect(broker().url, { tls: o }),
  close: (one, o) => one.close(o),
  snapshot: (one, o) => one.snapshot(o),
  ce: (_, o) => ce('type', 'source', 1, o),
  producer: (one, o) => one.producer(o),
  send: (one, o) => one.producer().send('t', record, o),
  'send: expect': (one, o) => one.producer().send('t', record, { expect: o }),
  'a record': (one, o) => one.producer().send('t', withFields(record, o)),
  enqueue: (one, o) => one.producer().enqueue('t', record, o),
  sendBatch: (one, o) => one.producer().sendBatch([{ topic: 't', ...record }], o),
  ready: (one, o) => one.producer().ready(o),
  'producer.close': (one, o) => one.producer().close(o),
  read: (one, o) => one.read('t', o),
  batches: (one, o) => one.read('t').batches(o),
  consumer: (one, o) => one.consumer(withFields({ groupId: 'g', topics: 't' }, o)),
  'consumer.run': (one, o) => consumer(one).run(work, o),
  retry: (one, o) => consumer(one).run(work, { retry: o }),
  queue: (one, o) => one.queue(withFields({ group: 'g', topics: 't' }, o)),
  'queue.run': (one, o) => one.queue({ group: 'g', topics: 't' }).run(work, o),
  transaction: (one, o) => one.transaction(work, o),
  'tx.send': (one, o) => one.transaction(tx => tx.send('t', record, o)),
  'tx.list': (one, o) => one.transaction(tx => tx.list(one.table('t'), o).next()),
  'tx.put': (one, o) => one.transaction(tx => tx.put(one.table('t'), 'k', 'v', o)),
  'tx.delete': (one, o) => one.transaction(tx => tx.delete(one.table('t'), 'k', o)),
  aggregate: (one, o) => aggregate(one, o),
  lease: (one, o) => one.lease(o),
  table: (one, o) => one.table('t', o),
  'table.get': (one, o) => one.table('t').get('k', o),
  'table.list': (one, o) => one.table('t').list(o).next(),
  'table.watch': (one, o) => one.table('t').watch(o),
  'table.put': (one, o) => one.table('t').put('k', 'v', o),
  'table.update': (one, o) => one.table('t').update('k', () => 'v', o),
  'table.delete': (one, o) => one.table('t').delete('k', o),
  'table.lock': (one, o) => one.table('t').lock('k', work, o),
  'table.tryLock': (one, o) => one.table('t').tryLock('k', work, o),
  'jobs.add': (one, o) => one.jobs('j').add(1, o),
  'jobs.repeat': (one, o) => one.jobs('j').repeat('id', 1, o),
  'jobs.work': (one, o) => one.jobs('j').work(work, o),
  'jobs.result': (one, o) => one.jobs('j').result('id', o),
  'jobs.cancel': (one, o) => one.jobs('j').cancel('id', o),
  'jobs.clear': (one, o) => one.jobs('j').clear(o),
  'jobs.discard': (one, o) => one.jobs('j').discard(withFields({ id: 'id' }, o)),
  'jobs.removeFinished': (one, o) => one.jobs('j').removeFinished(withFields({ id: 'id' }, o)),
  'stream.read': (one, o) => one.stream('s').read(o),
  'stream.create': (one, o) => one.stream('s').create(o),
  'stream.describe': (one, o) => one.stream('s').describe(o),
  'stream.delete': (one, o) => one.stream('s').delete(o),
  sql: (one, o) => one.sql('select 1', [], o),
  createTopic: (one, o) => one.admin().createTopic(withFields({ topic: 't' }, o)),
  restore: (one, o) => one.admin().restore(o),
  createToken: (one, o) => one.admin().createToken(o),
  mintToken: (one, o) => one.admin().mintToken(o),
  revokeSubject: (one, o) => one.admin().revokeSubject('ann', o),
  resetOffsets: (one, o) => one.admin().resetOffsets('g', o),
  'an ACL filter': (one, o) => one.admin().deleteAcls(o),
  'createAcls: a binding': (one, o) => one.admin().createAcls([o]),
}

const files = globSync('client/**/*.ts', { cwd: rootDirectory }).filter(
  file => !/react|tracing|browser/.test(file),
)
const modules = await Promise.all(
  files.map(file => import(join(rootDirectory, file)) as Promise<object>),
)
const tables = modules
  .flatMap(exported => Object.values(exported) as unknown[])
  .filter(
    (each): each is KnownOptions =>
      typeof each === 'object' && each !== null && 'call' in each && 'names' in each,
  )

/** Options that must fail, each with the field that the error names. */
function mistakesFor({
  names,
  selectors = [],
}: Omit<KnownOptions, 'call'>): (readonly [string, unknown])[] {
  return [
    ['unheardOf', true],
    ['unheardOf', undefined],
    ...Object.keys(names).map(name => [`${name}_`, 1] as const),
    ...Object.entries(names).flatMap(([name, allowed]) =>
      allowed === true ? [] : [[name, 'yes'] as const],
    ),
    ...selectors.flatMap(name => [[name, undefined] as const, [name, null] as const]),
  ]
}

async function expectRejections(
  known: Omit<KnownOptions, 'call'> | undefined,
  call: Call,
): Promise<void> {
  const one = await client()
  for (const [field, value] of mistakesFor(known ?? { names: {} })) {
    const attempt = async (): Promise<unknown> => call(one, { [field]: value } as never)
    await expect(attempt(), `${field}: ${String(value)}`).rejects.toMatchObject({
      code: 'INVALID_REQUEST',
      details: { field },
    })
  }
  expect(await one.admin().listTopics()).toEqual([])
}

describe('the SDK', () => {
  it('has a case for each table of options', () => {
    expect(tables.length).toBeGreaterThan(30)
    expect(tables.map(({ call }) => call).filter(call => !(call in calls))).toEqual([])
  })

  it.each(Object.entries(calls))('rejects the mistakes in %s', (name, call) =>
    expectRejections(
      tables.find(table => table.call === name),
      call,
    ),
  )

  const binding = { principal: 'User:a', resource: 'topic', name: 't', operation: 'read' }
  /** The arguments before the options, where they are not one name for each required parameter. */
  const adminArguments: Readonly<Record<string, readonly unknown[]>> = {
    createTopics: [['t']],
    listStreams: [''],
    restore: [],
    listJobs: ['t'],
    listOffsets: ['t', 'end'],
    resetOffsets: ['g'],
    deleteOffsets: ['g'],
    createToken: [{ principal: 'User:a' }],
    mintToken: [{ grants: [] }],
    createAcls: [[binding]],
    deleteAcls: [{}],
    decodeRecords: ['t', []],
  }

  it.each(Object.getOwnPropertyNames(Admin.prototype).filter(name => name !== 'constructor'))(
    'rejects the mistakes in admin.%s',
    name =>
      expectRejections(Reflect.get(adminOptions, name), async (one, options) => {
        const method = Reflect.get(Admin.prototype, name) as (...args: unknown[]) => unknown
        const given = adminArguments[name] ?? Array<string>(method.length).fill('t')
        const result = await method.call(one.admin(), ...given, options)
        return (result as Partial<AsyncGenerator> | undefined)?.next?.()
      }),
  )

  it('rejects a selector that is an undefined argument', async () => {
    const one = await client()
    const missing = undefined as never
    await expect(one.admin().listStreams(missing).next()).rejects.toThrow('prefix is undefined')
    await expect(one.jobs('j').removeFinished(missing)).rejects.toThrow('jobs is undefined')
    await expect(one.producer().send('t', record, { expect: { offset: missing } })).rejects.toThrow(
      'offset is undefined',
    )
    expect(() => one.table('t').watch({ prefix: missing })).toThrow('prefix is undefined')
    await one.admin().createTopic('t')
    await expect(one.read('t', { headers: { user: missing } }).opened()).rejects.toThrow(
      'header user',
    )
  })
})

it('startBroker rejects a misspelling of each setting', async () => {
  for (const [name, { default: value }] of Object.entries(settingsTable)) {
    const starting = startBroker({ loglet: 'memory', port: 0, [`${name}_`]: value })
    await expect(starting).rejects.toMatchObject({ code: 'INVALID_CONFIG', hint: `use ${name}` })
  }
})

it('each HTTP write rejects unknown parameters and fields, a false precondition and a compressed body', async () => {
  const openApi = await fetch(httpUrl(broker(), '/openapi.json'))
  const { paths } = (await openApi.json()) as {
    paths: Record<string, Record<string, { requestBody?: { content: object } }>>
  }
  const writes = Object.entries(paths).flatMap(([path, methods]) =>
    Object.entries(methods).flatMap(([method, { requestBody }]) =>
      method === 'get' ? [] : [{ path, method, requestBody }],
    ),
  )
  expect(writes.length).toBeGreaterThan(10)
  const admin = (await client()).admin()
  await admin.createTable('table')
  for (const { path, method, requestBody } of writes) {
    const url = httpUrl(broker(), path.replaceAll(/[{}]/g, ''))
    const statusOf = async (query: string, init: RequestInit): Promise<number> => {
      const response = await fetch(url + query, { method: method.toUpperCase(), ...init })
      await response.arrayBuffer()
      return response.status
    }
    const takesBytes = 'application/octet-stream' in (requestBody?.content ?? {})
    const statuses = [
      await statusOf('?unheardOf=1', {}),
      takesBytes ? 400 : await statusOf('', { body: '{"unheardOf":1}' }),
      await statusOf('', { headers: { 'if-match': '"other"' } }),
      await statusOf('', { headers: { 'content-encoding': 'gzip' }, body: 'x' }),
    ]
    expect([method, path, statuses]).toEqual([method, path, [400, 400, 412, 415]])
  }
  expect(await admin.listTopics()).toMatchObject([{ topic: 'table', records: 0 }])
})
