// `changeMirror` through the SDK: its responses, input checks, audit lines and metrics.

import { describe, expect, it, onTestFinished } from 'vitest'
import { SecureBroker } from '../../support/broker/core/security/secure-broker.ts'
import { startBucket } from '../../support/broker/start/bucket.ts'

async function setUp() {
  const { spec } = await startBucket()
  const broker = await SecureBroker.start({ loglet: 'file' })
  onTestFinished(() => broker.close())
  const client = await broker.connect()
  return { spec, broker, client, admin: client.admin() }
}

describe('changeMirror', () => {
  it('responds with the status, and audits each attempt without a password', async () => {
    const { spec, broker, admin } = await setUp()
    expect(await admin.mirrorLog(spec, { acks: 'both' })).toMatchObject({ spec, acks: 'both' })
    expect(await admin.pauseMirror()).toMatchObject({ state: 'paused' })
    expect((await admin.resumeMirror())?.state).not.toBe('paused')
    await admin.removeMirror()
    expect((await admin.describeLog()).mirror).toBeUndefined()
    const error = await admin.mirrorLog('s3://ann:hunter2@logs/log').catch((cause: Error) => cause)
    expect(error).toMatchObject({
      code: 'INVALID_SPEC',
      message: expect.not.stringContaining('hunter2'),
    })

    const audited = broker.logged
      .filter(line => line.includes('"op":"changeMirror"'))
      .map(
        line => JSON.parse(line.slice(line.indexOf('{'))) as { subject: string; outcome: string },
      )
      .map(({ subject, outcome }) => [JSON.parse(subject), outcome])
    expect(audited).toEqual([
      [{ action: 'start', spec, acks: 'both' }, 'ok'],
      [{ action: 'pause' }, 'ok'],
      [{ action: 'resume' }, 'ok'],
      [{ action: 'remove' }, 'ok'],
      [{ action: 'start', spec: 's3://ann:***@logs/log' }, 'INVALID_SPEC'],
    ])
  })

  it('rejects a spec that is not a bucket, and unknown acks', async () => {
    const { spec, admin } = await setUp()
    for (const wrong of ['file', '', 's3://'])
      await expect(admin.mirrorLog(wrong), wrong).rejects.toMatchObject({ code: 'INVALID_SPEC' })
    await expect(admin.mirrorLog(spec, { acks: 'all' as 'both' })).rejects.toMatchObject({
      code: 'INVALID_REQUEST',
      details: { field: 'acks' },
    })
    expect((await admin.describeLog()).mirror).toBeUndefined()
  })

  it('adds the metrics of the mirror, and removes them with it', async () => {
    const { spec, broker, client, admin } = await setUp()
    const scrape = async (): Promise<Readonly<Record<string, number>>> => {
      const headers = { authorization: `Bearer ${broker.adminToken}` }
      const page = await (await fetch(`${broker.httpUrl}/metrics`, { headers })).text()
      const samples = [...page.matchAll(/^logloom_mirror_(\S+) (\S+)$/gm)]
      return Object.fromEntries(samples.map(([, name, value]) => [name, Number(value)]))
    }
    expect(await scrape()).toEqual({})
    await admin.mirrorLog(spec)
    await expect.poll(scrape, { timeout: 20_000 }).toMatchObject({
      lag_seconds: 0,
      lag_bytes: 0,
      failing: 0,
      'state{state="asynchronous",acks="primary"}': 1,
    })
    await admin.pauseMirror()
    await client.producer().send('orders', { value: 'x'.repeat(10_000) })
    await expect.poll(async () => (await scrape())['lag_seconds']).toBeGreaterThan(0)
    const paused = await scrape()
    expect(paused['lag_bytes']).toBeGreaterThan(1000)
    expect(paused).toMatchObject({
      'state{state="asynchronous",acks="primary"}': 0,
      'state{state="paused",acks="primary"}': 1,
    })
    await admin.removeMirror()
    expect(await scrape()).toEqual({})
  })
})
