// Real-world token sources: a file, a token server that restarts, a promise that was not awaited.

import { afterEach, describe, expect, it, vi } from 'vitest'
import { Credential, type TokenSource } from '../../../client/connection/credential.ts'
import { connect } from '../../../client/index.ts'
import { FakeBroker } from '../fake-broker.ts'

const { signal } = new AbortController()
const warned = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
afterEach(() => warned.mockClear())

describe('a token', () => {
  it('may end with a newline, as when read from a file', async () => {
    expect(await new Credential('key\n').next(signal)).toBe('key')
    expect(await new Credential(() => 'key\r\n').next(signal)).toBe('key')
  })

  it.each([
    [Promise.resolve('key'), 'await it'],
    [Buffer.from('key'), "read the file as a string: readFile(path, 'utf8')"],
    [{ token: 'key' }, "read the file as a string: readFile(path, 'utf8')"],
  ])('is rejected immediately if it is neither a string nor a function', async (token, hint) => {
    await expect(connect('ws://127.0.0.1:9', { token: token as never })).rejects.toMatchObject({
      code: 'INVALID_REQUEST',
      details: { field: 'token' },
      hint,
    })
  })
})

describe('a token function', () => {
  const behaviors: Readonly<Record<string, TokenSource>> = {
    throws: () => Promise.reject(new Error('502')),
    'returns the empty body of an error': () => '',
    'returns the page of a proxy': () => '<html><h1>503 Service Unavailable</h1></html>',
  }
  it.each(Object.entries(behaviors))('that %s is called again', async (_, broken) => {
    const broker = await FakeBroker.start()
    let calls = 0
    const token: TokenSource = () => (++calls < 3 ? (broken as () => string)() : 'good')
    const client = await connect(broker.url, { token, retryBackoffMs: 1, retryBackoffMaxMs: 2 })
    expect(client.currentStatus.type).toBe('open')
    expect(calls).toBe(3)
    await client.close()
    await broker.stop()
  })

  it('is retried with backoff while it fails, with one warning', async () => {
    const credential = new Credential(() => '')
    const pauses: unknown[] = []
    for (let i = 0; i < 10; i++)
      await credential.next(signal).catch((error: unknown) => {
        pauses.push((error as { details: Record<string, unknown> }).details['retryAfterMs'])
      })
    expect(pauses.slice(0, 5)).toEqual([undefined, undefined, 1000, 2000, 4000])
    expect(pauses.at(-1)).toBe(30_000)
    expect(warned.mock.calls.map(([message]) => message)).toEqual([
      'cannot connect because the token function failed: it returned an empty string; retrying',
    ])
  })

  it('that does not return a string is a fatal error', async () => {
    await expect(new Credential((() => undefined) as never).next(signal)).rejects.toMatchObject({
      code: 'AUTHENTICATION_REQUIRED',
    })
  })
})
