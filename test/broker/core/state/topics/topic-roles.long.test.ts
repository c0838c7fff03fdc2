// Makes a topic of each role, in a seeded order, and checks its rules: where it is reported, what a snapshot and a
// restore do with it, and that its data leaves the disk once the erasure deadline has passed.
//
// Areas: broker/applications, broker/cli/snapshot, broker/core/maintenance, broker/core/snapshot

import { readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterEach, expect, it, onTestFinished, vi } from 'vitest'
import { createSnapshot } from '../../../../../broker/cli/snapshot/snapshot-create.ts'
import { restoreSnapshot } from '../../../../../broker/cli/snapshot/snapshot-restore.ts'
import { erasureGraceMs } from '../../../../../broker/core/config/erasure-times.ts'
import { checkArchive } from '../../../../../broker/core/snapshot/check-archive.ts'
import {
  roleOf,
  roleRules,
  type TopicRole,
} from '../../../../../broker/core/state/topics/topic-roles.ts'
import type { TopicState } from '../../../../../broker/core/state/topics/topics.ts'
import { type RunningBroker, startBroker } from '../../../../../broker/index.ts'
import { connect } from '../../../../../client/index.ts'
import { sourceTopicName } from '../../../../../wire/topic-name.ts'
import { connected } from '../../../../support/broker/core/snapshot/dump.ts'
import { FuzzRandom } from '../../../../support/fuzz/random.ts'
import { testSeed } from '../../../../support/seed.ts'
import { temporaryDirectory } from '../../../../support/test-directory.ts'
import { until } from '../../../../support/until.ts'
import { lagOf } from '../../../applications/dead-letters/helpers.ts'
import { fillHidden, type Subject, scenarios } from './role-scenarios.ts'

const hourMs = 3_600_000
const logEraseIntervalMs = 48 * hourMs
const often = { logCleanerBackoffMs: 20, retentionCheckIntervalMs: 20, groupSweepIntervalMs: 20 }
const roles = Object.keys(roleRules) as TopicRole[]
const secretOf = (role: string): string => `personal-data-of-${role}.`

afterEach(() => vi.restoreAllMocks())

/** Moves both clocks, so the broker sees no jump. */
function controlClocks(): (ms: number) => void {
  let aheadMs = 0
  const [wall, monotonic] = [Date.now, performance.now.bind(performance)]
  vi.spyOn(Date, 'now').mockImplementation(() => wall() + aheadMs)
  vi.spyOn(performance, 'now').mockImplementation(() => monotonic() + aheadMs)
  return ms => {
    aheadMs += ms
  }
}

function find({ broker }: RunningBroker, name: string): TopicState | undefined {
  return (
    broker.topicByName(name) ??
    broker.internalTopic(name) ??
    broker.managedTopics.at(name, Infinity) ??
    [...broker.hiddenTopics()].find(topic => topic.name === name)
  )
}

/** The roles whose secrets are in a file of the log. */
async function storedRoles(data: string): Promise<readonly TopicRole[]> {
  // Files and directories may be deleted at any time.
  const directory = join(data, 'loglets')
  const files = await readdir(directory, { recursive: true }).catch(() => undefined)
  if (files === undefined) return storedRoles(data)
  const contents = await Promise.all(
    files.map(file => readFile(join(directory, file)).catch(() => '')),
  )
  return roles.filter(role => contents.some(content => content.includes(secretOf(role))))
}

/** Whether the topic still has its secret, or exists although its owner should have deleted it. */
async function isLive(running: RunningBroker, role: TopicRole, name: string): Promise<boolean> {
  const topic = find(running, name)
  if (topic === undefined || roleRules[role].erasedBy === 'owner') return topic !== undefined
  for (const { topicId, partition, start, bytes } of topic.partitions) {
    if (bytes === 0) continue
    const { items } = await running.broker.read(topicId, partition, start, 1 << 20)
    const batches = items.flatMap(item => (item.kind === 'batch' ? Buffer.from(item.batch) : []))
    if (batches.some(batch => batch.includes(secretOf(role)))) return true
  }
  return false
}

async function restoredNames(path: string, names: readonly string[], topics?: readonly string[]) {
  const target = await startBroker({ data: temporaryDirectory(), port: 0 })
  try {
    await connected(target.url, connection => restoreSnapshot(connection, path, { topics }))
    return names.filter(name => find(target, name) !== undefined)
  } finally {
    await target.close()
  }
}

it.each([0, 1, 2, 3, 4, 5].map(n => testSeed + n))(
  'each role follows its rules for reporting, restore and erasure (seed %i)',
  async seed => {
    const advance = controlClocks()
    const random = new FuzzRandom(seed)
    const [data, directory] = [temporaryDirectory(), temporaryDirectory()]
    const settings = { data, port: 0, logEraseIntervalMs, ...often }
    let running = await startBroker({ ...settings, canaryIntervalMs: 200 })
    onTestFinished(() => running.close())
    const subjects = new Map<TopicRole, Subject>()
    const namesWhere = (matches: (role: TopicRole) => boolean): readonly string[] =>
      [...subjects].filter(([role]) => matches(role)).map(([, { name }]) => name)
    const reportedIn = (where: string) => namesWhere(role => roleRules[role].reportedIn === where)
    const restoredIf = (...rules: readonly string[]) =>
      namesWhere(role => rules.includes(roleRules[role].restored))

    const path = join(directory, 'all.snapshot')
    await connected(running.url, async connection => {
      await using client = await connect(running.url)
      const order = roles.map(role => [random.u32(), role] as const).sort(([a], [b]) => a - b)
      for (const [, role] of order) {
        const scene = { running, client, connection, directory, random, secret: secretOf(role) }
        const subject = await scenarios[role](scene)
        expect(roleOf(find(running, subject.name) as TopicState)).toBe(role)
        subjects.set(role, subject)
      }
      await fillHidden({ connection, secret: 'other' }, 'importTopic', 'followed')
      await createSnapshot(connection, path)

      const listed = [
        ...(await client.admin().listTopics()).map(({ topic }) => topic),
        ...(await Array.fromAsync(client.admin().listStreams())).map(({ stream }) => `/${stream}`),
      ]
      expect(namesWhere(() => true).filter(name => listed.includes(name))).toEqual(
        reportedIn('listing'),
      )
      for (const [role, { group }] of subjects)
        expect(((await lagOf(client, group ?? '')) ?? 0) > 0).toBe(
          roleRules[role].reportedIn === 'lag',
        )
    })
    const names = namesWhere(() => true)
    expect(await storedRoles(data)).toEqual(roles)

    const archived = (await checkArchive(path)).topics.map(({ topic }) => topic)
    expect(names.filter(name => archived.includes(name))).toEqual(
      restoredIf('always', 'withSource', 'ifNamed'),
    )
    expect(await restoredNames(path, names)).toEqual(restoredIf('always', 'withSource'))
    const dependents = restoredIf('withSource', 'ifNamed')
    expect(await restoredNames(path, names, dependents.map(sourceTopicName))).toEqual(dependents)

    /** One import keeps following meanwhile. */
    const pass = async (hours: number): Promise<void> => {
      for (let left = hours; left > 0; left -= 6) {
        advance(Math.min(left, 6) * hourMs)
        await connected(running.url, each => each.call('restoreState', { restore: 'followed' }))
      }
    }
    await pass(1)
    if (random.oneIn(2)) {
      await running.close()
      running = await startBroker(settings)
    }
    await connected(running.url, async connection => {
      await using client = await connect(running.url)
      const { findings } = await client.admin().health()
      const named = findings
        .filter(({ code }) => code === 'RESTORE_ABANDONED')
        .map(({ text }) => / of (\S+),/.exec(text)?.[1])
      expect(named).toEqual(reportedIn('health'))
      for (const [role, { erase }] of subjects)
        if (role !== 'undoing') await erase?.(client, connection)
    })

    // The first step makes the records unreadable.
    await pass(erasureGraceMs(logEraseIntervalMs) / hourMs + 1)
    const hiddenNames = (): readonly string[] =>
      [...running.broker.hiddenTopics()].map(({ name }) => name)
    await expect
      .poll(hiddenNames, { timeout: 50_000 })
      .toEqual([...namesWhere(role => role === 'undoing'), 'followed'])
    await connected(running.url, async connection => {
      await using client = await connect(running.url)
      await subjects.get('undoing')?.erase?.(client, connection)
    })
    for (const [role, { name }] of subjects)
      await until(async () => !(await isLive(running, role, name)))

    // The second step removes their bytes.
    await pass(logEraseIntervalMs / hourMs + 1)
    await expect.poll(() => storedRoles(data), { timeout: 50_000, interval: 100 }).toEqual([])
    expect(hiddenNames()).toEqual(['followed'])
  },
)
