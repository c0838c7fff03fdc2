// Runs a consumer group of member processes on three node processes. Members and nodes are killed, and static members
// restart within their grace period. A transaction turns each input into one output, which must exist exactly once.
// Usage: node groups-chaos.js [SECONDS=300]
//
//   producer ──► in (32 partitions) ──► 8 member processes ── transaction ──► out (8 partitions) ──► checker

import { type ChildProcess, spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { type Client, connect } from '../../../client/index.ts'
import { type ClusterOfProcesses, withCluster } from '../../support/cluster.ts'

const group = 'workers'
const membersCount = 8
const partitions = 32
const sessionTimeoutMs = 3000

export interface GroupsReport {
  readonly produced: number
  readonly inOutput: number
  readonly lost: number
  readonly duplicate: number
  /** Records in `out` that precede an earlier record with the same key. */
  readonly reordered: number
  readonly memberKills: number
  readonly nodeKills: number
  /** Restarts of static members within the grace period, and how many of them changed the generation. */
  readonly staticRestarts: number
  readonly staticRebalances: number
  /** Time from killing a member until all its partitions were reassigned, ms. Includes the session timeout. */
  readonly takeoverMs: { readonly p50: number; readonly max: number }
  /** Partitions that were revoked and then assigned to the same member again. */
  readonly pausedInVain: number
}

/** A member process and the events that it printed. */
interface MemberProcess {
  readonly child: ChildProcess
  readonly instance: string
}

export function groupsChaos(seconds: number): Promise<GroupsReport> {
  return withCluster((cluster, client) => run(cluster, client, seconds))
}

async function run(
  cluster: ClusterOfProcesses,
  client: Client,
  seconds: number,
): Promise<GroupsReport> {
  const admin = client.admin()
  await admin.createTopic({ topic: 'in', partitions })
  await admin.createTopic({ topic: 'out', partitions: 8 })
  const events: { member: string; type: string; topicPartitions: string[] }[] = []
  // Half of the members are static.
  const names = Array.from({ length: membersCount }, (_, i) => (i % 2 === 0 ? `i${i}` : ''))
  const startMember = (instance: string): MemberProcess => {
    const path = fileURLToPath(import.meta.url)
    const child = spawn(process.execPath, [path, 'member', cluster.urls.join(), instance], {
      stdio: ['ignore', 'pipe', 'inherit'],
    })
    const id = randomUUID()
    child.stdout?.setEncoding('utf8').on('data', (text: string) => {
      for (const line of text.split('\n').filter(each => each.startsWith('{')))
        events.push({
          member: id,
          ...(JSON.parse(line) as { type: string; topicPartitions: string[] }),
        })
    })
    return { child, instance }
  }
  const members = names.map(startMember)
  let produced = 0
  const stop = new AbortController()
  const producing = (async () => {
    const producer = client.producer()
    while (!stop.signal.aborted) {
      for (let i = 0; i < 10; i++, produced++)
        producer.enqueue('in', { key: `k${produced % 500}`, value: String(produced) })
      await producer.flush()
      await sleep(25)
    }
    await producer.close()
  })()
  const settled = async (): Promise<void> => {
    for (;;) {
      const found = await admin.describeGroup(group).catch(() => undefined)
      const held = found?.partitions.filter(p => p.memberId !== null && !p.revoking).length
      if (found?.members.length === membersCount && held === partitions) return
      await sleep(50)
    }
  }
  await settled()
  const takeovers: number[] = []
  let memberKills = 0
  let nodeKills = 0
  let staticRestarts = 0
  let staticRebalances = 0
  const deadline = performance.now() + seconds * 1000
  for (let round = 0; performance.now() < deadline; round++) {
    if (round % 3 === 0) {
      const node = (round / 3) % 3
      await cluster.kill(node)
      nodeKills++
      await sleep(1500)
      await cluster.startNode(node)
    } else if (round % 3 === 1) {
      // Kill a dynamic member and replace it with a new process.
      const at = ((round - 1) / 3) % (membersCount / 2)
      const index = 2 * at + 1
      const before = await memberIds(client)
      members[index]?.child.kill('SIGKILL')
      const killedAt = performance.now()
      memberKills++
      let gone: string[] = []
      for (;;) {
        const found = await admin.describeGroup(group)
        const ids = new Set(found.members.map(({ memberId }) => memberId))
        gone = before.filter(id => !ids.has(id))
        const isServed = found.partitions.every(p => p.memberId !== null && !p.revoking)
        if (gone.length > 0 && isServed) break
        await sleep(20)
      }
      takeovers.push(performance.now() - killedAt)
      members[index] = startMember('')
    } else {
      const at = ((round - 2) / 3) % (membersCount / 2)
      const index = 2 * at
      const { instance } = members[index] as MemberProcess
      await settled()
      const { generation } = await admin.describeGroup(group)
      members[index]?.child.kill('SIGKILL')
      members[index] = startMember(instance)
      staticRestarts++
      await sleep(sessionTimeoutMs / 2)
      await settled()
      if ((await admin.describeGroup(group)).generation !== generation) staticRebalances++
    }
    await settled()
    await sleep(500)
  }
  stop.abort()
  await producing
  while (!(await isDrained(client))) await sleep(100)
  for (const { child } of members) child.kill('SIGKILL')
  return {
    ...(await checkOutput(client, produced)),
    memberKills,
    nodeKills,
    staticRestarts,
    staticRebalances,
    takeoverMs: { p50: quantile(takeovers, 0.5), max: quantile(takeovers, 1) },
    pausedInVain: pausedInVain(events),
  }
}

async function memberIds(client: Client): Promise<string[]> {
  const { members } = await client.admin().describeGroup(group)
  return members.map(({ memberId }) => memberId)
}

async function isDrained(client: Client): Promise<boolean> {
  const { partitions: states } = await client.admin().describeGroup(group)
  return states.length === partitions && states.every(p => p.endOffset === (p.offset ?? 0))
}

async function checkOutput(client: Client, produced: number) {
  const seen = new Map<string, number>()
  const last = new Map<string, number>()
  let reordered = 0
  for await (const { key, value } of client.read('out', { from: 'beginning', until: 'end' })) {
    seen.set(value as string, (seen.get(value as string) ?? 0) + 1)
    if (Number(value) < (last.get(key as string) ?? -1)) reordered++
    last.set(key as string, Number(value))
  }
  let lost = 0
  for (let i = 0; i < produced; i++) if (!seen.has(String(i))) lost++
  const duplicate = [...seen.values()].reduce((sum, n) => sum + n - 1, 0)
  return { produced, inOutput: seen.size, lost, duplicate, reordered }
}

/** Counts partitions that were revoked from a member and then assigned straight back to it. */
function pausedInVain(
  events: readonly {
    readonly member: string
    readonly type: string
    readonly topicPartitions: readonly string[]
  }[],
): number {
  const lastOwner = new Map<string, string>()
  const revoked = new Set<string>()
  let count = 0
  for (const { member, type, topicPartitions } of events)
    for (const topicPartition of topicPartitions) {
      if (type === 'assigned') {
        if (
          revoked.delete(`${member} ${topicPartition}`) &&
          lastOwner.get(topicPartition) === member
        )
          count++
        lastOwner.set(topicPartition, member)
      } else revoked.add(`${member} ${topicPartition}`)
    }
  return count
}

function quantile(values: readonly number[], q: number): number {
  const sorted = [...values].sort((a, b) => a - b)
  return Math.round(sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * q))] ?? 0)
}

/** One member: transforms records until it is killed. */
async function member(urls: readonly string[], instance: string): Promise<void> {
  const client = await connect(urls)
  const say = (
    type: string,
    topicPartitions: readonly { topic: string; partition: number }[],
  ): void => {
    const names = topicPartitions.map(p => `${p.topic}${p.partition}`)
    process.stdout.write(`${JSON.stringify({ type, topicPartitions: names })}\n`)
  }
  for (;;) {
    const consumer = client.consumer({
      groupId: group,
      topics: 'in',
      autoOffsetReset: 'earliest',
      autoCommit: false,
      sessionTimeoutMs,
      ...(instance === '' ? {} : { groupInstanceId: instance }),
    })
    consumer.on('assigned', topicPartitions => say('assigned', topicPartitions))
    consumer.on('revoked', topicPartitions => say('revoked', topicPartitions))
    consumer.on('lost', topicPartitions => say('lost', topicPartitions))
    try {
      await consumer.run(
        record =>
          client.transaction(tx => {
            tx.send('out', { key: record.key, value: record.value })
            tx.commit(record)
          }),
        { concurrency: 4, order: 'partition' },
      )
    } catch (error) {
      // The partition was reassigned or the outcome is unknown. The committed offset determines where to resume.
      process.stderr.write(`member: ${(error as Error).message}\n`)
      if ((error as { code?: string }).code === 'MEMBER_FENCED') return
    }
  }
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) {
  if (process.argv[2] === 'member')
    await member((process.argv[3] ?? '').split(','), process.argv[4] ?? '')
  else {
    const report = await groupsChaos(Number(process.argv[2] ?? 300))
    process.stdout.write(`${JSON.stringify(report, null, 2)}\n`)
    if (report.lost + report.duplicate + report.reordered > 0) process.exitCode = 1
  }
}
