// Jobs from earlier releases open intact, and run. write-job-fixtures.ts wrote the fixtures.

import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { describe, expect, it } from 'vitest'
import { restoreSnapshot } from '../../../broker/cli/snapshot/snapshot-restore.ts'
import type { JobCounts } from '../../../client/index.ts'
import { expectCounts } from '../../support/broker/applications/jobs/helpers.ts'
import { connected } from '../../support/broker/core/snapshot/dump.ts'
import { useSnapshotFixture } from '../../support/broker/core/snapshot/fixture.ts'
import { afterDowntime } from './fixture-clock.ts'
import { type JobFixture, readJobState } from './job-state.ts'

const fixtures = fileURLToPath(new URL('../../fixtures/', import.meta.url))
const formats = readdirSync(fixtures).filter(name => existsSync(join(fixtures, name, 'jobs.json')))
const scene = useSnapshotFixture()

/** Retries the failed jobs, and works until only schedules are left. @returns the values that have run */
async function drain(url: string, topic: string, left: Partial<JobCounts>): Promise<string[]> {
  const jobs = (await scene.clientOf(url)).jobs<string>(topic)
  const seen = new Set<string>()
  await jobs.resume()
  await jobs.retry('all')
  const working = jobs.work(({ value }) => void seen.add(value))
  await expectCounts(jobs, left)
  await jobs.close()
  await working
  return [...seen].sort()
}

async function expectRuns(url: string, values: readonly string[]): Promise<void> {
  expect(await drain(url, 'work', { scheduled: 2 })).toEqual(values)
  expect(await drain(url, 'due', { scheduled: 1 })).toEqual(['interval', 'overdue', 'running'])
}

async function expectControls(url: string): Promise<void> {
  const client = await scene.clientOf(url)
  const queues = await client.admin().listJobQueues()
  expect(queues.find(({ topic }) => topic === 'controls')?.limit).toEqual({
    rate: 100,
    perMs: 3_600_000,
    concurrency: 5,
  })
  // This also cancels its one waiting run.
  expect(await client.jobs('controls').cancel('exclusive')).toBe(true)
  expect(await drain(url, 'controls', {})).toEqual(['deferred', 'successor'])
  expect(await drain(url, 'cleared', {})).toEqual([])
}

async function expectRewind(url: string): Promise<void> {
  const client = await scene.clientOf(url)
  await client.admin().resetOffsets('rewound.workers', { to: 'beginning' })
  expect(await drain(url, 'rewound', {})).toEqual(['completed', 'kept', 'successor'])
}

describe.each(formats)('jobs of %s', format => {
  const pathOf = (suffix: string): string => join(fixtures, format, `jobs.${suffix}`)
  const expected = JSON.parse(readFileSync(pathOf('json'), 'utf8')) as JobFixture
  const number = Number.parseInt(format.slice('format-'.length), 10)
  const [hasControls, hasSkippedRanges] = [number >= 14, number >= 20]

  it.each(['with', 'without'])('open %s the state store, and run', async store => {
    const data = join(scene.directory, 'data')
    mkdirSync(data)
    execFileSync('tar', ['-xzf', pathOf('tar.gz'), '-C', data])
    if (store === 'without') rmSync(join(data, 'state/store'), { recursive: true })
    const { url } = await scene.broker({ data, ...afterDowntime })
    expect(await readJobState(url)).toEqual(expected.killed)
    await expectRuns(url, ['failed', 'late', 'plain', 'retried', 'waiting'])
    if (hasControls) await expectControls(url)
    if (hasSkippedRanges) await expectRewind(url)
  })

  it('are restored from their snapshot, and run', async () => {
    const { url } = await scene.broker({ loglet: 'memory' })
    await connected(url, connection => restoreSnapshot(connection, pathOf('snapshot')))
    expect(await readJobState(url)).toEqual(expected.snapshot)
    await expectRuns(url, ['failed', 'plain', 'retried', 'waiting'])
    if (hasControls) await expectControls(url)
    if (hasSkippedRanges) await expectRewind(url)
  })
})
