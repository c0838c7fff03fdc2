// Sorted files open intact, and are read by runs. write-sorted-fixture.ts wrote the fixture.

import { execFileSync } from 'node:child_process'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterEach, expect, it, vi } from 'vitest'
import { useSnapshotFixture } from '../../support/broker/core/snapshot/fixture.ts'
import { countSlices } from '../../support/broker/interleaved-topic.ts'
import { afterDowntime } from './fixture-clock.ts'

const scene = useSnapshotFixture()
const archive = fileURLToPath(new URL('../../fixtures/format-21/sorted.tar.gz', import.meta.url))

afterEach(() => void vi.restoreAllMocks())

it.each(['with', 'without'])('sorted files open %s the state store', async store => {
  const data = scene.directory
  execFileSync('tar', ['-xzf', archive, '-C', data])
  if (store === 'without') rmSync(join(data, 'state/store'), { recursive: true })
  const options = { data, logRetentionMs: -1, tailCacheBytes: 0, ...afterDowntime }
  const { url, broker } = await scene.broker(options)
  expect(await broker.verifyLog()).toMatchObject({ ok: true })
  const [client, slices] = [await scene.clientOf(url), countSlices()]
  for (let partition = 0; partition < 4; partition++) {
    const values: unknown[] = []
    const range = { partition, from: 'beginning', until: 'end', as: 'text' } as const
    for await (const { value } of client.read('keyed', range)) values.push(value)
    expect(values).toEqual(Array.from({ length: 200 }, (_, offset) => `${partition}/${offset}`))
  }
  expect(slices()).toBeLessThan(80)
})
