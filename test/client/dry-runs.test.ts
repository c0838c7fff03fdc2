// A dry run changes nothing, and predicts the result of the real call.
//
// Areas: broker/gateway, broker/applications/jobs

import { beforeEach, expect, it } from 'vitest'
import { adminOptions } from '../../client/admin/admin-options.ts'
import type { Client, DryRunOption } from '../../client/index.ts'
import { RegistryApi } from '../support/broker/applications/registry.ts'
import { httpUrl } from '../support/metrics-page.ts'
import { useMemoryBroker } from './memory-broker.ts'

const { broker, client } = useMemoryBroker()

let one: Client
let tokenId: string

beforeEach(async () => {
  one = await client()
  const admin = one.admin()
  await one.producer().sendBatch(['a', 'b'].map(value => ({ topic: 't', value })))
  await admin.resetOffsets('g', { topics: ['t'], to: 'beginning' })
  await admin.createAcls([{ principal: 'User:a', resource: 'topic', name: 't', operation: 'read' }])
  await admin.setQuota('User:a', { topics: 1 })
  await admin.setClientQuota({ clientId: 'c' }, { producerByteRate: 1 })
  ;({ tokenId } = await admin.createToken({ principal: 'User:a' }))
  await admin.createTable('table')
  await one.table('table').put('k', 'v')
  await one.stream('s').create()
  const jobs = one.jobs<string>('j')
  for (const id of ['done', 'failed']) await jobs.add(id, { id })
  const working = jobs.work(
    ({ value }) => (value === 'done' ? 1 : Promise.reject(new Error(value))),
    { attempts: 1, onError() {} },
  )
  await Promise.allSettled([jobs.result('done'), jobs.result('failed')])
  await jobs.close()
  await working
  await jobs.add('waiting', { id: 'waiting' })
  await jobs.add('later', { delayMs: 3_600_000 })
  await jobs.repeat('hourly', 'hourly', { everyMs: 3_600_000 })
})

function state(): Promise<unknown> {
  const admin = one.admin()
  return Promise.all([
    admin.listTopics(),
    admin.describeTopic('t').catch(String),
    admin.fetchOffsets('g'),
    admin.fetchOffsets('other'),
    admin.listTables(),
    admin.listAcls(),
    admin.listTokens(),
    admin.listQuotas(),
    admin.listClientQuotas(),
    one.stream('s').describe().then(Boolean),
    one.jobs('j').counts(),
    one.jobs('j').get('done'),
  ])
}

const calls: Readonly<Record<string, (options: DryRunOption) => Promise<unknown>>> = {
  deleteTopic: o => one.admin().deleteTopic('t', o),
  alterTopic: o => one.admin().alterTopic('t', { 'retention.ms': '60000' }, o),
  deleteRecords: o => one.admin().deleteRecords('t', 0, 1, o),
  deleteGroup: o => one.admin().deleteGroup('g', o),
  deleteOffsets: o => one.admin().deleteOffsets('g', { topics: ['t'], ...o }),
  resetOffsets: o => one.admin().resetOffsets('g', { to: 'end', ...o }),
  deleteAcls: o => one.admin().deleteAcls({}, o),
  revokeToken: o => one.admin().revokeToken(tokenId, o),
  setQuota: o => one.admin().setQuota('User:a', null, o),
  setClientQuota: o => one.admin().setClientQuota({ clientId: 'c' }, null, o),
  'stream.delete': o => one.stream('s').delete(o),
  'table.delete': o =>
    one
      .table('table')
      .delete('k', { ifRevision: 0, ...o })
      .then(Boolean),
  'jobs.cancel': o => one.jobs('j').cancel('waiting', o),
  'jobs.clear': o => one.jobs('j').clear(o),
  'jobs.retry': o => one.jobs('j').retry({ offset: 0 }, o),
  'jobs.discard': o => one.jobs('j').discard('all', o),
  'jobs.discard of an id': o => one.jobs('j').discard({ id: 'failed' }, o),
  'jobs.removeFinished': o => one.jobs('j').removeFinished('all', o),
}

/** Calls whose real effect other tests cover. */
const otherCalls: typeof calls = {
  trimLog: o => one.admin().trimLog(3, { force: true, ...o }),
  deleteScramCredential: o =>
    expect(
      one.admin().deleteScramCredential({ principal: 'User:a', mechanism: 'SCRAM-SHA-256' }, o),
    ).rejects.toMatchObject({ code: 'UNKNOWN_TOKEN' }),
  removeMirror: o => one.admin().removeMirror(o),
  abortTransaction: o => expect(one.admin().abortTransaction(1, o)).resolves.toBe(false),
  closeConnection: async o => {
    const { connections } = await one.admin().listConnections()
    for (const { id } of connections) expect(await one.admin().closeConnection(id, o)).toBe(true)
    expect(await one.admin().listConnections()).toMatchObject({
      connections: connections.map(({ id }) => ({ id })),
    })
  },
}

it.each(Object.entries(calls))('%s', async (_, call) => {
  const before = await state()
  const predicted = await call({ dryRun: true })
  expect(await state()).toEqual(before)
  expect(await call({ dryRun: false })).toEqual(predicted)
  expect(await state()).not.toEqual(before)
})

it('of each other admin call changes nothing', async () => {
  const declared = Object.entries(adminOptions).filter(([, { names }]) => 'dryRun' in names)
  expect(declared.filter(([name]) => !(name in calls || name in otherCalls))).toEqual([])
  const before = await state()
  for (const call of Object.values(otherCalls)) await call({ dryRun: true })
  expect(await state()).toEqual(before)
  expect(await one.admin().describeLog()).toMatchObject({ trim: 0 })
})

it('fails as the real call would', async () => {
  const admin = one.admin()
  await admin.alterTopic('t', { 'logloom.deletion.protection': 'true' })
  const failing: Readonly<Record<string, (options: DryRunOption) => Promise<unknown>>> = {
    TOPIC_PROTECTED: o => admin.deleteTopic('t', o),
    UNKNOWN_TOPIC: o => admin.deleteTopic('missing', o),
    UNKNOWN_GROUP: o => admin.deleteGroup('missing', o),
    UNKNOWN_PARTITION: o => admin.deleteRecords('t', 1, 0, o),
    OFFSET_OUT_OF_RANGE: o => admin.deleteRecords('t', 0, 3, o),
    INVALID_CONFIG: o => admin.alterTopic('t', { 'retention.ms': 'soon' }, o),
    UNKNOWN_TOKEN: o => admin.revokeToken('a'.repeat(16), o),
    CONFLICT: o => one.table('table').delete('k', { ifRevision: null, ...o }),
  }
  for (const [code, call] of Object.entries(failing))
    for (const dryRun of [true, false])
      await expect(call({ dryRun })).rejects.toMatchObject({ code })
})

it('of each DELETE route changes nothing, and nor does If-None-Match', async () => {
  const targets: Readonly<Record<string, string>> = {
    '/groups/{group}/offsets': '/groups/g/offsets?topic=t',
    '/groups/{group}': '/groups/other',
    '/topics/{topic}': '/topics/t',
    '/tables/{table}/rows/{key}': '/tables/table/rows/k',
    '/v1/stream/{name}': '/v1/stream/s',
    '/config': '/config',
    '/config/{subject}': '/config/s',
    '/mode/{subject}': '/mode/s',
    '/subjects/{subject}/versions/{version}': '/subjects/s/versions/1',
    '/subjects/{subject}': '/subjects/t',
  }
  const registry = new RegistryApi(broker().url)
  for (const subject of ['s', 't']) await registry.register(subject, '"int"')
  for (const path of ['', '/s'])
    await registry.call(`PUT /config${path}`, { compatibility: 'NONE' })
  await registry.call('PUT /mode/s', { mode: 'READWRITE' })
  const statusOf = async (method: string, path: string, headers = {}): Promise<number> => {
    const response = await fetch(httpUrl(broker(), path), { method, headers })
    await response.arrayBuffer()
    return response.status
  }
  const { paths } = (await (await fetch(httpUrl(broker(), '/openapi.json'))).json()) as {
    paths: Record<string, object>
  }
  expect(
    Object.keys(paths)
      .filter(path => 'delete' in (paths[path] ?? {}))
      .sort(),
  ).toEqual(Object.keys(targets).sort())
  for (const path of ['/topics/t', '/tables/table', '/v1/stream/s'])
    expect([path, await statusOf('PUT', path, { 'if-none-match': '*' })]).toEqual([path, 412])
  expect(await statusOf('PUT', '/topics/new', { 'if-none-match': '*' })).toBe(200)
  await one.admin().resetOffsets('other', { topics: ['t'], to: 'beginning' })
  for (const path of Object.values(targets)) {
    const before = await state()
    const dryRun = `${path}${path.includes('?') ? '&' : '?'}dryRun`
    expect(await statusOf('DELETE', `${dryRun}=yes`)).toBe(400)
    expect(await statusOf('DELETE', path, { 'if-none-match': '*' })).toBe(412)
    const predicted = await statusOf('DELETE', `${dryRun}=true`)
    expect(await state()).toEqual(before)
    expect(await statusOf('DELETE', path, { 'if-match': '*' })).toBe(predicted)
    expect(await state()).not.toEqual(before)
  }
})
