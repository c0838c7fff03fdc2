// A broker without a data directory leaves nothing behind.

import { readdir } from 'node:fs/promises'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { startBroker } from '../../../broker/index.ts'
import { connect } from '../../../client/index.ts'
import { RawClient } from '../../support/broker/gateway/raw-client.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'

describe('an in-memory broker', () => {
  const home = process.cwd()
  let directory: string

  beforeEach(() => {
    directory = temporaryDirectory()
    process.chdir(directory)
  })

  afterEach(() => process.chdir(home))

  it('writes no file, not even when its log is trimmed, and the next one starts empty', async () => {
    for (let round = 0; round < 2; round++) {
      const broker = await startBroker({ loglet: 'memory', port: 0 })
      const client = await RawClient.connect(broker.url)
      expect(await client.call('listTopics')).toMatchObject({ topics: [] })
      await client.call('publish', { records: [{ topic: 't', value: 'v' }] })
      const { tail } = await client.call('describeLog')
      expect(await client.call('trimLog', { lsn: tail, force: true })).toMatchObject({
        trim: expect.any(Number),
      })
      await client.close()
      await broker.close()
      expect(await readdir(directory)).toEqual([])
    }
  })

  it('reports full storage to its logger and to producers, and resumes once space is freed', async () => {
    const said: string[] = []
    const log = (_: object, message: string): void => void said.push(message)
    const broker = await startBroker({
      loglet: 'memory',
      port: 0,
      memoryLogletBytesMax: 1 << 20,
      logger: { info: () => {}, warn: log, error: log },
    })
    const client = await connect(broker.url, { retryBackoffMaxMs: 20 })
    const producer = client.producer({ deliveryTimeoutMs: 2000 })
    const value = 'x'.repeat(10_000)
    const outcomes = await Promise.allSettled(
      Array.from({ length: 150 }, () => producer.send('t', { value })),
    )
    const errors = outcomes.flatMap(each => (each.status === 'rejected' ? [each.reason] : []))
    expect(errors.length).toBeGreaterThan(0)
    expect(errors.length).toBeLessThan(outcomes.length)
    expect(errors.map(({ message }) => message).join()).toMatch(
      /STORAGE_FULL.*memoryLogletBytesMax/,
    )
    expect(said.join()).toContain('memoryLogletBytesMax')
    await client.admin().deleteTopic('t')
    await client.admin().trimLog((await client.admin().describeLog()).tail, { force: true })
    expect((await producer.send('u', { value })).offset).toBe(0)
    await client.close()
    await broker.close()
  })
})
