// Grows a topic from 3 to 12 partitions under load on three node processes, while one node is killed and the log is
// switched. Each consumer must receive all records of each key, in order.
// Usage: node add-partitions.js [--seconds 60] [--rate 6000]
//
//   3 producers ──► t: 3 → 5 → 8 → 12 ──┬─► a group of 4 members
//                                       ├─► a group of 2 members that process 8 keys at a time
//                                       └─► a live reader, and a reader that starts after the last write

import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { type Ack, type Client, connect } from '../../../client/index.ts'
import { ClusterOfProcesses } from '../../support/cluster.ts'
import { type Latency, latencyOf } from '../../support/measure.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { option } from './options.ts'

const producersCount = 3
const keysPerProducer = 300
const counts = [5, 8, 12] as const

export interface AddPartitionsReport {
  readonly produced: number
  readonly recordsPerSecond: number
  readonly partitions: number
  readonly perConsumer: Readonly<Record<string, Seen>>
  /** Fraction of the last second's records that went to added partitions. */
  readonly inAddedShare: number
  /** Produce latency within a second after adding partitions, and at other times. */
  readonly produce: { readonly adding: Latency; readonly otherwise: Latency }
}

/** What one consumer saw. */
export interface Seen {
  readonly records: number
  /** Records redelivered after a failover; always 0 for readers. */
  readonly again: number
  /** Records that arrived before their predecessor with the same key, which was reordered or lost. */
  readonly early: number
}

class Order {
  records = 0
  again = 0
  early = 0
  private readonly next = new Map<string, number>()

  add(key: string, value: string): void {
    const next = this.next.get(key) ?? 0
    const number = Number(value)
    if (number < next) {
      this.again++
      return
    }
    if (number > next) this.early++
    this.records++
    this.next.set(key, number + 1)
  }

  get seen(): Seen {
    const { records, again, early } = this
    return { records, again, early }
  }
}

export interface AddPartitionsLoad {
  /** Duration of the load, not counting the time that the changes take. */
  readonly seconds: number
  /** Records per second across all producers. */
  readonly rate: number
}

export function addPartitions(load: AddPartitionsLoad): Promise<AddPartitionsReport> {
  return withDirectory(async directory => {
    const cluster = await ClusterOfProcesses.start(join(directory, 'cluster'))
    // Each client starts at a different broker and can fail over to the others.
    const clients = await Promise.all(
      cluster.urls.map((_, i) => connect([...cluster.urls.slice(i), ...cluster.urls.slice(0, i)])),
    )
    try {
      return await run(cluster, clients, load)
    } finally {
      await Promise.all(clients.map(client => client.close()))
      await cluster.close()
    }
  })
}

async function run(
  cluster: ClusterOfProcesses,
  clients: readonly Client[],
  { seconds, rate }: AddPartitionsLoad,
): Promise<AddPartitionsReport> {
  const [admin] = clients.map(client => client.admin())
  if (admin === undefined) throw new Error('no client')
  await admin.createTopic({ topic: 't', partitions: 3 })
  const orders: Record<string, Order> = {}
  const order = (name: string): Order => (orders[name] = new Order())
  const groups = [
    consume(clients, 'four', 4, 1, order('group of 4')),
    consume(clients, 'two', 2, 8, order('group of 2, 8 keys at a time')),
  ]
  const reader = (clients[2] as Client).read('t', { from: 'beginning' })
  const read = order('reader')
  const reading = (async () => {
    for await (const { key, value } of reader) read.add(key as string, value as string)
  })()

  const startedAt = performance.now()
  const secondsSince = (): number => (performance.now() - startedAt) / 1000
  const added: number[] = []
  const requests: { readonly at: number; readonly ms: number }[] = []
  const stopping = new AbortController()
  const acks: Promise<readonly Ack[]>[] = clients
    .slice(0, producersCount)
    .map((client, p) => produce(client, p, rate / producersCount, requests, stopping.signal))
  const produced = Promise.all(acks)
  const phaseMs = (seconds * 1000) / (counts.length + 1)
  for (const [i, partitions] of counts.entries()) {
    await sleep(phaseMs)
    // The second increase happens while a broker is down, the third during a log switch.
    if (i === 1) await cluster.kill(1)
    const switched = i === 2 ? admin.switchLog('striped:2:native') : undefined
    added.push(performance.now())
    await admin.createPartitions('t', partitions)
    await switched
    if (i === 1) await cluster.startNode(1)
  }
  await sleep(phaseMs)
  stopping.abort()
  const all = (await produced).flat()
  const took = secondsSince()
  while (Object.values(orders).some(({ records }) => records < all.length)) {
    if (Object.values(orders).some(({ early }) => early > 0)) break
    await sleep(50)
  }
  await reader.close()
  await reading
  await Promise.all(groups.map(stop => stop()))
  const late = order('reader afterwards')
  for await (const { key, value } of (clients[0] as Client).read('t', {
    from: 'beginning',
    until: 'end',
  }))
    late.add(key as string, value as string)
  const isAdding = ({ at }: { readonly at: number }): boolean =>
    added.some(since => at >= since && at < since + 1000)
  const endMs = all.reduce((end, { timestamp }) => Math.max(end, timestamp), 0)
  const last = all.filter(({ timestamp }) => timestamp > endMs - 1000)
  return {
    produced: all.length,
    recordsPerSecond: Math.round(all.length / took),
    partitions: (await admin.describeTopic('t')).partitions.length,
    perConsumer: Object.fromEntries(Object.entries(orders).map(([name, o]) => [name, o.seen])),
    inAddedShare: Number((last.filter(ack => ack.partition >= 3).length / last.length).toFixed(2)),
    produce: {
      adding: latencyOf(requests.filter(isAdding).map(({ ms }) => ms)),
      otherwise: latencyOf(requests.filter(r => !isAdding(r)).map(({ ms }) => ms)),
    },
  }
}

/** Produces the values 0, 1, … for each key of producer `p` until `signal` aborts, and waits for all acks. */
async function produce(
  client: Client,
  p: number,
  rate: number,
  requests: { readonly at: number; readonly ms: number }[],
  signal: AbortSignal,
): Promise<readonly Ack[]> {
  const producer = client.producer({ lingerMs: 2 })
  const acked: Promise<Ack>[] = []
  const begunAt = performance.now()
  while (!signal.aborted) {
    const elapsed = (performance.now() - begunAt) / 1000
    await producer.ready()
    const at = performance.now()
    while (acked.length < elapsed * rate) {
      const key = `${p}/${acked.length % keysPerProducer}`
      const value = String(Math.floor(acked.length / keysPerProducer))
      acked.push(producer.enqueue('t', { key, value }).acked)
    }
    void acked.at(-1)?.then(() => requests.push({ at, ms: performance.now() - at }))
    await sleep(10)
  }
  const all = await Promise.all(acked)
  await producer.close()
  return all
}

/** Starts group members spread across the brokers. Returns a function that stops them. */
function consume(
  clients: readonly Client[],
  groupId: string,
  members: number,
  concurrency: number,
  order: Order,
): () => Promise<void> {
  const consumers = Array.from({ length: members }, (_, i) =>
    (clients[i % clients.length] as Client).consumer({
      groupId,
      topics: 't',
      autoOffsetReset: 'earliest',
      autoCommitIntervalMs: 200,
    }),
  )
  const running = consumers.map(consumer =>
    consumer.run(({ key, value }) => order.add(key as string, value as string), { concurrency }),
  )
  return async () => {
    await Promise.all(consumers.map(consumer => consumer.close()))
    await Promise.all(running)
  }
}

/** The failed checks of a report. */
export function faultsOf({ produced, perConsumer, partitions }: AddPartitionsReport): string[] {
  const faults = Object.entries(perConsumer).flatMap(([name, { records, again, early }]) => [
    ...(records === produced ? [] : [`${name}: ${records} of ${produced} records`]),
    ...(early === 0 ? [] : [`${name}: ${early} records out of order or after a missing one`]),
    ...(again === 0 || name.startsWith('group') ? [] : [`${name}: ${again} records twice`]),
  ])
  return partitions === counts.at(-1) ? faults : [...faults, `${partitions} partitions`]
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) {
  const report = await addPartitions({
    seconds: option('seconds', 60),
    rate: option('rate', 6000),
  })
  const faults = faultsOf(report)
  process.stdout.write(`${JSON.stringify({ ...report, faults }, null, 2)}\n`)
  if (faults.length > 0) process.exitCode = 1
}
