// Compare-and-set on one S3 object, and a probe for it. Some stores accept `If-Match` but ignore it, which would let
// two writers both win.

import type { Random } from '../ports/ports.ts'
import type { S3Client, S3RetryOptions } from './s3-client.ts'

export interface PutResult {
  /** The new ETag; undefined if the condition did not hold. */
  readonly etag: string | undefined
  /** An earlier attempt of this request may have taken effect. */
  readonly isAmbiguous: boolean
}

export interface ConditionalWrites {
  /** Whether `If-Match` fails for a key that does not exist. Older MinIO releases create the object instead. */
  readonly checksAbsentKeys: boolean
  /** The value of `If-Match` for an ETag. Ceph RGW is reported to want it without the quotes. */
  readonly formatEtag: (etag: string) => string
}

/** Cloudflare R2 allows one write per second to a key, and responds with 429 to a second one. */
const probeRetryMs = 3500
const unknownEtag = `"${'0'.repeat(32)}"`

/** Writes the object if it still has the ETag, or without an ETag if it does not exist. @throws {StoreError} */
export async function putIf(
  client: S3Client,
  key: string,
  body: Uint8Array,
  etag: string | undefined,
  retry: S3RetryOptions,
  storageClass?: string,
): Promise<PutResult> {
  const { status, headers, isAmbiguous } = await client.send(
    {
      method: 'PUT',
      key,
      body: [body],
      headers: {
        ...(etag === undefined ? { 'if-none-match': '*' } : { 'if-match': etag }),
        ...(storageClass === undefined ? {} : { 'x-amz-storage-class': storageClass }),
      },
      permission: 's3:PutObject',
      expected: [412, 'NoSuchKey'],
    },
    retry,
  )
  if (status >= 300) return { etag: undefined, isAmbiguous }
  if (headers.etag !== undefined) return { etag: headers.etag, isAmbiguous }
  throw client.error('unsupported', 'unknown', 'its responses have no ETag: use another store')
}

/** Tests the conditions on temporary objects. @throws {StoreError} that says what is missing */
export async function probeConditionalWrites(
  client: S3Client,
  random: Random,
): Promise<ConditionalWrites> {
  const found =
    (await probeWith(client, random, etag => etag)) ??
    (await probeWith(client, random, etag => etag.replaceAll('"', '')))
  if (found !== undefined) return found
  const problem = 'it rejects If-Match with the current ETag: use another store for the metastore'
  throw client.error('unsupported', 'refused', problem)
}

/** Undefined if the store rejects the current ETag in this format. */
async function probeWith(
  client: S3Client,
  random: Random,
  formatEtag: ConditionalWrites['formatEtag'],
): Promise<ConditionalWrites | undefined> {
  const retry = { retryTimeoutMs: probeRetryMs, isProbe: true }
  const [key, absentKey] = [`prove/${random.hex(8)}`, `prove/${random.hex(8)}`]
  const put = (to: string, etag: string | undefined, storageClass?: string): Promise<PutResult> =>
    putIf(client, to, Buffer.from(random.hex(8)), etag && formatEtag(etag), retry, storageClass)
  const unsupported = (problem: string): Error =>
    client.error('unsupported', 'refused', `${problem}: use another store for the metastore`)
  const etagOf = ({ etag, isAmbiguous }: PutResult): string | undefined => {
    if (etag !== undefined || !isAmbiguous) return etag
    throw client.error('unreachable', 'refused', 'the response to a probe was lost')
  }
  const remove = (gone: string): Promise<unknown> =>
    client.send({
      method: 'DELETE',
      key: gone,
      permission: 's3:DeleteObject',
      expected: ['NoSuchKey'],
    })
  // The log's storage class is tested here too, because the metastore is written before the log.
  const created = await put(key, undefined, client.address.storageClass)
  const first = etagOf(created)
  if (first === undefined) throw unsupported('it rejects the creation of a new object')
  const written = [key]
  try {
    const [replaced, onAbsent] = await Promise.all([put(key, first), put(absentKey, unknownEtag)])
    if (onAbsent.etag !== undefined) written.push(absentKey)
    if (etagOf(replaced) === undefined) return undefined
    const [stale, recreated] = await Promise.all([put(key, first), put(key, undefined)])
    if (stale.etag !== undefined || recreated.etag !== undefined) {
      const header = stale.etag === undefined ? 'If-None-Match' : 'If-Match'
      throw unsupported(`it ignores ${header}, so writers would overwrite each other`)
    }
    return { checksAbsentKeys: onAbsent.etag === undefined && !onAbsent.isAmbiguous, formatEtag }
  } finally {
    await Promise.all(written.map(remove))
  }
}
