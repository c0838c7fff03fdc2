import { setImmediate } from 'node:timers/promises'
import { beforeEach, describe, expect, it } from 'vitest'
import type { Clock } from '../../../loglets/ports/ports.ts'
import { CredentialCache } from '../../../loglets/s3/credential-cache.ts'
import type { S3Credentials } from '../../../loglets/s3/signature.ts'

const minute = 60_000

describe('the credential cache', () => {
  let now: number
  let timeouts: (() => void)[]
  let loads: { resolve(credentials: S3Credentials): void; reject(error: Error): void }[]
  let errors: string[]
  let cache: CredentialCache
  beforeEach(() => {
    now = 0
    timeouts = []
    loads = []
    errors = []
    const clock: Clock = {
      now: () => now,
      wall: () => now,
      sleep: () => new Promise(resolve => timeouts.push(resolve)),
    }
    cache = new CredentialCache({
      clock,
      load: () => new Promise((resolve, reject) => loads.push({ resolve, reject })),
      onError: ({ message }) => errors.push(message),
    })
  })

  /** Calls `get`, and completes the load that it must start. */
  function load(expiresAtMs: number, rejected?: S3Credentials): Promise<S3Credentials> {
    const count = loads.length
    const result = cache.get(rejected)
    expect(loads).toHaveLength(count + 1)
    loads[count]?.resolve({ accessKeyId: `${count}`, secretAccessKey: '', source: '', expiresAtMs })
    return result
  }

  it('keeps valid credentials while renewals fail, and reports the failure once they expire', async () => {
    const first = await load(60 * minute)
    for (now = 54 * minute; now < 60 * minute; now += 1000) {
      expect(await cache.get()).toBe(first)
      loads.at(-1)?.reject(new Error('down'))
      await setImmediate()
    }
    expect(errors).toHaveLength(30)
    const failed = cache.get()
    loads.at(-1)?.reject(new Error('down'))
    await expect(failed).rejects.toThrow('down')
    await expect(cache.get()).rejects.toThrow('down')
    expect(loads).toHaveLength(32)
    now += 1000
    expect(await load(120 * minute)).toMatchObject({ accessKeyId: '32' })
  })

  it('bounds the wait for a load that hangs, and starts another only after two minutes', async () => {
    for (; now < 2 * minute; now += 10_000) {
      const waiting = cache.get()
      timeouts.at(-1)?.()
      await expect(waiting).rejects.toThrow('no AWS credentials within 10 s')
    }
    expect(loads).toHaveLength(1)
    const second = await load(60 * minute)
    loads[0]?.resolve({ ...second, accessKeyId: 'late' })
    await setImmediate()
    expect(await cache.get()).toBe(second)
  })

  it('reloads rejected credentials at most once a second', async () => {
    const first = await load(60 * minute)
    const second = await load(60 * minute, first)
    expect([await cache.get(first), await cache.get(second)]).toEqual([second, second])
    expect(loads).toHaveLength(2)
    now += 1000
    expect(await load(60 * minute, second)).toMatchObject({ accessKeyId: '2' })
  })

  it('lets the store judge new credentials that seem expired', async () => {
    const expired = await load(-1)
    expect(await cache.get()).toBe(expired)
    expect(loads).toHaveLength(1)
  })
})
