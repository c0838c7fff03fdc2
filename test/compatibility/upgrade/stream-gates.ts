// Streams need feature level 23, while ACLs for them and bounded reads work before it. Failing the stream of a dead writer
// needs level 26. For rolling-upgrade.ts.

import { expect } from 'vitest'
import type { ReadOptions } from '../../../client/index.ts'
import type { Frame } from '../../../wire/index.ts'
import { withClient } from '../../support/broker/cluster/storage-brokers.ts'
import { connected } from '../../support/broker/core/snapshot/dump.ts'

const name = 'gated/stream'
const topic = 'gated-history'
const values = ['0', '1', '2', '3', '4', '5']
const principal = 'User:stream-reader'
const binding = { principal, resource: 'topic', name: `/${name}`, operation: 'read' }

const call = (url: string, op: string, fields: Frame): Promise<Frame> =>
  connected(url, connection => connection.call(op, fields))

async function http(url: string, method: string, stream: string, body?: string) {
  const address = new URL(`/v1/stream/${stream}`, url.replace(/^ws/, 'http'))
  const headers = { 'content-type': 'text/plain' }
  const response = await fetch(address, { method, headers, body: body ?? null })
  return { status: response.status, body: await response.text() }
}

async function valuesOf(records: AsyncIterable<{ readonly value: unknown }>): Promise<unknown[]> {
  const found: unknown[] = []
  for await (const { value } of records) found.push(value)
  return found
}

const read = (
  url: string,
  options: Pick<ReadOptions, 'from' | 'until' | 'limit'>,
): Promise<unknown[]> =>
  withClient({ url }, client => valuesOf(client.read(topic, { ...options, as: 'text' })))

const lastBefore = { from: { last: 2 }, until: 4 }

/** An old broker ignores `until`, so the SDK must stop by itself, also inside a batch. */
async function expectBoundedReads(url: string): Promise<void> {
  expect(await read(url, { until: 4 })).toEqual(['0', '1', '2', '3'])
  expect(await read(url, { from: 1, until: 2 })).toEqual(['1'])
  expect(await read(url, { from: 4, until: 100 })).toEqual(['4', '5'])
  expect(await read(url, { from: 5, until: 2 })).toEqual([])
  expect(await read(url, { from: 1, limit: 3 })).toEqual(['1', '2', '3'])
  expect(await read(url, { from: { last: 2 }, until: 100 })).toEqual(['4', '5'])
}

export const streams = {
  async expectClosed([upgraded = '', , old = '']: readonly string[]): Promise<void> {
    const unsupported = { code: 'UNSUPPORTED_VERSION' }
    await withClient({ url: upgraded }, async client => {
      const stream = client.stream(name)
      await expect(stream.create()).rejects.toMatchObject(unsupported)
      await expect(stream.append('a')).rejects.toMatchObject({ code: 'UNKNOWN_TOPIC' })
      await expect(valuesOf(stream.read())).rejects.toMatchObject({ code: 'UNKNOWN_TOPIC' })
      expect(await stream.describe()).toBeUndefined()
    })
    await withClient({ url: old }, async client => {
      const stream = client.stream(name)
      const tooOld = {
        code: 'UNKNOWN_OP',
        message: expect.stringContaining('does not support streams'),
      }
      await expect(stream.create()).rejects.toMatchObject(tooOld)
      await expect(stream.append('a')).rejects.toMatchObject(tooOld)
      await expect(stream.describe()).rejects.toMatchObject(tooOld)
      await expect(stream.delete()).rejects.toMatchObject(tooOld)
      await expect(valuesOf(stream.read())).rejects.toMatchObject(tooOld)
      await expect(client.admin().listStreams().next()).rejects.toMatchObject(tooOld)
    })
    expect(await http(upgraded, 'PUT', name, 'a')).toMatchObject({
      status: 400,
      body: expect.stringContaining('needs feature level 23'),
    })
    expect(await http(old, 'PUT', name, 'a')).toMatchObject({ status: 405 })
    for (const url of [upgraded, old])
      expect(await http(url, 'GET', name)).toMatchObject({ status: 404 })

    await call(upgraded, 'createAcls', { bindings: [binding] })
    await expect
      .poll(() => call(old, 'listAcls', { filter: { principal } }))
      .toMatchObject({ bindings: [binding] })

    await call(upgraded, 'createTopic', { topic, partitions: 1 })
    for (const batch of [values.slice(0, 3), values.slice(3)])
      await call(upgraded, 'publish', { records: batch.map(value => ({ topic, value })) })
    for (const url of [upgraded, old]) await expectBoundedReads(url)
    expect(await read(upgraded, lastBefore)).toEqual(['2', '3'])
    await expect(read(old, lastBefore)).rejects.toMatchObject(unsupported)
  },
  async expectOpen(urls: readonly string[]): Promise<void> {
    for (const [n, url] of urls.entries()) {
      const stream = `${name}/${n}`
      await expect.poll(() => http(url, 'PUT', stream, 'a')).toMatchObject({ status: 201 })
      const next = urls[(n + 1) % urls.length] as string
      await withClient({ url: next }, async client => {
        const handle = client.stream(stream)
        const reading = valuesOf(handle.read())
        expect(await handle.append('b')).toBe(1)
        await handle.close()
        expect(await reading).toEqual(['a', 'b'])
      })
      expect(await http(url, 'GET', stream)).toEqual({ status: 200, body: 'ab' })
      expect(await read(url, lastBefore)).toEqual(['2', '3'])
    }
  },
}

/** Needs a cluster with streams. */
export const streamWriters = {
  async expectClosed(urls: readonly string[]): Promise<void> {
    for (const [n, url] of urls.entries()) {
      expect(await attachWriter(url, `unattached/${n}`)).not.toHaveProperty('attached')
      await expectStoppablePipe(url, `unattached/${n}`)
    }
  },
  async expectOpen(urls: readonly string[]): Promise<void> {
    for (const [n, url] of urls.entries()) {
      await expect.poll(() => attachWriter(url, `attached/${n}`)).toMatchObject({ attached: true })
      await expectStoppablePipe(url, `attached/${n}`)
    }
  },
}

async function attachWriter(url: string, stream: string): Promise<Frame> {
  await call(url, 'createStream', { stream, ifNotExists: true })
  return call(url, 'appendStream', { stream, pipe: 'gate' })
}

function expectStoppablePipe(url: string, stream: string): Promise<void> {
  return withClient({ url }, async client => {
    const source = new ReadableStream<string>({ start: controller => controller.enqueue('a') })
    const piping = client
      .stream(stream)
      .pipeFrom(source)
      .catch((error: unknown) => error)
    expect(await valuesOf(client.stream(stream).read({ limit: 1 }))).toEqual(['a'])
    await client.stream(stream).close()
    expect(await piping).toMatchObject({ code: 'STREAM_CLOSED' })
  })
}
