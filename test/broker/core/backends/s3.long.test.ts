// A broker on the S3 mock: write options and request metrics.
//
// Areas: loglets/s3

import { cpSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { locationOf } from '../../../../loglets/s3/s3-address.ts'
import { useSnapshotFixture } from '../../../support/broker/core/snapshot/fixture.ts'
import { read, startBucket, write } from '../../../support/broker/start/bucket.ts'
import { runCli } from '../../../support/broker-process.ts'
import { errorResponse, type FakeRequest } from '../../../support/loglets/s3/fake-s3.ts'
import { scrape, sumOf, valueOf } from '../../../support/metrics-page.ts'
import { until } from '../../../support/until.ts'

const scene = useSnapshotFixture()
const keyArn = 'arn:aws:kms:eu-west-1:123456789012:alias/logs'
const large = 'x'.repeat(200_000)
const isPut = ({ method }: FakeRequest): boolean => method === 'PUT'

describe('write options', () => {
  it('encrypt each object, and set the class only for large blocks and the probe', async () => {
    const s3 = await startBucket()
    const loglet = `${s3.spec}&kms-key=${keyArn}&bucket-key=true&storage-class=STANDARD_IA`
    const running = await scene.broker({ data: scene.directory, loglet })
    await write(running, 'small', large)
    await running.broker.sealLog()
    const puts = s3.requests.filter(isPut)
    for (const { headers } of puts)
      expect(headers).toMatchObject({
        'x-amz-server-side-encryption': 'aws:kms',
        'x-amz-server-side-encryption-aws-kms-key-id': keyArn,
        'x-amz-server-side-encryption-bucket-key-enabled': 'true',
      })
    // S3 rejects a read with these headers.
    const others = s3.requests.filter(request => !isPut(request))
    expect(others.flatMap(({ headers }) => Object.keys(headers)).join()).not.toContain('encryption')
    const inClass = puts.filter(({ headers }) => headers['x-amz-storage-class'] === 'STANDARD_IA')
    expect(
      new Set(inClass.map(({ key, body }) => body.length > 200_000 || key.split('/')[1])),
    ).toEqual(new Set(['prove', true]))
  })

  it('are not part of the location', () => {
    const same = [
      's3://logs/a/',
      'striped:2:s3://logs/a?region=eu-west-1&sse=AES256',
      's3://logs/a?endpoint=https://s3.eu-west-1.amazonaws.com',
    ]
    expect(new Set(['s3://logs/a', ...same].map(locationOf)).size).toBe(1)
    const different = ['s3://logs/a', 's3://logs/a/b', 's3://logs/a?endpoint=http://minio']
    expect(new Set(different.map(locationOf)).size).toBe(3)
  })

  it('can change: a move encrypts a segment in place, and a copy can take the log over', async () => {
    const s3 = await startBucket()
    const encrypted = `${s3.spec}&sse=aws:kms`
    const [data, copy] = [join(scene.directory, 'data'), join(scene.directory, 'copy')]
    const first = await scene.broker({ data, loglet: s3.spec })
    await write(first, 'a')
    await first.broker.sealLog()
    await write(first, 'b')
    await first.broker.switchLog(encrypted)
    expect(await first.broker.moveSegment(0, encrypted)).toMatchObject({ moved: true })
    await first.close()
    expect(readdirSync(join(data, 'cache'))).toHaveLength(1)
    await expect(
      scene.broker({ data: join(scene.directory, 'other'), loglet: encrypted }),
    ).rejects.toMatchObject({ code: 'DATA_DIR_FOREIGN' })
    cpSync(data, copy, { recursive: true })
    expect(await runCli(['log', 'takeover', '--data', copy])).toMatchObject({ code: 0 })
    const second = await scene.broker({ data: copy })
    await write(second, 'c')
    expect(await read(second)).toEqual(['a', 'b', 'c'])
    expect([...s3.objects.keys()].filter(key => key.startsWith('log/owner-'))).toHaveLength(1)
  })

  it('of tiered segments change with log move all', async () => {
    const s3 = await startBucket()
    const encrypted = `${s3.spec}&sse=aws:kms`
    const running = await scene.broker({ data: scene.directory, tierTo: encrypted })
    // Tiering would delete a segment that holds little live data.
    await write(running, large)
    await running.broker.sealLog()
    await running.broker.moveSegment(0, s3.spec)
    const { stdout } = await runCli(['log', 'move', 'all', encrypted, '--url', running.url])
    expect(stdout).toBe(`moved segment 0 from ${s3.spec} to ${encrypted}\n`)
    expect(await read(running)).toEqual([large])
  })
})

it('an existing log starts with a tier that denies access, and reports the remedy', async () => {
  const s3 = await startBucket()
  s3.before = () => errorResponse(403, 'AccessDenied')
  await (await scene.broker({ data: scene.directory })).close()
  const { broker } = await scene.broker({ data: scene.directory, tierTo: s3.spec })
  await until(() => broker.health().problems.some(text => text.includes('grant s3:PutObject')))
})

it('the metrics count each request that the store receives, and its bytes', async () => {
  const s3 = await startBucket()
  s3.before = () => (s3.requests.length === 1 ? errorResponse(503, 'SlowDown') : undefined)
  const running = await scene.broker({ data: scene.directory, loglet: s3.spec })
  await write(running, large)
  const page = await until(async () => {
    const page = await scrape(running)
    return sumOf(page, 'logloom_s3_requests_total') === s3.requests.length && page
  })
  const count = (kind: string, outcome: string): number =>
    valueOf(page, `logloom_s3_requests_total{kind="${kind}",outcome="${outcome}"}`)
  expect([count('list', 'error'), count('put', 'conflict'), count('delete', 'ok')]).toEqual([
    1, 1, 1,
  ])
  expect(count('put', 'ok')).toBe(s3.requests.filter(isPut).length - 1)
  expect(count('get', 'missing')).toBeGreaterThan(0)
  expect(valueOf(page, 'logloom_s3_bytes_total{direction="sent"}')).toBe(
    s3.requests.reduce((sum, { body }) => sum + body.length, 0),
  )
  expect(valueOf(page, 'logloom_s3_bytes_total{direction="received"}')).toBeGreaterThan(0)
})
