// `logloom acl` and `logloom quota`.

import { describe, expect, it } from 'vitest'
import { startBroker } from '../../../support/broker/cli/cli-process.ts'

interface Bindings {
  readonly bindings: readonly Record<string, string>[]
}

describe('rules and quotas for Kafka clients', () => {
  it('are created, shown and deleted', async () => {
    const broker = await startBroker()
    const run = async (words: string): Promise<string> =>
      (await broker.run(words.split(' '))).stdout.replaceAll(/ +/g, ' ')
    const etl = '--allow-principal User:etl --transactional-id etl --operation all'
    expect(await run(`acl create ${etl} --host 10.0.0.0/8 --host *`)).toContain(
      'User:etl allow write transactionalId literal etl 10.0.0.0/8',
    )
    expect(await run(`acl delete ${etl} --host *`)).toContain('deleted 2 ACLs')
    await run('quota set User:etl --client-id * --consumer-byte-rate 1KiB')
    expect(await run('quota list')).toContain('User:etl * - - 1024 -')
    await run('quota delete User:etl --client-id *')
    expect(await run('quota list')).not.toContain('User:etl')
  })
})

describe('logloom acl', () => {
  it('expands "all" to the operations of each resource', async () => {
    const broker = await startBroker()
    const all = ['--allow-principal', 'User:ops', '--operation', 'all', '--format', 'json']
    const what = ['--topic', 'orders', '--group', 'billing', '--cluster']
    const { code, stdout } = await broker.run(['acl', 'create', ...all, ...what])
    expect(code).toBe(0)
    const { bindings } = JSON.parse(stdout) as Bindings
    const on = (resource: string): readonly (string | undefined)[] =>
      bindings.filter(each => each['resource'] === resource).map(each => each['operation'])
    expect(on('topic')).toEqual(['read', 'write', 'create', 'delete', 'alter', 'describe'])
    expect(on('group')).toEqual(['read', 'delete', 'alter', 'describe'])
    expect(on('cluster')).toEqual(['create', 'alter', 'describe'])
  })

  it('creates every combination, supports --dry-run, and deletes by filter', async () => {
    const broker = await startBroker()
    const acl = (...words: readonly string[]) => broker.run(['acl', ...words])
    const json = async (...words: readonly string[]): Promise<unknown> =>
      JSON.parse((await acl(...words, '--format', 'json')).stdout)
    const rules = ['--allow-principal', 'User:alice', '--allow-principal', 'User:bob'].concat([
      '--operation',
      'read,write',
      '--topic',
      'orders',
      '--topic',
      'bills',
    ])
    const dry = await acl('create', ...rules, '--dry-run')
    expect(dry).toMatchObject({ code: 0, stdout: expect.stringContaining('would create 8 ACLs') })
    expect(await json('list')).toEqual({ bindings: [] })
    expect(await json('create', ...rules)).toMatchObject({ created: 8 })
    expect((await acl('create', ...rules)).stdout).toContain('created 0 ACLs, 8 already existed')
    await acl(
      'create',
      '--deny-principal',
      'User:*',
      '--operation',
      'read',
      '--topic',
      'or',
      '--pattern',
      'prefixed',
    )
    const ops = ['--allow-principal', 'User:ops', '--operation', 'alter', '--cluster']
    expect((await acl('create', ...ops)).stdout).toContain('created 1 ACL\n')
    const match = (await json('list', '--topic', 'orders', '--pattern', 'match')) as Bindings
    expect(match.bindings.map(({ name, permission }) => `${permission} ${name}`).sort()).toEqual([
      ...Array.from({ length: 4 }, () => 'allow orders'),
      'deny or',
    ])
    expect((await acl('list', '--cluster')).stdout).toMatch(
      /PRINCIPAL +PERMISSION.*\nUser:ops +allow +alter +cluster +literal +logloom\n$/,
    )
    const alice = ['delete', '--allow-principal', 'User:alice', '--topic', 'orders']
    expect((await acl(...alice, '--dry-run')).stdout).toContain('would delete 2 ACLs')
    expect((await acl(...alice)).stdout).toContain('deleted 2 ACLs')
    expect(((await json('list')) as Bindings).bindings).toHaveLength(8)
    expect((await acl('delete', '--all')).stdout).toContain('deleted 8 ACLs')
  })

  it.each([
    [['create', '--operation', 'read', '--topic', 't'], '--allow-principal'],
    [['create', '--allow-principal', 'User:a', '--topic', 't'], '--operation'],
    [['create', '--allow-principal', 'User:a', '--operation', 'read'], '--topic'],
    [['create', '--operation', 'eat'], 'describe, or all'],
    [['create', '--pattern', 'match'], 'literal or prefixed'],
    [['delete'], '--all'],
    [['delete', '--all', '--topic', 't'], '--all'],
  ])('%j is a usage error', async (words, why) => {
    const broker = await startBroker()
    const result = await broker.run(['acl', ...words])
    expect(result).toMatchObject({ code: 2, stderr: expect.stringContaining(why) })
  })

  it('reports errors from the broker', async () => {
    const broker = await startBroker()
    const words = ['--allow-principal', 'alice', '--operation', 'read', '--topic', 't']
    const result = await broker.run(['acl', 'create', ...words])
    expect(result).toMatchObject({ code: 1, stderr: expect.stringContaining('User:NAME') })
  })
})

describe('logloom quota', () => {
  it('sets limits individually, removes one, and deletes the quota', async () => {
    const broker = await startBroker()
    const quota = async (...words: readonly string[]): Promise<unknown> =>
      JSON.parse((await broker.run(['quota', ...words, '--format', 'json'])).stdout)
    await quota('set', 'User:a', '--producer-byte-rate', '1000', '--connections', '2')
    expect(await quota('set', 'User:a', '--request-rate', '7')).toEqual({
      principal: 'User:a',
      quota: { producerByteRate: 1000, connections: 2, requestRate: 7 },
    })
    await quota('set', 'User:a', '--connections', 'none')
    expect(await quota('list')).toEqual({
      quotas: [{ principal: 'User:a', quota: { producerByteRate: 1000, requestRate: 7 } }],
    })
    expect((await broker.run(['quota', 'list'])).stdout).toMatch(/User:a +1000 +- +7 +- /)
    expect((await broker.run(['quota', 'delete', 'User:a'])).code).toBe(0)
    expect(await quota('list')).toEqual({ quotas: [] })
    const none = await broker.run(['quota', 'set', 'User:a'])
    expect(none).toMatchObject({ code: 2, stderr: expect.stringContaining('--request-rate') })
    const bad = await broker.run(['quota', 'set', 'User:a', '--connections', '0'])
    expect(bad).toMatchObject({ code: 2, stderr: expect.stringContaining('at least 1') })
  })
})
