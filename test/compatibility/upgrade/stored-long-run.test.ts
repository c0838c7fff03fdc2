// Filler markers, corrections of log time and a doubted period open intact. write-long-run-fixture.ts wrote the
// fixture.

import { execFileSync } from 'node:child_process'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, it } from 'vitest'
import { useSnapshotFixture } from '../../support/broker/core/snapshot/fixture.ts'
import { writtenAt } from './fixture-clock.ts'

const scene = useSnapshotFixture()
const day = (time = 0): number => (time - writtenAt) / 86_400_000

async function open(format: number, store: string): ReturnType<typeof scene.broker> {
  const data = scene.directory
  const archive = fileURLToPath(
    new URL(`../../fixtures/format-${format}/long-run.tar.gz`, import.meta.url),
  )
  execFileSync('tar', ['-xzf', archive, '-C', data])
  if (store === 'without') rmSync(join(data, 'state/store'), { recursive: true })
  return scene.broker({ data, logRetentionMs: -1 })
}

it.each(['with', 'without'])('a wait after a jump continues %s the state store', async store => {
  const { broker } = await open(19, store)
  expect(await broker.verifyLog()).toMatchObject({ ok: true })
  // The first downtime was confirmed, and the second one began at day 0.
  expect(day(Date.now() - (broker.clockGuard.downtime?.ms ?? 0))).toBeCloseTo(0)
  const { items } = await broker.read(broker.topicByName('days')?.id ?? 0, 0, 0, 1 << 20)
  expect(items.map(item => item.kind === 'batch' && day(item.timestamp))).toEqual(
    [-30, 0, 30].map(each => expect.closeTo(each)),
  )
})

it.each(['with', 'without'])('a log with corrected times opens %s the state store', async store => {
  const { url, broker } = await open(13, store)
  expect(await broker.verifyLog()).toMatchObject({ ok: true })
  expect(broker.health().status).toBe('ok')
  const today = day((await broker.confirmTime(Date.now())).time)
  const { items } = await broker.read(broker.topicByName('days')?.id ?? 0, 0, 0, 1 << 20)
  expect(items.map(item => item.kind === 'batch' && day(item.timestamp))).toEqual(
    [-30, 0, today].map(each => expect.closeTo(each)),
  )
  const jobs = (await scene.clientOf(url)).jobs('mail')
  await expect.poll(async () => day((await jobs.get('tomorrow'))?.dueAt)).toBeCloseTo(today + 1)
})
