// A BlockStore on S3 or an S3-compatible store. Objects are created with `If-None-Match: *`. It relies on strong
// read-after-write consistency, which S3 has provided since 2020.

import { forEachConcurrent } from '../../wire/async/map-concurrent.ts'
import type { BlockStore, ByteRange, ListOptions } from '../block/block-store.ts'
import { isBlockKey } from '../block/keys.ts'
import { probeStore } from './probe.ts'
import { S3Client, type S3Options, type S3RetryOptions } from './s3-client.ts'
import { escapeXml, isDocument, textOf, textsOf } from './xml.ts'

export type S3Store = BlockStore & {
  /**
   * Checks that the store can hold a log: creates an object, verifies that a second create fails, then reads, lists and
   * deletes it. Each request may take five seconds.
   * @throws {StoreError} that says what is missing
   */
  probe(): Promise<void>
  /** Aborts in-flight requests. Idempotent. */
  close(): Promise<void>
}

const blockBytes = 8 << 20
const concurrency = 8
/** S3's limit for one list page and for one DeleteObjects request. */
const keysMax = 1000
const deleteConcurrency = 8
/** Limit on empty pages in one listing; delete markers can cause them. */
const emptyPagesMax = 1000
/** The cheaper storage classes bill a smaller object as this size. */
const classBytesMin = 128 << 10
/** Loglets with other ids, such as checkpoints, are deleted long before a class's minimum duration ends. */
const segmentKeyPattern = /^\d{6,}-[0-9a-f]+[./]/

/** Connects lazily, on first use. */
export function openS3Store(options: S3Options): S3Store {
  const client = new S3Client(options)
  const store = storeOf(client)
  return {
    ...store,
    probe: () =>
      probeStore(client, (retry, usesClass) => storeOf(client, retry, () => usesClass), options),
    close: async () => client.close(),
  }
}

/** Whether an object gets the address's storage class instead of the bucket's default. */
function isLargeSegmentBlock(key: string, body: readonly Uint8Array[]): boolean {
  const bytes = body.reduce((sum, { length }) => sum + length, 0)
  return bytes >= classBytesMin && isBlockKey(key) && segmentKeyPattern.test(key)
}

function storeOf(
  client: S3Client,
  retry: S3RetryOptions = {},
  usesClass: typeof isLargeSegmentBlock = isLargeSegmentBlock,
): BlockStore {
  const { storageClass } = client.address
  return {
    blockBytes,
    concurrency,
    create: async (key, body, signal = retry.signal) => {
      const hasClass = storageClass !== undefined && usesClass(key, body)
      const { status, isAmbiguous } = await client.send(
        {
          method: 'PUT',
          key,
          body,
          headers: {
            'if-none-match': '*',
            ...(hasClass && { 'x-amz-storage-class': storageClass }),
          },
          permission: 's3:PutObject',
          expected: [412],
        },
        { ...retry, signal },
      )
      if (status !== 412) return true
      // An earlier attempt of ours may have created it.
      if (isAmbiguous)
        throw client.error('unreachable', 'unknown', `the response to creating ${key} was lost`)
      return false
    },
    get: (key, range, signal = retry.signal) => getObject(client, key, range, { ...retry, signal }),
    list: (keyPrefix, options) => listKeys(client, keyPrefix, options, retry),
    remove: async keys => {
      for (let at = 0; at < keys.length; at += keysMax)
        await deleteBatch(client, keys.slice(at, at + keysMax), retry)
    },
  }
}

/** ListObjectsV2. A truncated page may have any number of keys, even none; only its token continues the list. */
async function listKeys(
  client: S3Client,
  keyPrefix: string,
  { after, limit }: ListOptions,
  retry: S3RetryOptions,
): Promise<readonly string[]> {
  const { prefix } = client.address
  const keys: string[] = []
  const fail = (message: string): Error => client.error('unreachable', 'refused', message)
  let token: string | undefined
  for (let emptyPages = 0; keys.length < limit; ) {
    const start = keys.at(-1) ?? after
    const query = {
      'list-type': '2',
      'encoding-type': 'url',
      prefix: prefix + keyPrefix,
      'max-keys': String(Math.min(keysMax, limit - keys.length)),
      ...(start === undefined ? {} : { 'start-after': prefix + start }),
      ...(token === undefined ? {} : { 'continuation-token': token }),
    }
    const response = await client.send({ method: 'GET', query, permission: 's3:ListBucket' }, retry)
    const text = Buffer.concat(response.body).toString()
    if (!isDocument(text, 'ListBucketResult'))
      throw fail(
        'the response to a list request is not a ListBucketResult: check endpoint and proxy',
      )
    const isEncoded = textOf(text, 'EncodingType') === 'url'
    const found = textsOf(text, 'Key').map(key =>
      (isEncoded ? decodeURIComponent(key.replaceAll('+', ' ')) : key).slice(prefix.length),
    )
    keys.push(...found)
    if (textOf(text, 'IsTruncated') !== 'true') break
    token = textOf(text, 'NextContinuationToken')
    if (found.length === 0 && (token === undefined || ++emptyPages > emptyPagesMax))
      throw fail('a truncated listing makes no progress: the store is malfunctioning')
  }
  return keys
}

/** Reads the object or a range of it, clamped to its size. Undefined if the object does not exist. */
async function getObject(
  client: S3Client,
  key: string,
  range: ByteRange | undefined,
  retry: S3RetryOptions,
): Promise<Uint8Array | undefined> {
  const { from = 0, to = Number.POSITIVE_INFINITY } = range ?? {}
  const { status, body } = await client.send(
    {
      method: 'GET',
      key,
      // A range needs at least one byte. An empty result must still show whether the object exists.
      headers: range === undefined ? {} : { range: `bytes=${from}-${Math.max(from, to - 1)}` },
      permission: 's3:GetObject',
      // Other 404 errors do not mean that the object is absent.
      expected: ['NoSuchKey', 416],
    },
    retry,
  )
  if (status === 404) return undefined
  if (status === 416) return Buffer.alloc(0)
  // Some stores ignore the range and send the whole object.
  const start = status === 206 ? 0 : from
  return Buffer.concat(body).subarray(start, start + Math.max(0, to - from))
}

/** Deletes at most {@link keysMax} objects. */
async function deleteBatch(
  client: S3Client,
  keys: readonly string[],
  retry: S3RetryOptions,
): Promise<void> {
  const remaining = await deleteObjects(client, keys, retry)
  await forEachConcurrent(remaining, deleteConcurrency, async key => {
    await client.send(
      { method: 'DELETE', key, permission: 's3:DeleteObject', expected: ['NoSuchKey'] },
      retry,
    )
  })
}

/** Sends one DeleteObjects request. Returns the keys that remain: all of them if the store does not support it. */
async function deleteObjects(
  client: S3Client,
  keys: readonly string[],
  retry: S3RetryOptions,
): Promise<readonly string[]> {
  const { prefix } = client.address
  const objects = keys.map(key => `<Object><Key>${escapeXml(prefix + key)}</Key></Object>`)
  const body = `<Delete><Quiet>true</Quiet>${objects.join('')}</Delete>`
  if (keys.length === 1) return keys
  const { status, body: responseBody } = await client.send(
    {
      method: 'POST',
      query: { delete: '' },
      headers: { 'content-type': 'application/xml' },
      body: [Buffer.from(body)],
      permission: 's3:DeleteObject',
      expected: [400, 405, 501],
    },
    retry,
  )
  const text = Buffer.concat(responseBody).toString()
  // A response with status 200 may still be an error for the whole request.
  if (status >= 300 || !isDocument(text, 'DeleteResult')) return keys
  const failed = new Set(textsOf(text, 'Key'))
  return keys.filter(key => failed.has(prefix + key))
}
