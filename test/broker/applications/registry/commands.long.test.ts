// `logloom schema`, the import of another registry, and the registry in snapshots and undo.
//
// Areas: broker/cli/schema, broker/cli/import

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { type StartBrokerOptions, startBroker } from '../../../../broker/index.ts'
import { connect } from '../../../../client/index.ts'
import { avro, RegistryApi } from '../../../support/broker/applications/registry.ts'
import { run } from '../../../support/broker/cli/cli-process.ts'
import { framed, startMockRegistry } from '../../../support/broker/core/schemas/mock-registry.ts'
import { SecureBroker } from '../../../support/broker/core/security/secure-broker.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'

async function setUp(options: StartBrokerOptions = {}) {
  const cwd = temporaryDirectory()
  const broker = await startBroker({
    data: join(cwd, 'data'),
    port: 0,
    historyMs: 3_600_000,
    ...options,
  })
  onTestFinished(() => broker.close())
  const attempt = (command: string) =>
    run(command.split(' '), { cwd, env: { LOGLOOM_URL: broker.url } })
  const cli = async (command: string): Promise<string> => {
    const { code, stdout, stderr } = await attempt(command)
    expect(code, stderr).toBe(0)
    return stdout
  }
  const undo = async (): Promise<string> =>
    cli(/undo: logloom (.*)/.exec(await cli('history --limit 1'))?.[1] ?? '')
  return { api: new RegistryApi(broker.url), attempt, broker, cli, cwd, undo }
}

it('registers files as people save them, and says why one is incompatible', async () => {
  const { attempt, cli, cwd } = await setUp()
  writeFileSync(join(cwd, 'a.avsc'), Buffer.from(`\uFEFF${avro('x')}\r\n`, 'utf16le'))
  writeFileSync(join(cwd, 'b.json'), avro('x', 'y'))
  expect(await attempt('schema register t-value b.json')).toMatchObject({
    code: 2,
    stderr: expect.stringContaining('--type'),
  })
  expect(await cli('schema register t-value a.avsc')).toBe('registered t-value version=1 id=1\n')
  for (const flag of ['', ' --dry-run'])
    expect(await attempt(`schema register t-value b.json${flag}`)).toMatchObject({
      code: 4,
      stderr: expect.stringMatching(/R\.y.*default/),
    })
  expect(await cli('schema compatibility t-value --set forward')).toBe('FORWARD\n')
  await cli('schema register t-value b.json')
  await cli('schema delete t-value 2 --dry-run')
  expect(await cli('schema get t-value')).toBe(`${avro('x', 'y')}\n`)
  await cli('schema delete t-value 2')
  expect(await cli('schema list t-value')).toMatch(
    /t-value +1 +1 +AVRO\nt-value +2 \(deleted\) +2 +AVRO\n$/,
  )
  expect(await attempt('schema list t')).toMatchObject({ code: 3 })
})

it('imports another registry with its ids, deleted versions and levels, also twice', async () => {
  const secure = await SecureBroker.start()
  onTestFinished(() => secure.close())
  const source = new RegistryApi(secure.url, secure.adminToken)
  const guid = '00000000-0000-4000-8000-000000000001'
  await source.call('POST /subjects/z/versions?force=true', {
    schema: avro('x'),
    id: 100,
    version: 4,
    guid,
  })
  await source.register('a-value', '["null","R"]', {
    references: [{ name: 'R', subject: 'z', version: 4 }],
  })
  await source.register('p/q', 'syntax = "proto3"; message M { int32 a = 1; }', {
    schemaType: 'PROTOBUF',
  })
  await source.register('z', avro('x', 'y?'))
  await source.call('DELETE /subjects/z/versions/5')
  await source.call('PUT /config', { compatibility: 'FULL' })
  await source.call('PUT /config/z', { compatibility: 'NONE' })
  const { api, attempt, cli, cwd } = await setUp()
  writeFileSync(join(cwd, 'auth'), `user:${secure.adminToken}\r\n`)
  expect((await attempt(`import ${secure.httpUrl}`)).stderr).toContain('HTTP 401')
  const command = `import ${secure.httpUrl} --registry-auth-file auth`
  await cli(`${command} --dry-run`)
  expect(await api.outcome('GET /subjects')).toEqual([])
  for (let i = 0; i < 2; i++) {
    expect(await cli(command)).toBe('imported 4 versions of 3 subjects\n')
    for (const route of [
      'GET /schemas?deleted=true',
      'GET /config',
      'GET /config/z',
      'GET /config/a-value',
    ])
      expect(await api.outcome(route)).toEqual(await source.outcome(route))
  }
  const [id] = await Promise.all([
    api.register('here', '"int"'),
    source.register('there', '"long"'),
  ])
  expect(await attempt(command)).toMatchObject({
    code: 1,
    stderr: expect.stringContaining(`id ${id} already belongs`),
  })
})

it('undoes a permanent deletion, and the deletion of its table', async () => {
  const { api, attempt, cli, undo } = await setUp()
  const ids = [await api.register('s', avro('x')), await api.register('s', avro('x', 'y?'))]
  const before = await api.outcome('GET /schemas')
  await cli('schema delete s')
  await undo()
  expect(await api.outcome('GET /schemas')).toEqual(before)
  await cli('schema delete s')
  await cli('schema delete s --permanent')
  await undo()
  expect(await api.outcome('GET /schemas?deleted=true')).toMatchObject(before)
  expect((await attempt('table delete __schema_registry')).stderr).toContain('TOPIC_PROTECTED')
  await cli('topic alter __schema_registry --unset logloom.deletion.protection')
  await cli('table delete __schema_registry')
  ids.push(await api.register('t', '"int"'))
  await undo()
  ids.push(await api.register('u', '"long"'))
  expect(
    (await api.outcome('GET /schemas?deleted=true')).map(({ id }: { id: number }) => id),
  ).toEqual(ids)
  expect(new Set(ids).size).toBe(4)
})

it('does not decode with another reference after an undo', async () => {
  const { api, broker, cli } = await setUp()
  const outer = [
    '["null","R"]',
    { references: [{ name: 'R', subject: 'inner', version: 1 }] },
  ] as const
  await api.register('inner', avro('cents'))
  const id = await api.register('t-value', ...outer)
  for (const subject of ['t-value', 'inner'])
    for (const query of ['', '?permanent=true'])
      await api.call(`DELETE /subjects/${subject}${query}`)
  await api.register('inner', avro('euros'))
  await cli('restore --table __schema_registry --before 2')
  await using client = await connect(broker.url)
  const [decoded] = await client
    .admin()
    .decodeRecords('t', [{ key: null, value: framed(id, [2, 2]) }])
  expect(decoded?.value?.error).toContain('has been replaced')
  expect(await api.outcome(`GET /schemas/ids/${id}`)).toEqual({ error: 42201 })
  expect(await api.register('t-value', ...outer)).not.toBe(id)
})

it.each([true, false])(
  'reuses no id after a snapshot restore; the snapshot has schemas: %s',
  async hasSchemas => {
    const { api, cli, cwd } = await setUp()
    await cli('topic create t')
    const kept = hasSchemas ? [await api.register('s', avro('x'))] : []
    await cli('snapshot create backup')
    const ids = [...kept, await api.register('lost', '"int"')]
    for (const schema of ['"long"', '"string"']) {
      const restored = await setUp()
      await restored.cli(`snapshot restore ${join(cwd, 'backup')}`)
      expect(await restored.api.outcome('GET /schemas')).toMatchObject(kept.map(id => ({ id })))
      ids.push(await restored.api.register('new', schema))
      expect(await restored.api.register('next', '"bytes"')).toBe((ids.at(-1) ?? 0) + 1)
    }
    expect(new Set(ids).size).toBe(ids.length)
  },
)

it('leaves decoding to a configured registry', async () => {
  const external = await startMockRegistry()
  onTestFinished(() => external.close())
  external.register({ schema: avro('external') })
  const { api, attempt, broker } = await setUp({ schemaRegistryUrl: external.url })
  const value = framed(await api.register('t-value', avro('own')), [2])
  await using client = await connect(broker.url)
  expect(await client.admin().decodeRecords('t', [{ key: null, value }])).toMatchObject([
    { value: { json: '{"external":1}' } },
  ])
  expect(
    (await attempt('topic create t --config logloom.key.schema.validation=true')).stderr,
  ).toContain('built-in registry')
})
