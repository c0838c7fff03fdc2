// Areas: broker/applications/streams

import { Readable } from 'node:stream'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import * as fc from 'fast-check'
import { afterAll, beforeAll, describe, expect, expectTypeOf, it, onTestFinished, vi } from 'vitest'
import { z } from 'zod'
import { type RunningBroker, startBroker } from '../../../broker/index.ts'
import { type Client, connect, connectReader, topic } from '../../../client/index.ts'
import {
  closed,
  missing,
  readAll,
  stalledSource,
} from '../../broker/applications/streams/helpers.ts'
import { testSeed } from '../../support/seed.ts'
import { TcpProxy } from '../../support/tcp-proxy.ts'
import { until } from '../../support/until.ts'

let broker: RunningBroker
let client: Client
let other: Client
let names = 0

beforeAll(async () => {
  broker = await startBroker({ loglet: 'memory', port: 0 })
  client = await connect(broker.url)
  other = await connect(broker.url)
})

afterAll(async () => {
  await Promise.all([client.close(), other.close()])
  await broker.close()
})

const newName = (): string => `test/${names++}`

async function created(...values: readonly string[]) {
  const stream = client.stream(newName())
  await stream.create()
  await Promise.all(values.map(value => stream.append(value)))
  return stream
}

async function connectThrough(proxy: TcpProxy): Promise<Client> {
  const through = await connect(proxy.url, { retryBackoffMs: 1, retryBackoffMaxMs: 5 })
  onTestFinished(() => through.close({ timeoutMs: 0 }).then(() => proxy.close()))
  return through
}

describe('a reader', () => {
  it('tells an empty, an ended, a failed and a missing stream apart', async () => {
    const [empty, ended, failed] = [await created(), await created('a'), await created('a')]
    await Promise.all([ended.close(), failed.fail('out of tokens')])
    expect(await readAll(empty, { until: 'end' })).toEqual({ values: [] })
    expect(await empty.describe()).toEqual({
      stream: empty.name,
      topicId: expect.any(Number),
      state: 'open',
      contentType: 'text/plain; charset=utf-8',
      endOffset: 0,
      bytes: 0,
      createdAt: expect.any(Number),
      ttlMs: 86_400_000,
    })
    expect(await readAll(ended)).toEqual({ values: ['a'] })
    expect(await readAll(failed)).toMatchObject({
      values: ['a'],
      error: { code: 'STREAM_FAILED', details: { reason: 'out of tokens' } },
    })
    expect(await failed.describe()).toMatchObject({ state: 'failed', reason: 'out of tokens' })
    expect(await readAll(client.stream('none'))).toMatchObject({ values: [], error: missing })
    expect(await client.stream('none').describe()).toBeUndefined()
  })

  it('waits for the first value with one request, also on a read-only client', async () => {
    const stream = await created()
    await using readOnly = await connectReader(broker.url, { clientId: 'waiting' })
    const values = readOnly.stream(stream.name).readable().getReader()
    const first = values.read()
    await until(async () => {
      const { connections } = await client.admin().listConnections()
      return connections.some(each => each.client === 'waiting' && each.subscriptions === 1)
    })
    await stream.append('first')
    expect(await first).toEqual({ done: false, value: 'first' })
    await stream.close()
    expect(await values.read()).toEqual({ done: true, value: undefined })
  })

  it('is the body of a Response with the stored bytes', async () => {
    const stream = await created('a€', '', '😀')
    await stream.close()
    expect(await new Response(stream.readable({ as: 'bytes' })).text()).toBe('a€😀')
    expect(await new Response(stream.readable({ as: 'bytes', from: 2 })).text()).toBe('😀')
    expectTypeOf(stream.readable()).toEqualTypeOf<ReadableStream<string>>()
    expect(() => stream.readable({ as: 'json' } as never)).toThrow('has no option as')
  })

  it('ends on a stream that was closed without a value', async () => {
    const stream = await created()
    await stream.close()
    expect(await readAll(stream)).toEqual({ values: [] })
    expect(await readAll(stream, { from: 'end' })).toEqual({ values: [] })
  })

  it('resumes from a token, but not in a recreated or another stream', async () => {
    const stream = await created('a', 'b')
    let from = ''
    for await (const { resumeToken } of stream.read({ limit: 1 })) from = resumeToken
    expect(await readAll(stream, { from, until: 'end' })).toEqual({ values: ['b'] })
    expect(() => client.stream('another').read({ from })).toThrow('is not from stream another')
    await stream.delete()
    await stream.create()
    expect(await readAll(stream, { from })).toMatchObject({
      error: { ...missing, message: expect.stringContaining('deleted and recreated') },
    })
  })

  it('fails if the stream is deleted or its own client closes, since it has not ended', async () => {
    const [deleted, open] = [await created('a'), await created('a')]
    const closing = await connect(broker.url)
    const [one, two] = [deleted, closing.stream(open.name)].map(each => each.readable().getReader())
    await Promise.all([one?.read(), two?.read()])
    await Promise.all([deleted.delete(), closing.close()])
    await expect(one?.read()).rejects.toMatchObject(missing)
    await expect(two?.read()).rejects.toMatchObject({ code: 'CONNECTION_CLOSED' })
  })
})

describe('a writer', () => {
  it('never creates a stream, and never writes to a later one of the same name', async () => {
    await expect(client.stream('absent').append('a')).rejects.toMatchObject(missing)
    expect(await client.stream('absent').describe()).toBeUndefined()
    const stream = await created('old')
    const successor = other.stream(stream.name)
    await expect(successor.create()).rejects.toMatchObject({ code: 'TOPIC_EXISTS' })
    expect(await successor.create({ ifNotExists: true })).toBe(false)
    await successor.delete()
    expect(await successor.create()).toBe(true)
    await expect(stream.append('late')).rejects.toMatchObject(missing)
    await expect(stream.close()).rejects.toMatchObject(missing)
    await stream.delete()
    expect(await successor.describe()).toMatchObject({ state: 'open', endOffset: 0 })
  })

  it('gets the offsets in call order, and cannot change a closed stream', async () => {
    const stream = await created()
    const appends = ['a', 'b', 'c'].map(value => stream.append(value))
    await stream.close()
    expect(await Promise.all(appends)).toEqual([0, 1, 2])
    await expect(stream.append('d')).rejects.toMatchObject(closed)
    await stream.fail('too late')
    expect(await readAll(stream)).toEqual({ values: ['a', 'b', 'c'] })
  })

  it('learns the outcome of a creation and an append whose responses were lost', async () => {
    const proxy = await TcpProxy.start(broker.port)
    const stream = (await connectThrough(proxy)).stream(newName())
    const seen = client.stream(stream.name)
    async function withLostResponse<T>(call: () => Promise<T>, then: () => Promise<unknown>) {
      await stream.describe()
      proxy.dropResponses()
      const result = call()
      await then()
      proxy.cut()
      proxy.restore()
      return result
    }
    const exists = () => until(() => seen.describe())
    expect(await withLostResponse(() => stream.create(), exists)).toBe(true)
    const closeAfterIt = () => readAll(seen, { limit: 1 }).then(() => seen.close())
    expect(await withLostResponse(() => stream.append('once'), closeAfterIt)).toBe(0)
    expect(await readAll(seen)).toEqual({ values: ['once'] })
  })

  it('does not let later appends or a close hide a value that it has rejected', async () => {
    const stream = await created()
    const calls = [...['a', '\uD83D', 'c'].map(value => stream.append(value)), stream.close()]
    const outcomes = (await Promise.allSettled(calls)).map(({ status }) => status)
    expect(outcomes).toEqual(['fulfilled', 'rejected', 'rejected', 'rejected'])
    await expect(stream.append('\uD83D')).rejects.toThrow('surrogate')
    await stream.pipeFrom('b and c')
    expect(await readAll(stream)).toEqual({ values: ['a', 'b and c'] })
  })

  it('is flushed when the client closes', async () => {
    const { name } = await created()
    const closing = await connect(broker.url)
    const appended = closing.stream(name).append('last')
    await closing.close()
    expect(await appended).toBe(0)
  })

  it.each([
    ['half of a surrogate pair', '\uD83D', 'INVALID_REQUEST'],
    ['a number in a text stream', 1, 'INVALID_REQUEST'],
    ['a value above the batch size', 'x'.repeat(2 << 20), 'MESSAGE_TOO_LARGE'],
  ])('rejects %s', async (_, value, code) => {
    await expect((await created()).append(value as string)).rejects.toMatchObject({ code })
  })

  it.each(['', '/a', 'a/', 'a//b', 'a/../b', '.', 'a b', 'a:b', 'a\n', 'x'.repeat(249)])(
    'rejects the name %j',
    name => {
      expect(() => client.stream(name)).toThrow('is not allowed')
    },
  )
})

describe('pipeFrom', () => {
  it('delivers any text exactly once while the connections of writer and reader are cut', async () => {
    const cuts = await fc.sample(fc.integer({ min: 2000, max: 40_000 }), {
      seed: testSeed,
      numRuns: 40,
    })
    const proxies = await Promise.all(
      [0, 1].map(() => TcpProxy.startCutting(broker.port, () => cuts.pop())),
    )
    const [writer, reader] = await Promise.all(proxies.map(connectThrough))
    const texts = fc.string({ unit: 'binary', minLength: 1, maxLength: 200, size: 'max' })
    const text = (await fc.sample(texts, { seed: testSeed, numRuns: 400 })).join('')
    const { name } = await created()
    async function* chunks(): AsyncGenerator<string> {
      // These slices split surrogate pairs.
      for (let at = 0; at < text.length; at += 37) {
        if (at % 5 === 0) await new Promise(setImmediate)
        yield text.slice(at, at + 37)
      }
    }
    const [{ values, error }] = await Promise.all([
      readAll((reader as Client).stream(name)),
      (writer as Client).stream(name).pipeFrom(chunks()),
    ])
    expect(error).toBeUndefined()
    expect(values.join('')).toBe(text)
    for (const proxy of proxies) expect(proxy.cuts).toBeGreaterThan(0)
  })

  it('takes bytes that split a character as text', async () => {
    const stream = await created()
    await stream.pipeFrom([...Buffer.from('aé€😀')].map(byte => Uint8Array.of(byte)))
    expect(await readAll(stream)).toEqual({ values: ['a', 'é', '€', '😀'] })
  })

  it('stops and cancels a silent source when someone else closes the stream', async () => {
    const stream = await created()
    const { source, state } = stalledSource('a')
    let given: AbortSignal | undefined
    const piping = stream.pipeFrom(signal => ((given = signal), source))
    await readAll(stream, { limit: 1 })
    await other.stream(stream.name).close()
    await expect(piping).rejects.toMatchObject(closed)
    expect([state.isCancelled, given?.aborted]).toEqual([true, true])
    expect(await readAll(stream)).toEqual({ values: ['a'] })
  })

  it('stops an endless source when someone else closes the stream, and reads only a bounded part ahead', async () => {
    const stream = await created()
    let yielded = 0
    function* endless(): Generator<string> {
      for (;;) yield String(yielded++).padEnd(10_000)
    }
    const piping = stream.pipeFrom(endless()).catch((error: unknown) => error)
    await readAll(stream, { limit: 1 })
    await other.stream(stream.name).close()
    expect(await piping).toMatchObject(closed)
    const { values } = await readAll(stream)
    expect(values.map(Number)).toEqual(values.map((_, i) => i))
    expect(yielded - values.length).toBeLessThan(110)
  })

  it('fails the stream if the source throws, and tells readers only what the writer allows', async () => {
    function* broken(): Generator<string> {
      yield 'a'
      throw new Error('key sk-1 is invalid')
    }
    const [hidden, shown] = [await created(), await created()]
    await expect(hidden.pipeFrom(broken())).rejects.toThrow('sk-1')
    await expect(shown.pipeFrom(broken(), { reason: () => 'try later' })).rejects.toThrow('sk-1')
    expect(await readAll(hidden)).toMatchObject({
      values: ['a'],
      error: { code: 'STREAM_FAILED', details: { reason: 'the writer stopped with an error' } },
    })
    expect(await shown.describe()).toMatchObject({ reason: 'try later' })
  })

  it('fails the stream if it is aborted or its client closes', async () => {
    const [aborted, interrupted] = [await created(), await created()]
    const [abort, closing] = [new AbortController(), await connect(broker.url)]
    const outcomes = Promise.allSettled([
      aborted.pipeFrom(stalledSource('a').source, { signal: abort.signal }),
      closing.stream(interrupted.name).pipeFrom(stalledSource('a').source),
    ])
    abort.abort(new Error('aborted'))
    await closing.close()
    expect(await outcomes).toMatchObject([
      { reason: { message: 'aborted' } },
      { reason: { code: 'CONNECTION_CLOSED' } },
    ])
    for (const each of [aborted, interrupted])
      expect(await each.describe()).toMatchObject({ state: 'failed' })
  })

  it('destroys a silent Node stream, and cancels a source that it has not started to read', async () => {
    const [stopped, aborted] = [await created(), await created()]
    const readable = new Readable({ read: () => {} })
    await other.stream(stopped.name).close()
    await expect(stopped.pipeFrom(readable)).rejects.toMatchObject(closed)
    const { source, state } = stalledSource()
    await expect(aborted.pipeFrom(source, { signal: AbortSignal.abort() })).rejects.toThrow('abort')
    expect([readable.destroyed, state.isCancelled]).toEqual([true, true])
  })

  it('rejects bytes for a JSON stream, and fails it even if the reason throws', async () => {
    const stream = client.stream(newName(), { as: 'json' })
    await stream.create()
    const reason = (): string => JSON.parse('')
    await expect(stream.pipeFrom([Buffer.from('1')], { reason })).rejects.toThrow('is bytes')
    expect(await stream.describe()).toMatchObject({ state: 'failed', endOffset: 0 })
  })

  it('warns of the errors that follow the first one, unless they repeat it', async () => {
    const warnings = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    onTestFinished(() => warnings.mockRestore())
    const failed = new ReadableStream<string>({ pull: source => source.error(new Error('first')) })
    await expect((await created()).pipeFrom(failed)).rejects.toThrow('first')
    await expect(client.stream('none').pipeFrom(['a'])).rejects.toMatchObject(missing)
    expect(warnings).not.toHaveBeenCalled()

    const source = new ReadableStream<string>({ cancel: () => Promise.reject(new Error('second')) })
    const reason = (): string => JSON.parse('')
    const piped = (await created()).pipeFrom(source, { signal: AbortSignal.abort(), reason })
    await expect(piped).rejects.toThrow('abort')
    const messages = warnings.mock.calls.map(([message]) => String(message))
    expect(messages).toContainEqual(expect.stringMatching(/^cannot cancel the source .*second/))
    expect(messages).toContainEqual(expect.stringMatching(/^the reason .* threw SyntaxError/))
  })

  it('does not report success on a stream that someone else has failed', async () => {
    const stream = await created()
    await other.stream(stream.name).fail('cancelled')
    await expect(stream.pipeFrom([])).rejects.toMatchObject(closed)
  })
})

it('keeps nothing of a stream that was written and read to its end', async () => {
  setFlagsFromString('--expose-gc')
  const collect = runInNewContext('gc') as () => void
  async function use(): Promise<readonly WeakRef<object>[]> {
    const stream = await created()
    const reader = stream.read()
    await Promise.all([reader.opened(), stream.pipeFrom(['a'])])
    for await (const { value } of reader) expect(value).toBe('a')
    return [new WeakRef(stream), new WeakRef(reader)]
  }
  const references = await use()
  await until(() => {
    collect()
    return references.every(each => each.deref() === undefined)
  }, 10_000)
})

it('stores JSON, bytes and values with a schema', async () => {
  const progress = topic('progress', z.object({ percent: z.number() }))
  const typed = client.stream(newName(), { as: progress })
  const bytes = client.stream(newName(), { as: 'bytes' })
  await Promise.all([typed.create(), bytes.create()])
  await expect(typed.append({ percent: 'x' } as never)).rejects.toThrow('percent')
  await expect(client.stream(typed.name).append('not JSON')).rejects.toThrow('is not JSON')
  const reused = Uint8Array.of(255)
  const appended = bytes.append(reused)
  reused[0] = 0
  await Promise.all([appended, bytes.close(), typed.pipeFrom([{ percent: 50 }])])
  expectTypeOf(typed.readable()).toEqualTypeOf<ReadableStream<{ percent: number }>>()
  expect(await readAll(typed)).toEqual({ values: [{ percent: 50 }] })
  expect(await readAll(bytes)).toEqual({ values: [Uint8Array.of(255)] })
  expect((await readAll(client.stream(bytes.name))).error).toMatchObject({
    code: 'INVALID_REQUEST',
  })
})

it('lists streams by prefix, over several pages', async () => {
  const all = Array.from({ length: 1005 }, (_, i) => `listed/${i}`)
  await Promise.all(all.map(name => client.stream(name).create()))
  const listed: string[] = []
  for await (const { stream } of client.admin().listStreams('listed/')) listed.push(stream)
  expect(listed).toEqual(all)
  await expect(client.admin().listStreams('/listed').next()).rejects.toThrow('slash')
})
