// `logloom job`, as a script and a terminal use it.
//
// Areas: broker/applications/jobs

import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { describe, expect, it } from 'vitest'
import type { Jobs } from '../../../../client/index.ts'
import { shellCommand } from '../../../../wire/text/shell-quote.ts'
import { useMemoryBroker } from '../../../client/memory-broker.ts'
import {
  type CommandResult,
  cliPath,
  linesOf,
  run,
} from '../../../support/broker/cli/cli-process.ts'
import { until } from '../../../support/until.ts'

const { broker, client } = useMemoryBroker()

const env = (): Record<string, string> => ({ LOGLOOM_URL: broker().url })
const job = (words: string): Promise<CommandResult> =>
  run(['job', ...words.split(' ')], { env: env() })
const stdout = async (words: string): Promise<string> => (await job(words)).stdout
const json = async (words: string): Promise<readonly unknown[]> =>
  linesOf(await stdout(`${words} --format json`)).map(line => JSON.parse(line) as unknown)
const failure = (code: number, text: string): object => ({
  code,
  stdout: '',
  stderr: expect.stringContaining(text),
})

/** Fails a job for each id, in order. The value of a job is `{ n }`, with its index. */
async function failJobs(ids: readonly (string | undefined)[], message = 'boom'): Promise<Jobs> {
  const jobs = (await client()).jobs('mail')
  const handler: Parameters<Jobs['work']>[0] = async ({ progress }) => {
    await progress(50)
    throw new Error(message)
  }
  void jobs.work(handler, { attempts: 1, onError: () => {} })
  for (const [n, id] of ids.entries()) {
    await jobs.add({ n }, id === undefined ? {} : { id })
    await until(async () => (await jobs.counts()).failed > n)
  }
  await jobs.close()
  return jobs
}

describe('logloom job', () => {
  it('lists and describes failed jobs without escape sequences', async () => {
    await failJobs(['a\u001b[2J', undefined], 'red\u001b[31m\u009b\nSTATE  completed')
    expect(await stdout('queues')).toMatch(/PAUSED\nmail +0 +0 +0 +2 +no\n$/)
    const commands = ['list mail --state failed', 'describe mail a\u001b[2J']
    const [list, described] = await Promise.all(commands.map(stdout))
    expect(list).toMatch(/ERROR\n +0 +a\?\[2J +\S+Z +1 +\{"n":0\} +.*red\?\[31m\? STATE.*\n +1 +- /)
    expect(described).toMatch(/^VALUE +\{"n":0\}\nPROGRESS +50\n\nERROR\n/m)
    expect(described).toMatch(/^STACK\n[^]* at .*job\.long\.test/m)
    expect(described?.match(/^STATE.*/gm)).toEqual(['STATE     failed'])
    const quoted = await stdout('list mail --state failed --format json')
    for (const text of [list, described, quoted])
      expect(text?.replaceAll('\n', '')).not.toMatch(/\p{Cc}/u)
    expect(await json('describe mail --offset 1 --json-values')).toMatchObject([
      { state: 'failed', offset: 1, value: { n: 1 }, error: { stack: expect.any(String) } },
    ])
  })

  it('retries and discards by id, by offset or all, and each job only once', async () => {
    const jobs = await failJobs(['a', undefined, 'c', undefined, undefined])
    expect(await stdout('retry mail a')).toBe('retried 1 job of mail\n')
    expect(await job('retry mail a')).toMatchObject(failure(4, 'has the state waiting'))
    expect(await json('discard mail --offset 1')).toEqual([{ topic: 'mail', discarded: 1 }])
    for (const words of ['retry', 'describe'].map(verb => `${verb} mail --offset 1`))
      expect(await job(words)).toMatchObject(failure(3, 'no failed job at offset 1'))
    expect(await stdout('discard mail c')).toBe('discarded 1 job of mail\n')
    expect(await job('discard mail --all')).toMatchObject(failure(2, '--yes'))
    expect(await stdout('retry mail --all')).toBe('retried 2 jobs of mail\n')
    expect(await stdout('discard mail --all --yes')).toBe('discarded 0 jobs of mail\n')
    expect(await jobs.counts()).toMatchObject({ waiting: 3, failed: 0 })
  })

  it('asks on a terminal before it discards all failed jobs', async () => {
    const jobs = await failJobs([undefined])
    const command = shellCommand([process.execPath, cliPath, 'job', 'discard', 'mail', '--all'])
    for (const [answer, failed] of Object.entries({ n: 1, y: 0 })) {
      const script = promisify(execFile)('script', ['--quiet', '--command', command, '/dev/null'], {
        env: { ...process.env, ...env() },
      })
      script.child.stdin?.write(`${answer}\n`)
      expect((await script).stdout).toContain('Discard all failed jobs of mail (currently 1)?')
      expect(await jobs.counts()).toMatchObject({ failed })
    }
  })

  it('cancels a repeating job whose run a worker has', async () => {
    const jobs = (await client()).jobs('mail')
    await jobs.repeat('r', 1, { everyMs: 10, overlap: false })
    const output = await new Promise(resolve => {
      void jobs.work(() => stdout('cancel mail r').then(resolve))
    })
    expect(output).toBe('cancelled r; a worker still has its last run\n')
  })

  it('runs a delayed or repeating job now', async () => {
    const jobs = (await client()).jobs('mail')
    await jobs.add(1, { id: 'later', at: Date.UTC(2999, 0) })
    await jobs.repeat('r', 2, { everyMs: 5_400_000, overlap: false })
    expect(await stdout('run mail later')).toBe('later is due now\n')
    expect(await json('run mail r')).toEqual([{ topic: 'mail', id: 'r', due: true }])
    await until(async () => (await jobs.counts()).waiting === 2)
    expect(await job('run mail later')).toMatchObject(failure(4, 'has the state waiting'))
    expect(await job('run mail r')).toMatchObject(failure(4, 'last run must have finished'))
    expect(await job('run mail b')).toMatchObject(failure(3, 'no job with the id "b"'))
  })

  it('shows scheduled, running and completed jobs, and cancels those that have not started', async () => {
    const jobs = (await client()).jobs('mail')
    await jobs.add(1, { id: 'later', at: Date.UTC(2999, 0) })
    await jobs.repeat('digest', 2, { everyMs: 5_400_000 })
    await jobs.add(3, { id: 'now' })
    let finish = (_result: unknown): void => {}
    void jobs.work(() => new Promise(resolve => (finish = resolve)))
    await until(async () => (await jobs.get('now'))?.state === 'running')
    expect(await stdout('list mail --state scheduled')).toMatch(
      /\ndigest .* every 90 min +2\nlater +2999-01-01T00:00:00.000Z +- +1\n$/,
    )
    expect(await json('list mail --state running')).toMatchObject([{ id: 'now', attempts: 1 }])
    expect(await job('cancel mail now')).toMatchObject(failure(4, 'has the state running'))
    finish({ sent: true })
    await jobs.result('now')
    expect(await stdout('describe mail now')).toMatch(/completed\n.*\nRESULT +\{"sent":true\}\n$/)
    expect(await stdout('cancel mail digest')).toBe('cancelled digest\n')
    expect(await jobs.counts()).toMatchObject({ scheduled: 1 })
  })

  it('shows a limit, and clears a queue or removes finished ids once that is confirmed', async () => {
    const jobs = (await client()).jobs('mail')
    await jobs.limit({ rate: 10, concurrency: 2 })
    for (const id of 'abc') await jobs.add(1, { id })
    for (const id of 'ab') await jobs.cancel(id)
    expect(await stdout('queues')).toMatch(/LIMIT\nmail .* 10 per 1 s, 2 at a time\n$/)
    expect(await job('clear mail')).toMatchObject(failure(2, '--yes'))
    expect(await job('remove-finished mail --all')).toMatchObject(failure(2, '--yes'))
    expect(await job('remove-finished mail --yes')).toMatchObject(failure(2, 'exactly one'))
    expect(await job('remove-finished mail c')).toMatchObject(failure(4, 'has the state waiting'))
    expect(await stdout('clear mail --yes')).toBe('removed 1 job of mail\n')
    expect(await stdout('remove-finished mail a')).toBe('removed 1 finished id of mail\n')
    expect(await json('remove-finished mail --older-than 1h --yes')).toEqual([
      { topic: 'mail', removed: 0 },
    ])
    expect(await json('remove-finished mail --all --yes')).toEqual([{ topic: 'mail', removed: 1 }])
  })

  it('lists across partitions and pages, up to --limit', async () => {
    const connected = await client()
    const config = { 'logloom.jobs': 'true' }
    await connected.admin().createTopic({ topic: 'mail', partitions: 3, config })
    const jobs = connected.jobs('mail')
    await Promise.all(Array.from({ length: 1300 }, (_, n) => jobs.add(n)))
    const listed = await job('list mail --state waiting')
    expect(linesOf(listed.stdout)).toHaveLength(101)
    expect(listed.stderr).toContain('100 of 1300 jobs')
    const all = (await json('list mail --state waiting --limit 9999')) as { value: string }[]
    expect(new Set(all.map(({ value }) => value)).size).toBe(1300)
    expect(await json('list mail --state waiting --limit 501')).toHaveLength(501)
    expect(await stdout('pause mail')).toBe('paused mail\n')
    expect(await json('queues')).toMatchObject([{ queues: [{ waiting: 1300, paused: true }] }])
    expect(await json('resume mail')).toEqual([{ topic: 'mail', paused: false }])
    expect(await jobs.counts()).toMatchObject({ paused: false })
  })

  it('rejects mistyped topics, unknown ids and ambiguous selections, and creates nothing', async () => {
    await failJobs(['a'])
    const admin = (await client()).admin()
    await admin.createTopic('plain')
    const expected = {
      'pause mial': failure(1, 'UNKNOWN_TOPIC'),
      'list mial --state failed': failure(1, 'UNKNOWN_TOPIC'),
      'retry mial --all': failure(1, 'UNKNOWN_TOPIC'),
      'pause plain': failure(1, 'plain is not a job queue'),
      'retry mail.failed --all': failure(1, 'the failed jobs of mail'),
      'describe mail b': failure(3, 'no job with the id "b"'),
      'discard mail b': failure(3, 'no job with the id "b"'),
      'cancel mail b': failure(3, 'no job with the id "b"'),
      'retry mail': failure(2, 'exactly one'),
      'discard mail a --all --yes': failure(2, 'exactly one'),
      'describe mail a --offset 0': failure(2, 'either'),
    }
    for (const [words, result] of Object.entries(expected))
      expect(await job(words), words).toMatchObject(result)
    const topics = (await admin.listTopics()).map(({ topic }) => topic)
    expect(topics.sort()).toEqual(['mail', 'mail.failed', 'plain'])
    const complete = async (...words: readonly string[]): Promise<string> =>
      (await run(['__complete', 'fish', 'job', ...words, ''], { env: env() })).stdout
    await expect.poll(() => complete('retry'), { timeout: 50_000 }).toBe('values\nmail\n')
    expect(await complete('retry', 'mail', '--offset')).toBe('values\n')
  })
})
