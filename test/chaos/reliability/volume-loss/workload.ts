// Writes records, committed offsets, API keys and ACLs, remembers what was acked, and compares it with what the brokers
// serve. The client outlives the brokers, so its retries also test the restored producer state.

import { setTimeout as sleep } from 'node:timers/promises'
import { type Client, connect, type Producer } from '../../../../client/index.ts'
import type { LogloomError } from '../../../../wire/errors.ts'

const timeoutMs = 300_000
const partitions = 4
const retentionBytes = 256 << 10
const topics = {
  kept: { valueBytes: 100, config: { 'retention.ms': '-1' } },
  expiring: { valueBytes: 16 << 10, config: { 'retention.bytes': String(retentionBytes) } },
  compacted: { valueBytes: 1 << 10, config: { 'cleanup.policy': 'compact' } },
} as const
type Topic = keyof typeof topics
const topicNames = Object.keys(topics) as Topic[]
const keyCount = 40
const recordsPerBurst = 20

interface Acked {
  readonly key: string
  readonly id: number
}

interface User {
  readonly principal: string
  readonly apiKey: string
  readonly minted: string
  readonly isRevoked: boolean
}

export class Workload {
  readonly violations: string[] = []
  private readonly client: Client
  private readonly producer: Producer
  /** By `TOPIC/PARTITION`, indexed by offset. */
  private readonly acked = new Map<string, Acked[]>()
  private readonly users: User[] = []
  private readonly commits = new Map<string, string>()
  private records = 0
  private compactedAway = 0
  private expired = 0

  private constructor(client: Client) {
    this.client = client
    this.producer = client.producer()
  }

  static async start(urls: readonly string[], token: string): Promise<Workload> {
    const timeouts = { requestTimeoutMs: timeoutMs, deliveryTimeoutMs: timeoutMs }
    const client = await connect(urls, { token, retryBackoffMaxMs: 100, ...timeouts })
    for (const topic of topicNames)
      await client.admin().createTopic({ topic, partitions, config: topics[topic].config })
    return new Workload(client)
  }

  get counts(): Readonly<Record<string, number>> {
    const { records, compactedAway, expired, users, commits } = this
    return { records, compactedAway, expired, users: users.length, groups: commits.size }
  }

  /** Writes until the signal aborts, and resolves when all writes are acked. */
  async write(signal: AbortSignal): Promise<void> {
    const repeat = async (work: () => Promise<unknown>, pauseMs: number): Promise<void> => {
      do await Promise.all([work(), sleep(pauseMs)])
      while (!signal.aborted)
    }
    await Promise.all([
      ...topicNames.map(topic => repeat(() => this.produce(topic), 40)),
      repeat(() => this.transact(), 100),
      repeat(() => this.commit(), 500),
    ])
  }

  /** Adds a user with an API key, an ACL and a minted token. Each third key is revoked again. */
  async addUser(url: string): Promise<void> {
    const admin = this.client.admin()
    const principal = `User:u${this.users.length}`
    const { token: apiKey, tokenId } = await admin.createToken({ principal })
    await admin.createAcls([{ principal, resource: 'topic', name: 'kept', operation: 'read' }])
    const user = await connect(url, { token: apiKey, requestTimeoutMs: timeoutMs })
    // On another broker, the ACL may arrive later.
    await user.snapshot()
    const { token: minted } = await user.admin().mintToken({
      grants: [{ resource: 'topic', pattern: 'literal', name: 'kept', operations: ['read'] }],
      ttlMs: 3_600_000,
    })
    await user.close()
    const isRevoked = this.users.length % 3 === 2
    if (isRevoked) await admin.revokeToken(tokenId)
    this.users.push({ principal, apiKey, minted, isRevoked })
  }

  /** Compares one broker with what was acked. No write may be in flight. */
  async verify(url: string, token: string): Promise<void> {
    const client = await connect(url, { token, requestTimeoutMs: timeoutMs })
    this.compactedAway = this.expired = 0
    for (const topic of topicNames)
      for (let partition = 0; partition < partitions; partition++)
        await this.verifyPartition(client, topic, partition)
    for (const [group, expected] of this.commits)
      this.expect(`offsets of ${group}`, await committedBy(client, group), expected)
    const acls = (await client.admin().listAcls()).map(({ principal }) => principal)
    this.expect('ACLs', acls.sort(), this.users.map(({ principal }) => principal).sort())
    const keys = (await client.admin().listTokens()).map(({ principal }) => principal)
    const valid = this.users.filter(({ isRevoked }) => !isRevoked)
    this.expect('API keys', keys.sort(), valid.map(({ principal }) => principal).sort())
    await client.close()
    // Repeated authentication failures are throttled, so only the latest revoked key is tried.
    const revoked = this.users.findLast(({ isRevoked }) => isRevoked)
    for (const user of this.users.filter(each => !each.isRevoked || each === revoked)) {
      const expected = user.isRevoked ? 'AUTHENTICATION_FAILED' : 'kept only'
      this.expect(`API key of ${user.principal}`, await accessOf(url, user.apiKey), expected)
      this.expect(`minted token of ${user.principal}`, await accessOf(url, user.minted), expected)
    }
  }

  close(): Promise<void> {
    return this.client.close({ timeoutMs: 0 })
  }

  private produce(topic: Topic): Promise<unknown> {
    return Promise.all(
      Array.from({ length: recordsPerBurst }, async () => {
        const { id, key, value } = this.nextRecord(topic)
        this.onAck(await this.producer.send(topic, { key, value }), { key, id })
      }),
    )
  }

  private async transact(): Promise<void> {
    const records = [this.nextRecord('kept'), this.nextRecord('compacted')]
    const acks = await this.client.transaction(tx => {
      for (const { topic, key, value } of records) tx.send(topic, { key, value })
    })
    for (const [i, ack] of acks.entries()) this.onAck(ack, records[i] as Acked)
  }

  /** The offset is explicit, because after a failover the first broker may still apply its copy of the request. */
  private async commit(): Promise<void> {
    const group = `group-${this.commits.size}`
    const ends = Array.from(
      { length: partitions },
      (_, i) => this.acked.get(`kept/${i}`)?.length ?? 0,
    )
    const to = Math.min(...ends)
    await this.client.admin().resetOffsets(group, { to, topics: ['kept'] })
    this.commits.set(group, ends.map((_, partition) => `${partition}:${to}`).join())
  }

  private nextRecord(topic: Topic): Acked & { readonly topic: Topic; readonly value: string } {
    const id = this.records++
    return { topic, id, key: `key-${id % keyCount}`, value: valueOf(topic, id) }
  }

  private onAck(
    { topic, partition, offset }: { topic: string; partition: number; offset: number },
    { key, id }: Acked,
  ): void {
    const name = `${topic}/${partition}`
    const acked = this.acked.get(name) ?? []
    this.acked.set(name, acked)
    if (offset in acked) this.violations.push(`${name}: offset ${offset} was acked twice`)
    acked[offset] = { key, id }
  }

  private async verifyPartition(client: Client, topic: Topic, partition: number): Promise<void> {
    const name = `${topic}/${partition}`
    const acked = this.acked.get(name) ?? []
    const read = new Set<number>()
    const onTrimmed = topic === 'expiring' ? 'skip' : 'error'
    const range = { partition, from: 'beginning', until: 'end', onTrimmed } as const
    for await (const { offset, key, value } of client.read(topic, range)) {
      const record = acked[offset]
      if (record === undefined || key !== record.key || value !== valueOf(topic, record.id))
        this.violations.push(`${name}: offset ${offset} has a record that was not acked there`)
      read.add(offset)
    }
    const missing = requiredOffsets(topic, acked).filter(offset => !read.has(offset))
    this.expect(`missing offsets of ${name}`, missing, [])
    if (topic === 'compacted') this.compactedAway += acked.length - read.size
    if (topic === 'expiring') this.expired += acked.length - read.size
  }

  private expect(what: string, actual: unknown, expected: unknown): void {
    const [found, wanted] = [JSON.stringify(actual), JSON.stringify(expected)]
    if (found !== wanted)
      this.violations.push(`${what}: ${found.slice(0, 200)} instead of ${wanted.slice(0, 200)}`)
  }
}

function valueOf(topic: Topic, id: number): string {
  return ''.padEnd(topics[topic].valueBytes, `${id};`)
}

/** The offsets that neither retention nor compaction may remove. */
function requiredOffsets(topic: Topic, acked: readonly Acked[]): readonly number[] {
  const offsets = [...acked.keys()]
  if (topic === 'kept') return offsets
  if (topic === 'compacted') return [...new Map(offsets.map(at => [acked[at]?.key, at])).values()]
  // Retention drops whole batches, and each record has some overhead.
  return offsets.slice(-retentionBytes / topics.expiring.valueBytes / 2)
}

async function committedBy(client: Client, group: string): Promise<string> {
  const { offsets } = await client.admin().fetchOffsets(group)
  return offsets.map(({ partition, offset }) => `${partition}:${offset}`).join()
}

/** Which topics the token may use, or the code with which it is rejected. */
async function accessOf(url: string, token: string): Promise<string> {
  let client: Client
  try {
    client = await connect(url, { token, connectTimeoutMs: timeoutMs })
  } catch (error) {
    return (error as LogloomError).code
  }
  const visible = (await client.admin().listTopics()).map(({ topic }) => topic)
  await client.close()
  return `${visible.join()} only`
}
