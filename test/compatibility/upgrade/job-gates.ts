// Jobs and their topic settings need feature level 22; for rolling-upgrade.ts.

import { expect } from 'vitest'
import { jobsConfigKey, pausedConfigKey } from '../../../wire/jobs.ts'
import { withClient } from '../../support/broker/cluster/storage-brokers.ts'
import { connected } from '../../support/broker/core/snapshot/dump.ts'

const topic = 'gated-jobs'
const unsupported = { code: 'UNSUPPORTED_VERSION' }
const call = (url: string, op: string, fields: object): Promise<unknown> =>
  connected(url, connection => connection.call(op, { ...fields }))

export const jobs = {
  async expectClosed([upgraded = '', , old = '']: readonly string[]): Promise<void> {
    const add = { type: 'add', topic: 'in', value: Buffer.from('1'), delayMs: 1000 }
    await expect(call(upgraded, 'commitJobs', { jobs: [add] })).rejects.toMatchObject(unsupported)
    for (const key of [jobsConfigKey, pausedConfigKey]) {
      const config = { [key]: 'true' }
      for (const [op, fields] of [
        ['createTopic', { topic, config }],
        ['alterTopic', { topic: 'in', config }],
      ] as const) {
        await expect(call(upgraded, op, fields)).rejects.toMatchObject(unsupported)
        // An old broker must not store a setting that it does not enforce.
        await expect(call(old, op, fields)).rejects.toMatchObject({ code: 'INVALID_CONFIG' })
      }
    }
    const tooOld = { code: 'UNKNOWN_OP', message: expect.stringContaining('does not support jobs') }
    for (const [url, error] of [
      [upgraded, unsupported],
      [old, tooOld],
    ] as const) {
      await withClient({ url }, async client => {
        const queue = client.jobs<number>(topic)
        await expect(queue.add(1)).rejects.toMatchObject(error)
        await expect(queue.add(1, { id: 'a', delayMs: 1 })).rejects.toMatchObject(error)
        await expect(client.transaction(tx => tx.add(queue, 1))).rejects.toMatchObject(error)
        await expect(queue.work(() => {})).rejects.toMatchObject(error)
      })
    }
    await expect(call(upgraded, 'describeTopic', { topic })).rejects.toMatchObject({
      code: 'UNKNOWN_TOPIC',
    })
  },
  async expectOpen(urls: readonly string[]): Promise<void> {
    for (const [n, url] of urls.entries()) {
      await expect
        .poll(() => call(url, 'openJobs', { topic }))
        .toHaveProperty('keepsUnfinished', true)
      await withClient({ url }, async client => {
        const queue = client.jobs<number>(topic)
        await queue.add(n, { id: `${n}`, delayMs: 50 })
        const working = queue.work(({ value }) => value + 1)
        expect(await queue.result(`${n}`)).toBe(n + 1)
        await queue.close()
        await working
      })
    }
  },
}
