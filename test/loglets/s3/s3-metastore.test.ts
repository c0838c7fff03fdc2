// The S3 metastore on a mock: the contract, lost responses, and stores that ignore conditions.

import { afterEach, beforeEach, describe, expect, it, onTestFinished } from 'vitest'
import { nodeClock, nodeRandom } from '../../../loglets/ports/node-clock.ts'
import { parseS3Address } from '../../../loglets/s3/s3-address.ts'
import { S3MetaStore } from '../../../loglets/s3/s3-metastore.ts'
import { said, testMetaStoreContract, text } from '../../support/loglets/metastore-contract.ts'
import {
  errorResponse,
  type FakeRequest,
  type FakeS3,
  noHedging,
  startFakeS3,
} from '../../support/loglets/s3/fake-s3.ts'

const key = 'here/metastore'
let fake: FakeS3
/** Awaited before each retry. */
let onBackoff: () => Promise<void>

beforeEach(async () => {
  fake = await startFakeS3()
  onBackoff = async () => {}
})
afterEach(() => fake.close())

function open(): S3MetaStore {
  let now = 0
  const store = new S3MetaStore({
    address: parseS3Address(`logs/here?endpoint=${fake.endpoint}`),
    credentials: async () => ({ accessKeyId: 'A', secretAccessKey: 'S', source: 'the test' }),
    clock: {
      ...nodeClock,
      now: () => now,
      sleep: ms => {
        now += ms
        return onBackoff()
      },
    },
    random: nodeRandom,
    hedger: noHedging,
  })
  onTestFinished(() => store.close())
  return store
}

const isWrite = (request: FakeRequest): boolean => request.method === 'PUT' && request.key === key

/** Drops the next write or its response. Another process then writes `count` times, before the retry. */
function loseWrite(when: 'before' | 'after', count: number): void {
  fake[when] = request => {
    if (!isWrite(request)) return undefined
    fake[when] = () => undefined
    return 'drop'
  }
  onBackoff = async () => {
    onBackoff = async () => {}
    const other = open()
    for (let i = 0; i < count; i++) await other.write(text('other'), (await other.read()).version)
  }
}

/** Makes the store ignore a header of the requests that match. */
function ignore(header: string, matches: (request: FakeRequest) => boolean = () => true): void {
  fake.before = request => {
    if (matches(request)) delete request.headers[header]
    return undefined
  }
}

describe('the S3 metastore', () => {
  testMetaStoreContract(open, 3)

  it.each([0, 1, 3])('recognizes its write after a lost response and %i others', async count => {
    loseWrite('after', count)
    expect(await open().write(text('mine'), 0)).toEqual({ ok: true, version: 1 })
    expect(await open().read()).toMatchObject({ version: 1 + count })
  })

  it.each([1, 3])('reports a conflict after a lost request and %i other writes', async count => {
    loseWrite('before', count)
    expect(await open().write(text('mine'), 0)).toMatchObject({ ok: false, version: count })
  })

  it('reports an unknown outcome once its nonce has been dropped', async () => {
    loseWrite('after', 64)
    await expect(open().write(text('mine'), 0)).rejects.toThrow(/written too often/)
  })

  it('reads the outcome when every response is an error', async () => {
    fake.after = request => (isWrite(request) ? errorResponse(500, 'InternalError') : undefined)
    expect(await open().write(text('mine'), 0)).toEqual({ ok: true, version: 1 })
  })

  it('polls without downloading an unchanged value', async () => {
    const store = open()
    await store.write(text('one'), 0)
    fake.before = ({ headers }) =>
      headers['if-none-match'] === undefined ? errorResponse(400, 'NoCondition') : { status: 304 }
    expect(said((await store.read()).value)).toBe('one')
  })

  it.each(['If-Match', 'If-None-Match'])('rejects a store that ignores %s', async header => {
    ignore(header.toLowerCase())
    await expect(open().write(text('one'), 0)).rejects.toThrow(`it ignores ${header},`)
    expect([...fake.objects.keys()]).toEqual([])
  })

  it('does not recreate a deleted object if the store ignores If-Match for absent keys', async () => {
    ignore('if-match', request => !fake.objects.has(request.key))
    const store = open()
    await store.write(text('one'), 0)
    fake.objects.delete(key)
    expect(await store.write(text('two'), 1)).toMatchObject({ ok: false, version: 0 })
    expect([...fake.objects.keys()]).toEqual([])
  })

  it('works on a store that wants ETags without quotes', async () => {
    fake.before = ({ headers }) => {
      if (headers['if-match'] !== undefined) headers['if-match'] = `"${headers['if-match']}"`
      return undefined
    }
    const [one, other] = [open(), open()]
    await one.write(text('one'), 0)
    expect(await other.write(text('two'), 1)).toEqual({ ok: true, version: 2 })
    expect(await one.write(text('stale'), 1)).toMatchObject({ ok: false, version: 2 })
  })

  it('expects a delay between writes once the store has limited them', async () => {
    const store = open()
    await store.write(text('one'), 0)
    expect(store.writeDelayMs).toBe(0)
    const responses = [errorResponse(429, 'TooManyRequests')]
    fake.before = () => responses.pop()
    await store.write(text('two'), 1)
    expect(store.writeDelayMs).toBe(1000)
  })

  it('detects a flipped bit anywhere in the object', async () => {
    await open().write(text('one'), 0)
    const stored = fake.objects.get(key) as Buffer
    for (let at = 0; at < stored.length; at++) {
      fake.objects.set(key, Buffer.from(stored.map((byte, i) => (i === at ? byte ^ 1 : byte))))
      await expect(open().read()).rejects.toMatchObject({ code: 'METASTORE_CORRUPT' })
    }
  })

  it('never mistakes a missing bucket for an empty metastore', async () => {
    fake.before = () => errorResponse(404, 'NoSuchBucket')
    await expect(open().read()).rejects.toThrow('bucket logs does not exist: create it')
  })
})
