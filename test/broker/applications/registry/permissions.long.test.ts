// Who may use the registry, and the validation of records on each write path.
//
// Areas: broker/service/write

import { expect, it } from 'vitest'
import { endpoints } from '../../../../broker/applications/registry/endpoints.ts'
import { avro, RegistryApi } from '../../../support/broker/applications/registry.ts'
import { application, chat } from '../../../support/broker/core/security/end-users.ts'
import { secureCluster } from '../../../support/broker/kafka/secure-cluster.ts'
import { paths, type Writer } from '../../service/write-paths.ts'

const guid = '00000000-0000-4000-8000-000000000001'

it("gives a subject its topic's permissions, on each route", async () => {
  const { admin, broker, tokenOf } = await secureCluster()
  const root = new RegistryApi(broker.url, broker.adminToken)
  await root.call('POST /subjects/t-value/versions?force=true', {
    schema: avro('secret'),
    id: 1,
    guid,
  })
  const stranger = new RegistryApi(broker.url, await tokenOf('stranger'))
  const reader = new RegistryApi(broker.url, await tokenOf('reader'))
  await admin.createAcls([
    { principal: 'User:reader', resource: 'topic', name: 't', operation: 'read' },
  ])
  for (const route of Object.keys(endpoints)) {
    const call = route
      .replace('{subject}', 't-value')
      .replace('{guid}', guid)
      .replaceAll(/\{\w+\}/g, '1')
    const body = /^(POST|PUT)/.test(route) ? { schema: avro('secret') } : undefined
    expect([route, (await new RegistryApi(broker.url).call(call, body)).status]).toEqual([
      route,
      401,
    ])
    const hidden = await stranger.call(call, body)
    const isPublic = /^GET \/(schemas|subjects|config|mode|schemas\/types)$/.test(route)
    expect([route, hidden.status]).toEqual([
      route,
      isPublic ? 200 : route.includes('/schemas/') ? 404 : 403,
    ])
    expect(JSON.stringify(hidden.body)).not.toMatch(/secret|t-value/)
    const changes = /^(PUT|DELETE|POST \/subjects\/.*versions)/.test(route)
    expect([route, (await reader.call(call, body)).status === 403]).toEqual([route, changes])
  }
  expect(broker.logged.join('\n')).toMatch(/changeRegistry.*t-value/)
})

it('lets a producer register, but not an end user, and keeps ids to the operator', async () => {
  const { broker, key, mint } = await application()
  const [producer, user] = [
    new RegistryApi(broker.url, key),
    new RegistryApi(broker.url, await mint('ann', [chat()])),
  ]
  const id = await producer.register('t-value', avro('x'))
  await producer.register('other', avro('secret'))
  expect(await user.register('t-value', avro('x'))).toBe(id)
  await expect(user.register('t-value', avro('x', 'y?'))).rejects.toThrow(/^403/)
  const references = [{ name: 'R', subject: 'other', version: 1 }]
  expect(await user.outcome('POST /subjects/t-value', { schema: '"R"', references })).toEqual({
    error: 403,
  })
  expect(
    await producer.outcome('POST /subjects/u/versions?force=true', { schema: '"int"', id: 9 }),
  ).toEqual({ error: 403 })
})

it("requires a schema of the topic's subject on each write path, and protects its own table", async () => {
  const { admin, broker, dial, key, login, port } = await application({
    sql: true,
    sqlPrincipals: ['User:app'],
  })
  const api = new RegistryApi(broker.url, broker.adminToken)
  const config = { 'logloom.value.schema.validation': 'true' }
  const topics = {
    valid: {},
    table: { 'logloom.table': 'true' },
    queue: { 'logloom.jobs': 'true' },
  }
  const [own, deleted, foreign] = [avro('x'), avro('x', 'y?'), avro('z')]
  for (const [name, more] of Object.entries(topics)) {
    await admin.createTopic(name, { partitions: 1, config: { ...config, ...more } })
    for (const schema of [own, deleted]) await api.register(`${name}-value`, schema)
    await api.call(`DELETE /subjects/${name}-value/versions/2`)
  }
  await api.register('other-value', foreign)
  const writer: Writer = {
    token: key,
    port,
    client: await broker.connect(key),
    raw: await dial(key),
    kafka: await login(key),
  }
  const tried = Object.entries(paths).filter(
    ([name, { only }]) => !only?.includes('stream') && !name.startsWith('DELETE'),
  )
  for (const [name, path] of tried) {
    const send = (topic: string, value: string): Promise<string | undefined> =>
      path
        .send(writer, { topic, key: 'k', value, headers: {}, timestamp: Date.now() })
        .catch(String)
    const topic = path.only ?? 'valid'
    // SQL cannot express the prefix.
    const isSql = name.includes('sql')
    expect
      .soft(await send(topic, '1'), name)
      .toMatch(isSql ? /names no schema|have a schema/ : /names no schema/)
    if (path.only !== 'queue')
      expect
        .soft(await send('__schema_registry', '1'), name)
        .toMatch(isSql ? /./ : /only the schema registry/)
    if (isSql) continue
    expect
      .soft(await send(topic, '\0\0\0\0\x02\x02'), name)
      .toMatch(/schema 2, which is no live version/)
    expect
      .soft(await send(topic, '\0\0\0\0\x03\x02'), name)
      .toMatch(/schema 3, which is no live version/)
    expect.soft(await send(topic, '\0\0\0\0\x01\x02'), name).toBeUndefined()
  }
  const { guid } = await api.outcome('GET /schemas/ids/1')
  const headers = { __value_schema_id: Buffer.from(`01${guid.replaceAll('-', '')}`, 'hex') }
  const acks = await writer.client.producer().sendBatch([
    { topic: 'valid', value: '\x02', headers },
    { topic: 'valid', value: null },
  ])
  expect(acks).toHaveLength(2)
})
