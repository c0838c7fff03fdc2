// The bucket that a release wrote with `--storage` opens intact from an empty directory. write-bucket-fixture.ts wrote
// the fixtures. The mock has another port each time, so the broker opens them as copies.
//
// Areas: loglets/s3, loglets/block, broker/start

import { readdirSync, readFileSync } from 'node:fs'
import { gunzipSync } from 'node:zlib'
import { expect, it } from 'vitest'
import { send, storageBrokers } from '../../support/broker/cluster/storage-brokers.ts'
import { entriesOf } from './backend-dump.ts'
import { contentsOf } from './contents.ts'
import type { BucketFixture } from './fixture.ts'

const fixtures = new URL('../../fixtures/buckets/', import.meta.url)

it.each(readdirSync(fixtures))('the bucket in %s opens intact and accepts writes', async name => {
  const text = gunzipSync(readFileSync(new URL(name, fixtures))).toString()
  const { objects, contents } = JSON.parse(text) as BucketFixture
  const { s3, start } = await storageBrokers()
  for (const [key, value] of entriesOf(objects)) s3.objects.set(key, value)

  const first = await start()
  expect(await contentsOf(first.url)).toEqual(contents)
  expect(contents.records['orders']).toHaveLength(267)
  const { trim, checkpoints } = first.broker.describeLog()
  expect(trim).toBeGreaterThan(0)
  expect(checkpoints).toHaveLength(2)
  expect(await first.broker.verifyLog()).toMatchObject({ ok: true })
  // Log time follows the clock once the feature level is raised, which would move an earlier write.
  await expect.poll(() => first.broker.clockGuard.wait.kind).toBe('ahead')
  await send(first, 'new')
  const written = await contentsOf(first.url)
  await first.close()
  expect(await contentsOf((await start()).url)).toEqual(written)
})
