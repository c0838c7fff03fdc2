// Consumer groups, queues and jobs report each failure alike: in a warning that names the record, in a metric that an
// alert and a panel select, and in the description that the CLI and the console show.

import { readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import type { Client, FailureKind } from '../../client/index.ts'
import { alerts } from '../../grafana/source/rules.ts'
import { pausedConfigKey } from '../../wire/jobs.ts'
import { TcpProxy } from '../support/tcp-proxy.ts'
import { until } from '../support/until.ts'
import { useMemoryBroker } from './memory-broker.ts'
import { never, startWorkerProcess } from './queue/worker-process.ts'
import { collectWarnings } from './warnings.ts'

const { broker, client } = useMemoryBroker()

interface Start {
  readonly handler: (value: string) => unknown
  /** The time after which a handler counts as hung, and a silent process loses its records. */
  readonly timeoutMs?: number
  readonly hangMs?: number
  readonly keepsLetters?: boolean
}

interface Running {
  readonly ended: Promise<unknown>
  readonly close: () => Promise<unknown>
  readonly pause: () => unknown
}

interface Subject {
  readonly group: string
  readonly type: 'consumer' | 'share'
  readonly start: (client: Client, options: Start) => Running
}

const pauseTopic = async (): Promise<unknown> =>
  (await client()).admin().alterTopic('t', { [pausedConfigKey]: 'true' })
const settled = (running: Promise<unknown>): Promise<unknown> =>
  running.catch((error: unknown) => error)

const subjects: Readonly<Record<'group' | 'queue' | 'jobs', Subject>> = {
  group: {
    group: 'g',
    type: 'consumer',
    start(client, { handler, timeoutMs, hangMs, keepsLetters = true }) {
      const consumer = client.consumer({
        groupId: 'g',
        topics: 't',
        as: 'json',
        autoOffsetReset: 'earliest',
        onTrimmed: 'skip',
        sessionTimeoutMs: timeoutMs,
        stalledAfterMs: hangMs,
      })
      const options = {
        retry: { maxRetries: 1, backoffMs: 1 },
        ...(keepsLetters && { deadLetter: 'dlq' }),
      }
      return {
        ended: settled(consumer.run(({ value }) => handler(value as string), options)),
        close: () => consumer.close({ timeoutMs: 500 }),
        pause: () => consumer.pause('t'),
      }
    },
  },
  queue: {
    group: 'g',
    type: 'share',
    start(client, { handler, timeoutMs, hangMs, keepsLetters = true }) {
      const queue = client.queue({
        group: 'g',
        topics: 't',
        as: 'json',
        autoOffsetReset: 'earliest',
        recordLockDurationMs: timeoutMs,
        maxProcessingMs: hangMs,
        deadLetter: keepsLetters && 'dlq',
      })
      const retry = { attempts: 2, backoffMs: 1 }
      return {
        ended: settled(queue.run(({ value }) => handler(value as string), { retry })),
        close: () => queue.close({ timeoutMs: 500 }),
        pause: pauseTopic,
      }
    },
  },
  jobs: {
    group: 't.workers',
    type: 'share',
    start(client, { handler, timeoutMs, hangMs }) {
      const jobs = client.jobs<string>('t')
      const stop = new AbortController()
      const ended = settled(
        jobs.work(({ value }) => handler(value), {
          attempts: 2,
          backoffMs: 1,
          signal: stop.signal,
          ...(timeoutMs !== undefined && { recordLockDurationMs: timeoutMs }),
          ...(hangMs !== undefined && { maxProcessingMs: hangMs }),
        }),
      )
      return { ended, close: () => (stop.abort(), ended), pause: () => jobs.pause() }
    },
  },
}

type Name = keyof typeof subjects

interface Failure {
  /** Starts from a group that has finished the record at offset 0. */
  readonly provoke: (subject: Subject) => Promise<unknown>
  readonly kind: FailureKind | Readonly<Record<Name, FailureKind>>
  readonly warning: RegExp
}

async function send(value: string): Promise<void> {
  await (await client()).producer().send('t', { value: JSON.stringify(value) })
}

async function runOn(subject: Subject, options: Start): Promise<Running> {
  await send('bad')
  return subject.start(await client(), options)
}

function fail(): never {
  throw new Error('the database is down')
}

const failures: Readonly<Record<string, Failure>> = {
  'a handler that throws': {
    provoke: subject => runOn(subject, { handler: fail }),
    kind: 'retried',
    warning: /t\[0\] 1 failed on attempt 1 of 2 and will be retried: .*the database is down/,
  },
  'a handler that hangs': {
    async provoke(subject) {
      const { promise, resolve } = deferred()
      onEnd.push(resolve)
      await runOn(subject, { handler: () => promise, hangMs: 50 })
    },
    kind: 'hung',
    warning: /t\[0\] 1 .* 50 ms \((stalledAfterMs|maxProcessingMs)\)/,
  },
  'a pause': {
    async provoke(subject) {
      await subject.start(await client(), { handler: fail, hangMs: 50 }).pause()
      await send('waits')
    },
    kind: 'paused',
    warning: /t\[0\] 1 .*because its (partition|topic) is paused/,
  },
  'a process that stops responding': {
    async provoke(subject) {
      const proxy = await TcpProxy.start(broker().port)
      const { promise, resolve } = deferred()
      onEnd.push(resolve, () => proxy.close())
      let calls = 0
      await send('slow')
      subject.start(await client(proxy.url), { handler: () => (calls++, promise), timeoutMs: 100 })
      await until(() => calls === 1)
      proxy.cut()
      subject.start(await client(), { handler: () => void calls++ })
      await until(() => calls === 2)
      proxy.restore()
    },
    kind: 'reassigned',
    warning: /t\[0\] 1 .*may run twice/,
  },
  'a poison record': {
    provoke: subject => runOn(subject, { handler: fail }),
    kind: 'dead-lettered',
    warning:
      /t\[0\] 1 failed on attempt 2 of 2 and was moved to (dlq|t\.failed): .*the database is down/,
  },
  'a poison record without a dead-letter topic': {
    provoke: subject => runOn(subject, { handler: fail, keepsLetters: false }),
    kind: { group: 'stopped', queue: 'dropped', jobs: 'dead-lettered' },
    warning:
      /t\[0\] 1 failed on attempt 2 of 2 and (has stopped .* --partition 0 --to 2`|was dropped|was moved)/,
  },
  'a record that cannot be decoded': {
    async provoke(subject) {
      await (await client()).producer().send('t', { value: '{' })
      subject.start(await client(), { handler: fail })
    },
    kind: 'dead-lettered',
    warning: /t\[0\] 1 failed on attempt 1 of \d and was moved/,
  },
  'a record that crashes its process': {
    async provoke(subject) {
      await send('poison')
      for (let crashes = 0; crashes < 2; crashes++) {
        const worker = await startWorkerProcess(broker().port)
        let isRunning = false
        subject.start(worker.client, {
          handler: () => ((isRunning = true), never()),
          timeoutMs: 100,
        })
        await until(() => isRunning)
        worker.crash()
        await until(() => (broker().broker.group('g')?.members.size ?? 0) === 0)
      }
      subject.start(await client(), { handler: () => {} })
    },
    kind: 'crashed',
    warning:
      /2 members in a row have exited without committing t\[0\] 1\.|t\[0\] 1 has lost its worker 2 times/,
  },
  'expired records': {
    async provoke(subject) {
      await send('unread')
      const admin = (await client()).admin()
      // Otherwise a topic keeps its unfinished jobs.
      await admin.alterTopic('t', {}, { unset: ['logloom.jobs'] })
      await admin.deleteRecords('t', 0, 2)
      const { findings } = await admin.health()
      expect(findings.find(({ code }) => code === 'GROUP_RECORDS_EXPIRED')?.text).toMatch(
        new RegExp(`(group|queue) ${subject.group}\\b.* 1 unread record, from t\\[0\\] 1 on$`),
      )
      subject.start(await client(), { handler: fail })
    },
    kind: 'expired',
    warning: /removed 1 of the records in t\[0\] \[1, 2\)/,
  },
  'a deleted topic': {
    async provoke(subject) {
      await startReading(subject)
      await (await client()).admin().deleteTopic('t')
    },
    kind: 'topic-deleted',
    warning: /topic t was deleted/,
  },
  'a recreated topic': {
    async provoke(subject) {
      const seen = await startReading(subject)
      const admin = (await client()).admin()
      await admin.deleteTopic('t')
      await admin.createTopic('t')
      await send('new')
      await until(() => seen.includes('new'))
    },
    kind: 'topic-deleted',
    warning: /topic t was deleted/,
  },
}

const onEnd: (() => unknown)[] = []

function deferred() {
  let resolve = (): void => {}
  const promise = new Promise<void>(done => {
    resolve = done
  })
  return { promise, resolve }
}

async function startReading(subject: Subject): Promise<readonly string[]> {
  const seen: string[] = []
  await runOn(subject, { handler: value => void seen.push(value) })
  await until(() => seen.length === 1)
  return seen
}

async function scrape(): Promise<string> {
  return (await fetch(`http://127.0.0.1:${broker().port}/metrics`)).text()
}

/** The queue alerts that predate the common metric select the counters of the replicated state. */
const queueCounters: Partial<Record<FailureKind, string>> = {
  'dead-lettered': 'logloom_share_group_dead_lettered_total',
  dropped: 'logloom_share_group_archived_total',
  expired: 'logloom_share_group_expired_total',
}

function alertsOn(kind: FailureKind, type: Subject['type'], metrics: string): readonly string[] {
  const counter = type === 'share' ? queueCounters[kind] : undefined
  const hasCounted = counter !== undefined && new RegExp(`^${counter}.* [1-9]`, 'm').test(metrics)
  const selects = ([, kinds = '', only = type]: RegExpMatchArray): boolean =>
    kinds.split('|').includes(kind) && only === type
  return alerts
    .filter(
      ({ value }) =>
        (hasCounted && value.includes(counter)) ||
        [
          ...value.matchAll(/logloom_group_failures_total\{kind=~?"(.*?)"(?:, type="(\w+)")?\}/g),
        ].some(selects),
    )
    .map(({ name }) => name)
}

it('has a panel for all kinds and groups', () => {
  const dashboard = readFileSync(
    new URL('../../grafana/dashboards/consumer-groups.json', import.meta.url),
    'utf8',
  )
  expect(dashboard).toMatch(
    /sum by \(group, kind\) .*logloom_group_failures_total\{(?![^}]*(kind|type)=)/,
  )
})

describe.each(Object.keys(subjects) as Name[])('%s', name => {
  const subject = subjects[name]
  const { group, type } = subject

  it.each(Object.entries(failures))('reports %s', async (_, failure) => {
    const warnings = collectWarnings()
    const admin = (await client()).admin()
    await admin.createTopic('t', { config: name === 'jobs' ? { 'logloom.jobs': 'true' } : {} })
    await send('good')
    let isHandled = false
    const first = subject.start(await client(), { handler: () => void (isHandled = true) })
    await until(() => isHandled)
    await first.close()
    expect([warnings, await admin.describeFailures(group)]).toEqual([[], { failures: [] }])

    try {
      await failure.provoke(subject)
      const kind = typeof failure.kind === 'string' ? failure.kind : failure.kind[name]
      const described = async () =>
        (await admin.describeFailures(group)).failures.find(each => each.kind === kind)
      await until(
        async () =>
          (await described()) !== undefined && warnings.some(each => failure.warning.test(each)),
      )
      expect(await described()).toMatchObject({
        topic: 't',
        partition: 0,
        ...(kind !== 'topic-deleted' && { offset: 1 }),
      })
      const metrics = await scrape()
      const labels = `group="${group}",type="${type}",kind="${kind}"`
      expect(metrics).toMatch(new RegExp(`^logloom_group_failures_total\\{${labels}\\} [1-9]`, 'm'))
      expect(alertsOn(kind, type, metrics)).toHaveLength(1)
    } finally {
      for (const end of onEnd.splice(0)) await end()
    }
  })
})
