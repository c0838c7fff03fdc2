// Writes the fixtures for stored-jobs.test.ts: jobs in each state, in a snapshot and in the data directory of a killed
// broker. The queue `due` has a running job, and schedules that are overdue when a test opens them.
//
// Usage: node dist/test/compatibility/upgrade/write-job-fixtures.js BUILT-RELEASE test/fixtures/format-N

import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import type { Client, Job } from '../../../client/index.ts'
import { connected } from '../../support/broker/core/snapshot/dump.ts'
import { startBrokerProcess } from '../../support/broker-process.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { until } from '../../support/until.ts'
import { forgetMachine, pastClock, tarOptions } from './fixture-clock.ts'
import { type JobFixture, readJobState } from './job-state.ts'
import { releaseIn } from './release.ts'

const [folder, target] = process.argv.slice(2)
if (folder === undefined || target === undefined)
  throw new Error('usage: write-job-fixtures.js BUILT-RELEASE FOLDER-OF-THE-FIXTURE')
const pathOf = (suffix: string): string => resolve(target, `jobs.${suffix}`)
if (existsSync(pathOf('json'))) throw new Error(`${pathOf('json')} exists, and must not change`)
const { cli, client } = await releaseIn(folder)

const hourMs = 3_600_000
const keepMs = 50 * 365 * 24 * hourMs

async function handle({ progress, value }: Job<string>): Promise<string> {
  await progress(50)
  if (value === 'completed') return 'result'
  // A real stack would have this machine's paths.
  throw Object.assign(new Error('no'), { stack: 'Error: no\n    at handle' })
}

async function fill(sdk: Client): Promise<void> {
  const jobs = sdk.jobs<string>('work')
  const working = jobs.work(handle, { attempts: 1, onError: () => {} })
  for (const id of ['completed', 'discarded', 'failed', 'retried']) {
    await jobs.add(id, { id, keepMs })
    await until(async () => (await jobs.get(id))?.finishedAt !== undefined)
  }
  await jobs.close()
  await working
  for (const topic of ['work', 'work.failed'])
    await sdk.admin().alterTopic(topic, { 'retention.ms': '-1' })
  await jobs.discard({ id: 'discarded' })
  for (const id of ['waiting', 'cancelled']) await jobs.add(id, { id, keepMs })
  await jobs.cancel('cancelled')
  await jobs.add('plain')
  await jobs.add('scheduled', { id: 'scheduled', delayMs: keepMs })
  await jobs.repeat('cron', 'cron', { cron: '0 0 9 1 1 * 2076', timeZone: 'Europe/Berlin' })
  await jobs.pause()
  const due = sdk.jobs<string>('due')
  await due.add('running', { id: 'running' })
  await due.add('overdue', { id: 'overdue', delayMs: hourMs })
  await due.repeat('interval', 'interval', { everyMs: 100 * 24 * hourMs })
}

function startJob(url: string): Promise<unknown> {
  return connected(url, async connection => {
    const [topic, group] = ['due', 'due.workers']
    await connection.call('openShareGroup', { group, topics: [topic], autoOffsetReset: 'earliest' })
    await connection.call('shareFetch', { group, memberId: 'm', recordLockDurationMs: hourMs })
    const jobs = [{ type: 'start', topic, id: 'running', partition: 0, offset: 0 }]
    return connection.call('commitJobs', { jobs })
  })
}

/** What feature level 25 added: a limit, a deferred job, the successor of a running job, and an exclusive repeat. */
async function fillControls(sdk: Client, url: string): Promise<void> {
  const jobs = sdk.jobs<string>('controls')
  await jobs.limit({ rate: 100, perMs: hourMs, concurrency: 5 })
  await jobs.add('deferred', { id: 'deferred' })
  await new Promise(deferred => void jobs.work(job => job.retryLater(hourMs).then(deferred)))
  await jobs.close()
  await jobs.add('replaced', { id: 'a' })
  const fetch = { group: 'controls.workers', memberId: 'm', recordLockDurationMs: hourMs }
  await connected(url, connection => connection.call('shareFetch', fetch))
  await jobs.add('successor', { id: 'a', ifExists: 'replace' })
  await jobs.repeat('exclusive', 'exclusive', { everyMs: 1000, overlap: false })
  await until(async () => (await jobs.counts()).waiting === 2)
}

/** What feature level 31 added: skipped ranges, a job that `maxDelayMs` has kept, and the start of a burst. */
async function fillRewound(sdk: Client): Promise<void> {
  const jobs = sdk.jobs<string>('rewound')
  await jobs.add('cleared')
  await jobs.clear()
  await jobs.add('cancelled', { id: 'cancelled' })
  await jobs.cancel('cancelled')
  await jobs.add('completed', { id: 'completed' })
  await new Promise(started => void jobs.work(() => started(undefined)))
  await jobs.close()
  await sdk.admin().alterTopic('rewound', { 'retention.ms': '-1' })
  for (const value of ['kept', 'successor'])
    await jobs.add(value, { id: 'a', ifExists: 'replace', maxDelayMs: 0 })
}

await withDirectory(async directory => {
  const data = join(directory, 'data')
  const start = async (...args: string[]) => {
    const broker = await startBrokerProcess({ data, cli, env: pastClock, args })
    process.once('exit', () => broker.child.kill('SIGKILL'))
    return { broker, sdk: await client.connect(broker.url) }
  }
  const first = await start('--loglet', 'file,segment.bytes=65536')
  const { url } = first.broker
  await fill(first.sdk)
  await startJob(url)
  await fillControls(first.sdk, url)
  await fillRewound(first.sdk)
  const snapshot = await readJobState(url)
  execFileSync(process.execPath, [cli, 'snapshot', 'create', pathOf('snapshot'), '--url', url])
  await first.sdk.close()
  await first.broker.kill('SIGTERM')

  // Stop persisting the state, so that the next start has to replay the commands that follow.
  const { broker, sdk } = await start('--state-commit-interval-ms', String(hourMs))
  const jobs = sdk.jobs<string>('work')
  await jobs.retry({ id: 'retried' })
  const cleared = sdk.jobs('cleared')
  for (const delayMs of [0, hourMs]) await cleared.add('cleared', { id: `${delayMs}`, delayMs })
  await cleared.clear()
  await jobs.add('late', { id: 'late', delayMs: 100 })
  await jobs.add('expired', { id: 'expired', delayMs: hourMs, keepMs: 0 })
  await jobs.cancel('expired')
  await until(async () => (await jobs.get('late'))?.state === 'waiting')
  await until(async () => (await jobs.get('expired')) === undefined)
  const fixture: JobFixture = { snapshot, killed: await readJobState(broker.url) }
  await sdk.close()
  await broker.kill('SIGKILL')
  await forgetMachine(data)
  execFileSync('tar', [...tarOptions, '-czf', pathOf('tar.gz'), '-C', data, '.'])
  await writeFile(pathOf('json'), `${JSON.stringify(fixture, undefined, 1)}\n`)
})
