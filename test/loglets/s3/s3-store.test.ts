// How the S3 adapter handles errors and unusual responses.

import { createHash } from 'node:crypto'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { StoreError } from '../../../loglets/block/block-store.ts'
import { nodeClock, nodeRandom } from '../../../loglets/ports/node-clock.ts'
import type { Clock } from '../../../loglets/ports/ports.ts'
import { Hedger } from '../../../loglets/s3/hedging.ts'
import { parseS3Address } from '../../../loglets/s3/s3-address.ts'
import type { S3Options } from '../../../loglets/s3/s3-client.ts'
import { openS3Store, type S3Store } from '../../../loglets/s3/s3-store.ts'
import {
  errorResponse,
  type FakeRequest,
  type FakeS3,
  type InjectedFault,
  noHedging,
  startFakeS3,
} from '../../support/loglets/s3/fake-s3.ts'

const key = { accessKeyId: 'A', secretAccessKey: 'S', source: 'the test' }
/** Runs a hundred times faster, for tests that wait for a timeout. */
const fastClock: Clock = {
  ...nodeClock,
  now: () => nodeClock.now() * 100,
  sleep: (ms, signal) => nodeClock.sleep(ms / 100, signal),
}
const bytes = [Buffer.from('some '), Buffer.from('bytes')]

let fake: FakeS3
let stores: S3Store[]
beforeEach(async () => {
  fake = await startFakeS3()
  stores = []
})
afterEach(async () => {
  await Promise.all(stores.map(store => store.close()))
  await fake.close()
})

function open(options: Partial<S3Options> = {}, more = ''): S3Store {
  const address = parseS3Address(`logs/here?endpoint=${fake.endpoint}${more}`)
  const credentials = async (): Promise<typeof key> => key
  const store = openS3Store({
    address,
    credentials,
    clock: nodeClock,
    random: nodeRandom,
    hedger: noHedging,
    ...options,
  })
  stores.push(store)
  return store
}

/** Returns `responses` for the first requests; later requests are executed normally. */
function first<T>(...responses: readonly T[]): () => T | undefined {
  const left = [...responses]
  return () => left.shift()
}

describe('an unanswered request', () => {
  it('is hedged on a new connection', async () => {
    const store = open({ hedger: new Hedger(nodeClock) })
    fake.before = ({ headers }) => (headers.connection === 'close' ? undefined : 'silence')
    expect(await store.create('a', bytes)).toBe(true)
    expect(await store.get('a')).toEqual(Buffer.concat(bytes))
    expect(await store.list('', { limit: 9 })).toEqual(['a'])
  })

  it('is not mistaken for the write of another process', async () => {
    fake.after = first<InjectedFault>('silence')
    const created = open({ hedger: new Hedger(nodeClock) }).create('a', bytes)
    await expect(created).rejects.toMatchObject({
      outcome: 'unknown',
      message: expect.stringContaining('was lost'),
    })
  })
})

describe('creating an object', () => {
  it('is retried after a conflict, an overload and a closed connection', async () => {
    fake.before = first<InjectedFault>(
      errorResponse(409, 'ConditionalRequestConflict'),
      errorResponse(503, 'SlowDown'),
      'drop',
    )
    expect(await open().create('k', bytes)).toBe(true)
    expect(fake.objects.get('here/k')?.toString()).toBe('some bytes')
  })

  it('is retried if the body was corrupted in transit', async () => {
    fake.before = first(errorResponse(400, 'XAmzContentSHA256Mismatch'))
    expect(await open().create('k', bytes)).toBe(true)
  })

  it('has an unknown outcome if a response was lost and the key then exists', async () => {
    for (const lost of ['drop', errorResponse(500, 'InternalError')] as const) {
      fake.objects.clear()
      fake.after = first(lost)
      await expect(open().create('k', bytes)).rejects.toMatchObject({ outcome: 'unknown' })
    }
  })

  it('definitely fails if a conflict is followed by an existing key', async () => {
    fake.before = first(errorResponse(409, 'ConditionalRequestConflict'))
    fake.objects.set('here/k', Buffer.from('of another'))
    expect(await open().create('k', bytes)).toBe(false)
  })

  it('has no effect if the connection is refused', async () => {
    const store = open({ clock: fastClock })
    await fake.close()
    await expect(store.create('k', bytes)).rejects.toMatchObject({
      reason: 'unreachable',
      outcome: 'refused',
    })
    fake = await startFakeS3()
  })

  it('reports a full store without retrying', async () => {
    fake.before = () => errorResponse(507, 'XMinioStorageFull')
    await expect(open().create('k', bytes)).rejects.toMatchObject({
      reason: 'full',
      outcome: 'refused',
    })
    expect(fake.requests).toHaveLength(1)
  })

  it('reports the message from the store after persistent failures', async () => {
    const said = { ...errorResponse(500, 'InternalError'), body: 'no space left on device' }
    fake.before = () => said
    await expect(open({ clock: fastClock }).create('k', bytes)).rejects.toMatchObject({
      outcome: 'unknown',
      message: expect.stringContaining('no space left on device') as string,
    })
  })
})

describe('reading an object', () => {
  it('does not treat every 404 as an absent object', async () => {
    fake.before = () => ({ status: 404, body: 'no such page' })
    await expect(open().get('k')).rejects.toThrow('no such page')
    fake.before = () => errorResponse(404, 'NoSuchBucket')
    await expect(open().get('k')).rejects.toThrow('bucket logs does not exist: create it')
  })

  it('extracts the range if the store sends the whole object', async () => {
    fake.before = () => ({ status: 200, body: '0123456789' })
    const read = await open().get('k', { from: 3, to: 5 })
    expect(Buffer.from(read ?? []).toString()).toBe('34')
  })

  it('is retried after a truncated response', async () => {
    fake.objects.set('here/k', Buffer.from('whole'))
    fake.before = first('drop')
    expect(Buffer.from((await open().get('k')) ?? []).toString()).toBe('whole')
  })

  it('is aborted by the signal', async () => {
    fake.before = () => 'silence'
    const stop = new AbortController()
    const reading = open().get('k', undefined, stop.signal)
    stop.abort(new Error('enough'))
    await expect(reading).rejects.toThrow('enough')
  })
})

describe('listing objects', () => {
  it('paginates until it reaches the limit', async () => {
    const keys = Array.from({ length: 2500 }, (_, i) => `b/${String(i).padStart(5, '0')}`)
    for (const name of keys) fake.objects.set(`here/${name}`, Buffer.alloc(0))
    const store = open()
    expect(await store.list('b/', { limit: 5000 })).toEqual(keys)
    expect(fake.requests).toHaveLength(3)
    expect(await store.list('b/', { after: 'b/00003', limit: 1001 })).toEqual(keys.slice(4, 1005))
  })
})

describe('removing objects', () => {
  it('falls back to single deletes if the store lacks DeleteObjects', async () => {
    for (const name of ['a', 'b', 'c']) fake.objects.set(`here/${name}`, Buffer.alloc(1))
    fake.before = ({ method }) =>
      method === 'POST' ? errorResponse(501, 'NotImplemented') : undefined
    await open().remove(['a', 'b'])
    expect([...fake.objects.keys()]).toEqual(['here/c'])
  })

  it('retries the keys that failed', async () => {
    for (const name of ['a', 'b']) fake.objects.set(`here/${name}`, Buffer.alloc(1))
    const body =
      '<DeleteResult><Error><Key>here/b</Key><Code>InternalError</Code></Error></DeleteResult>'
    fake.before = ({ method }) => (method === 'POST' ? { status: 200, body } : undefined)
    await open().remove(['a', 'b'])
    expect([...fake.objects.keys()]).toEqual(['here/a'])
  })
})

describe('region discovery', () => {
  const regionOf = ({ headers }: FakeRequest): string | undefined =>
    headers.authorization?.split('/')[2]
  const elsewhere = (request: FakeRequest): ReturnType<FakeS3['before']> =>
    regionOf(request) === 'eu-west-1'
      ? undefined
      : errorResponse(400, 'AuthorizationHeaderMalformed', '<Region>eu-west-1</Region>')

  it('finds the region of the bucket', async () => {
    fake.before = elsewhere
    const store = open()
    expect(await store.create('k', bytes)).toBe(true)
    expect(await store.create('k', bytes)).toBe(false)
    expect(fake.requests.map(regionOf)).toEqual(['us-east-1', 'eu-west-1', 'eu-west-1'])
  })

  it('works for requests that are rejected at the same time', async () => {
    fake.before = elsewhere
    const store = open()
    expect(await Promise.all(['a', 'b'].map(name => store.create(name, bytes)))).toEqual([
      true,
      true,
    ])
  })

  it('reports the right region if the address has a different one', async () => {
    fake.before = elsewhere
    await expect(open({}, '&region=us-west-2').create('k', bytes)).rejects.toThrow(
      'the bucket is in eu-west-1: use region=eu-west-1',
    )
  })

  it('does not follow a redirect to an invalid region name', async () => {
    fake.before = () => errorResponse(400, 'Wrong', '<Region>127.0.0.1:1/</Region>')
    await expect(open().create('k', bytes)).rejects.toThrow('said')
  })
})

describe('credentials', () => {
  it('are reloaded when the store rejects them', async () => {
    const keys = [{ ...key, accessKeyId: 'OLD' }, key]
    fake.before = ({ headers }) =>
      headers.authorization?.includes('OLD') ? errorResponse(400, 'ExpiredToken') : undefined
    const store = open({ credentials: async () => keys.shift() ?? key })
    expect(await store.create('k', bytes)).toBe(true)
  })

  it('that cannot be renewed between two attempts leave the outcome unknown', async () => {
    fake.after = first<InjectedFault>('drop')
    const credentials = async (): Promise<typeof key> => {
      if (fake.requests.length > 0) throw new StoreError('denied', 'refused', 'no credentials')
      return key
    }
    await expect(open({ credentials }).create('k', bytes)).rejects.toMatchObject({
      reason: 'denied',
      outcome: 'unknown',
    })
  })

  it('that stay invalid cause an error that names their source', async () => {
    fake.before = () => errorResponse(403, 'InvalidAccessKeyId')
    await expect(open().create('k', bytes)).rejects.toMatchObject({
      reason: 'denied',
      message: expect.stringContaining('the access key from the test was rejected') as string,
    })
  })
})

describe('clock skew', () => {
  const aheadMs = 3_600_000
  beforeEach(() => {
    fake.before = ({ headers }) => {
      const sent = String(headers['x-amz-date']).replace(
        /(....)(..)(..T..)(..)(..Z)/,
        '$1-$2-$3:$4:$5',
      )
      return Math.abs(Date.parse(sent) - Date.now()) > 900_000
        ? errorResponse(403, 'RequestTimeTooSkewed')
        : undefined
    }
  })

  it('does not stop a log that is in use', async () => {
    const store = open({ clock: { ...nodeClock, wall: () => Date.now() + aheadMs } })
    expect(await store.create('k', bytes)).toBe(true)
    expect(await store.create('l', bytes)).toBe(true)
    expect(fake.requests).toHaveLength(3)
  })

  it('is reported before a log is created', async () => {
    const store = open({ clock: { ...nodeClock, wall: () => Date.now() - aheadMs } })
    await expect(store.probe()).rejects.toThrow("clock differs from the store's by 60 minutes")
  })
})

describe('probing a store', () => {
  it('succeeds and leaves nothing behind', async () => {
    await open().probe()
    expect(fake.objects.size).toBe(0)
  })

  it('rejects a store that ignores If-None-Match', async () => {
    fake.before = ({ headers }) => void delete headers['if-none-match']
    await expect(open().probe()).rejects.toMatchObject({
      reason: 'unsupported',
      message: expect.stringContaining('ignores If-None-Match') as string,
    })
  })

  it('reports the missing permission', async () => {
    const permissions = [
      ['PUT', 's3:PutObject'],
      ['GET', 's3:GetObject'],
      ['LIST', 's3:ListBucket'],
      ['DELETE', 's3:DeleteObject'],
    ]
    for (const [denied, right] of permissions) {
      fake.before = request => {
        const action = request.query.has('list-type') ? 'LIST' : request.method
        return action === denied ? errorResponse(403, 'AccessDenied') : undefined
      }
      await expect(open().probe()).rejects.toThrow(`grant ${right} on logs`)
    }
  })

  it.each([
    [403, 'AccessDenied', 'not authorized to perform: kms:Decrypt', 'grant kms:GenerateDataKey'],
    [403, 'AccessDenied', 'not authorized to perform: s3:ListBucket', 'grant s3:ListBucket'],
    [403, 'AccessDenied', 'with an explicit deny in a resource-based policy', 'add the sse or'],
    [403, 'AccessDenied', 'Access Denied', 'it also needs kms:GenerateDataKey and kms:Decrypt'],
    [400, 'KMS.DisabledException', 'the key is disabled', 'name an enabled key'],
    [400, 'KMS.ThrottlingException', 'Rate exceeded', 'bucket-key=true'],
    [501, 'NotImplemented', 'KMS is not configured', "set up the store's KMS"],
    [403, 'InvalidObjectState', 'not valid for the storage class', 'an object is archived'],
  ])('names the remedy for %i %s: %s', async (status, code, message, remedy) => {
    const body = `<Error><Code>${code}</Code><Message>${message}</Message></Error>`
    fake.before = () => ({ status, body })
    await expect(
      open({ clock: fastClock }, '&kms-key=alias/logs').create('k', bytes),
    ).rejects.toThrow(remedy)
  })

  it('times out on an unresponsive store', async () => {
    fake.before = () => 'silence'
    await expect(open({ clock: fastClock }).probe()).rejects.toThrow('no response within 5 s')
  })

  it('deletes its object after a failed check', async () => {
    fake.before = ({ method }) =>
      method === 'GET' ? errorResponse(403, 'AccessDenied') : undefined
    await expect(open().probe()).rejects.toThrow('s3:GetObject')
    expect(fake.objects.size).toBe(0)
  })
})

describe('a closed store', () => {
  it('aborts in-flight requests and rejects new ones', async () => {
    fake.before = () => 'silence'
    const store = open()
    const waiting = store.create('k', bytes)
    await store.close()
    await expect(waiting).rejects.toMatchObject({ outcome: 'unknown' })
    await expect(store.create('k', bytes)).rejects.toMatchObject({ outcome: 'refused' })
  })
})

describe('responses that the documentation allows', () => {
  const emptyPage = (
    token = '<NextContinuationToken>next</NextContinuationToken>',
  ): InjectedFault => ({
    status: 200,
    body: `<ListBucketResult><IsTruncated>true</IsTruncated>${token}</ListBucketResult>`,
  })

  it('continue a list after empty pages, with their token', async () => {
    fake.objects.set('here/k', Buffer.of())
    fake.before = first(emptyPage(), emptyPage())
    expect(await open().list('', { limit: 5 })).toEqual(['k'])
    const tokens = fake.requests.map(({ query }) => query.get('continuation-token'))
    expect(tokens).toEqual([null, 'next', 'next'])
  })

  it.each([
    ['an HTML page from a proxy', { status: 200, body: '<html>sign in</html>' }],
    ['an empty body', { status: 200 }],
    [
      'half a document',
      { status: 200, body: '<ListBucketResult><IsTruncated>false</IsTruncated>' },
    ],
    ['an empty page without a token', emptyPage('')],
    ['empty pages without end', emptyPage()],
  ])('do not include %s as an empty list', async (_, response) => {
    fake.before = () => response
    await expect(open().list('', { limit: 5 })).rejects.toMatchObject({ reason: 'unreachable' })
  })

  it('include an error for a whole DeleteObjects with status 200', async () => {
    for (const name of ['a', 'b']) fake.objects.set(`here/${name}`, Buffer.of())
    fake.before = first(errorResponse(200, 'InternalError'))
    await open().remove(['a', 'b'])
    expect(fake.objects.size).toBe(0)
  })

  it('include rejecting objects without a checksum, with Object Lock', async () => {
    await open().create('k', bytes)
    expect(fake.requests[0]?.headers['content-md5']).toBe(
      createHash('md5').update('some bytes').digest('base64'),
    )
  })

  it.each([
    [400, 'InvalidArgument'],
    [400, 'BadDigest'],
    [403, 'SignatureDoesNotMatch'],
    [501, 'NotImplemented'],
  ])('include %i %s for the CRC-32 of a large object', async (status, code) => {
    const large = new Uint8Array(1 << 20).fill(7)
    const store = open()
    await store.create('a', [large.subarray(0, 100), large.subarray(100)])
    // The value is from Python's zlib.
    expect(fake.requests[0]?.headers['x-amz-checksum-crc32']).toBe('pPZ+9w==')
    fake.before = ({ headers }) =>
      'x-amz-checksum-crc32' in headers ? errorResponse(status, code) : undefined
    for (const key of ['b', 'c']) expect(await store.create(key, [large])).toBe(true)
    const md5 = createHash('md5').update(large).digest('base64')
    const digests = fake.requests.map(({ headers }) => headers['content-md5'])
    expect(digests).toEqual([undefined, undefined, md5, md5])
  })

  it('include a rejection of a large object that its CRC-32 did not cause', async () => {
    const large = [new Uint8Array(1 << 20)]
    const store = open()
    fake.before = () => errorResponse(400, 'ExpiredToken')
    await expect(store.create('a', large)).rejects.toMatchObject({ reason: 'denied' })
    fake.before = () => undefined
    await store.create('a', large)
    expect(fake.requests.at(-1)?.headers).toHaveProperty('x-amz-checksum-crc32')
  })

  it('include 429 for the second write to a key within a second, even during a probe', async () => {
    let writtenAt = Number.NEGATIVE_INFINITY
    let now = 0
    // Only the backoff delays advance the clock.
    const clock: Clock = {
      ...nodeClock,
      now: () => now,
      sleep: async (ms, signal) =>
        ms < 5000 ? void (now += ms) : nodeClock.sleep(10 * ms, signal),
    }
    fake.before = ({ method }) => {
      if (method !== 'PUT') return undefined
      if (now - writtenAt < 1000) return errorResponse(429, 'TooManyRequests')
      writtenAt = now
      return undefined
    }
    // Worst-case jitter: five delays end at 992 ms, and the sixth is as long as possible.
    const random = { ...nodeRandom, next: () => (now < 900 ? 0.14 : 0.999) }
    await expect(open({ clock, random }).probe()).resolves.toBeUndefined()
  })
})
