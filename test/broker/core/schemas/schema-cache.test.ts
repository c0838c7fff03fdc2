// Requests to the registry: their form, their number, and recovery from failures.

import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { resolveSettings } from '../../../../broker/applications/settings.ts'
import { RegistryClient } from '../../../../broker/core/schemas/registry-client.ts'
import { SchemaCache } from '../../../../broker/core/schemas/schema-cache.ts'
import { CachePool } from '../../../../loglets/cache/cache-pool.ts'
import {
  type MockRegistry,
  startMockRegistry,
} from '../../../support/broker/core/schemas/mock-registry.ts'

const int = { type: 'AVRO', files: [{ name: '', text: '"int"' }] }

/** The cache's clock moves only with `advance`. Schema 1 is `int`. */
async function setUp(urlOf = (url: string): string => url) {
  const registry = await startMockRegistry()
  registry.register({ schema: '"int"' })
  let now = performance.now()
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => now)
  onTestFinished(() => {
    clock.mockRestore()
    return registry.close()
  })
  const logged: string[] = []
  const cache = new SchemaCache(new RegistryClient(urlOf(registry.url)), new CachePool(), line =>
    logged.push(line),
  )
  const advance = (ms: number): void => {
    now += ms
  }
  return { registry, logged, advance, get: async (id: number, scope = 't') => cache.get(id, scope) }
}

function respondWith(registry: MockRegistry, status: number, body = ''): void {
  registry.intercept = (_, response) => {
    response.writeHead(status, { location: `${registry.url}/elsewhere` }).end(body)
    return true
  }
}

describe('the schema cache', () => {
  it('sends the credentials and the path of the URL, once for concurrent lookups', async () => {
    const { registry, get } = await setUp(url => `${url.replace('//', '//key:a%2Fb+%C3%A9@')}/sr/`)
    respondWith(registry, 200, JSON.stringify({ schema: '"int"' }))
    expect(await Promise.all([get(1), get(1)])).toEqual([int, int])
    expect(await get(1)).toEqual(int)
    expect(registry.requests.map(({ url, headers }) => [url, headers.authorization])).toEqual([
      ['/sr/schemas/ids/1?subject=t', `Basic ${Buffer.from('key:a/b+é').toString('base64')}`],
    ])
  })

  it('orders references before their users, and tolerates cycles', async () => {
    const { registry, get } = await setUp()
    const to = (...names: string[]) =>
      names.map(name => ({ name, subject: `x/${name}`, version: 1 }))
    registry.register({ schema: 'A', references: to('b') }, 'x/a')
    registry.register({ schema: 'B', references: to('a') }, 'x/b')
    const schema = await get(registry.register({ schema: 'C', references: to('a', 'b') }))
    expect(schema).toMatchObject({ files: [{ text: 'B' }, { text: 'A' }, { text: 'C' }] })
    expect(await get(registry.register({ schema: 'D', references: to('z') }))).toContain(
      'references',
    )
  })

  it.each([true, false])(
    'resolves ids and references in the context of the subject (named: %s)',
    async isNamed => {
      const { registry, get } = await setUp()
      const references = [{ name: 'r', subject: 'shared', version: 1 }]
      registry.register({ schema: 'default' }, 'shared')
      registry.register({ schema: 'eu' }, ':.eu:shared')
      registry.register({ schema: 'order', references }, ':.eu:orders-value', 1)
      registry.intercept = ({ url }, response) =>
        !isNamed &&
        url === '/schemas/ids/1?subject=orders-value' &&
        !!response.end(JSON.stringify({ schema: 'order', references }))
      expect(await get(1, 'users-value')).toEqual(int)
      expect(await get(1, 'orders-value')).toMatchObject({
        files: [{ text: 'eu' }, { text: 'order' }],
      })
    },
  )

  it('asks without the subject if that is forbidden', async () => {
    const { registry, get } = await setUp()
    registry.intercept = ({ url }, response) =>
      url?.includes('subject=') === true && !!response.writeHead(403).end()
    expect(await get(1)).toEqual(int)
  })

  it.each([
    [401, 'secret', 'check the credentials'],
    [302, '', 'redirects are not followed'],
    [503, 'secret', 'HTTP 503'],
    [200, '<html>secret', 'not a schema'],
    [200, '{"schema":"","references":[{"name":"a","subject":"..","version":1}]}', 'not a schema'],
    [200, '{"schema":"","schemaType":"XML"}', 'not supported'],
    [200, 'large', 'schemaBytesMax'],
  ])('reports HTTP %i with %j, and recovers', async (status, body, reason) => {
    const { registry, get, advance, logged } = await setUp()
    respondWith(registry, status, body === 'large' ? ' '.repeat(5 << 20) : body)
    expect(await get(1)).toContain(reason)
    expect(await get(1)).not.toContain('secret')
    expect([registry.requests.length, logged.length]).toEqual([1, 1])
    registry.intercept = undefined
    advance(1000)
    expect(await get(1)).toEqual(int)
  })

  it('keeps expired schemas during an outage, and pauses lookups', async () => {
    const { registry, get, advance } = await setUp()
    await get(1)
    registry.intercept = ({ socket }) => !!socket.destroy()
    advance(3_600_000)
    expect(await get(1)).toEqual(int)
    registry.intercept = undefined
    const id = registry.register({ schema: '"long"' })
    expect(await get(id)).toContain('the registry is unreachable')
    advance(1000)
    expect(await get(id)).toMatchObject({ type: 'AVRO' })
  })

  it('remembers an unknown id for a while', async () => {
    const { registry, get, advance, logged } = await setUp()
    expect(await get(2)).toBe('not found in the registry')
    registry.register({ schema: '"long"' })
    expect(await get(2)).toBe('not found in the registry')
    advance(10_000)
    expect(await get(2)).toMatchObject({ type: 'AVRO' })
    expect(logged).toEqual([])
  })

  it('limits failing lookups per scope', async () => {
    const { registry, get } = await setUp()
    for (let id = 2; id < 1000; id++) await get(id, 'numbers')
    expect(registry.requests.length).toBe(2 * 11)
    expect(await get(1, 'numbers')).toContain('not looked up')
    expect(await get(1, 'orders')).toEqual(int)
  })

  it('limits failing lookups also if the registry is slower than the limit', async () => {
    const { registry, get, advance } = await setUp()
    registry.intercept = () => {
      advance(200)
      return false
    }
    for (let id = 2; id < 100; id++) await get(id)
    expect(registry.requests.length).toBeLessThanOrEqual(2 * 11)
  })
})

it.each([
  'registry:8081',
  'ftp://u:secret@host',
  'http://u:12/secret@host',
  'http://u:secret@a,http://b',
  'https://u:secret@host?x',
])('rejects schemaRegistryUrl=%s without showing it', schemaRegistryUrl => {
  expect(() => resolveSettings({ flags: { schemaRegistryUrl } })).toThrow(
    /^schemaRegistryUrl is not one http:\/\/ or https:\/\/ URL without a query$/,
  )
})
