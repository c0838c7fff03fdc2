// Checks that a store has the semantics that a log needs. Some stores accept `If-None-Match` but ignore it, which would
// let two writers overwrite each other.

import { withAbortTimeout } from '../../wire/async/abortable.ts'
import type { BlockStore } from '../block/block-store.ts'
import type { S3Client, S3Options, S3RetryOptions } from './s3-client.ts'

/** For each request, so that a distant store passes. */
const probeTimeoutMs = 5000
/** How long a failed request is retried. */
const retryTimeoutMs = 1000
/** Cloudflare R2 allows one write per second to a key, and responds with 429 to a second one. */
const rewriteRetryMs = 3500

/** @throws {StoreError} */
export async function probeStore(
  client: S3Client,
  storeWith: (retry: S3RetryOptions, usesClass: boolean) => BlockStore,
  { clock, credentials, random }: S3Options,
): Promise<void> {
  // They have their own timeout, whose error names the right service.
  await credentials()
  const message = `no response within ${probeTimeoutMs / 1000} s: is it up?`
  const timedOut = client.error('unreachable', 'unknown', message)
  const key = `prove/${random.hex(8)}`
  const [first, second] = [Buffer.of(1, 2, 3, 4), Buffer.of(5)]
  const check = (holds: boolean, problem: string): void => {
    if (!holds) throw client.error('unsupported', 'refused', `${problem}: use another store`)
  }
  // A log has objects with and without its storage class, and a bucket policy may deny either.
  const send = <T>(request: (store: BlockStore) => Promise<T>, isRewrite = false): Promise<T> =>
    withAbortTimeout(clock, probeTimeoutMs, timedOut, signal => {
      const retry = {
        signal,
        retryTimeoutMs: isRewrite ? rewriteRetryMs : retryTimeoutMs,
        isProbe: true,
      }
      return request(storeWith(retry, !isRewrite))
    })
  try {
    check(
      await send(store => store.create(key, [first])),
      'it rejects the creation of a new object',
    )
    const isReplaced = await send(store => store.create(key, [second]), true)
    check(!isReplaced, 'it ignores If-None-Match, so writers would overwrite each other')
    const read = await send(store => store.get(key, { from: 1, to: 3 }))
    check(read !== undefined, 'it does not find an object that was just written')
    check(Buffer.from(read ?? []).equals(first.subarray(1, 3)), 'it returns the wrong byte range')
    const [listed] = await send(store => store.list(key, { limit: 1 }))
    check(listed === key, 'it does not list new objects')
    const later = await send(store => store.list(key, { after: key, limit: 1 }))
    check(later.length === 0, 'it ignores start-after')
    await send(store => store.remove([key]))
    check((await send(store => store.get(key))) === undefined, 'it still returns a deleted object')
  } catch (error) {
    // The first error says what is wrong with the store.
    if (error !== timedOut) await Promise.allSettled([send(store => store.remove([key]))])
    throw error
  }
  if (client.skewMs === 0) return
  const skew = `${Math.round(client.skewMs / 60_000)} minutes`
  const problem = `this machine's clock differs from the store's by ${skew}: correct it`
  throw client.error('failed', 'refused', problem)
}
