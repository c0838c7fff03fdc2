// Java share consumers and SDK workers on one queue, while a broker is killed: a standalone broker that restarts, or
// the group's coordinator in a cluster of three.

import { spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../../client/index.ts'
import { findCoordinator } from '../../../wire/kafka/messages/cluster.ts'
import { freePort } from '../../harness/free-port.ts'
import { sideOf } from '../../support/broker/kafka/side-of.ts'
import { startBrokerProcess } from '../../support/broker-process.ts'
import { ClusterOfProcesses } from '../../support/cluster.ts'
import { setGroupConfig } from '../../support/kafka/share-steps.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { until } from '../../support/until.ts'

const name = 'jobs'
/** The jobs that each kind of worker must do before the kill, and again of those sent after it. */
const jobsPerPhase = 200
const jobsPerStep = 100
const phaseMs = 120_000
const lockMs = 3000

interface Brokers {
  readonly urls: readonly string[]
  /** Kills the broker with this port. Resolves once there is a broker to connect to. */
  readonly kill: (port: number) => Promise<unknown>
}

/** `worker`: the command of tools/ShareWorker.java. @returns a summary @throws if a check fails */
export function shareQueueOnOneBroker(worker: readonly string[]): Promise<string> {
  return withDirectory(async data => {
    const options = { data, port: await freePort() }
    let broker = await startBrokerProcess(options)
    const kill = async (): Promise<void> => {
      await broker.kill('SIGKILL')
      broker = await startBrokerProcess(options)
    }
    try {
      return await shareQueue(worker, { urls: [broker.url], kill })
    } finally {
      await broker.kill('SIGKILL')
    }
  })
}

/** The killed broker stays down. */
export function shareQueueOnCluster(worker: readonly string[]): Promise<string> {
  return withDirectory(async directory => {
    const cluster = await ClusterOfProcesses.start(directory)
    const { urls } = cluster
    const kill = (port: number) => cluster.kill(urls.findIndex(url => portOf(url) === port))
    try {
      return await shareQueue(worker, { urls, kill })
    } finally {
      await cluster.close()
    }
  })
}

const portOf = (url = ''): number => Number(new URL(url).port)

async function shareQueue(
  [program = '', ...args]: readonly string[],
  { urls, kill }: Brokers,
): Promise<string> {
  const client = await connect(urls)
  const admin = client.admin()
  const side = sideOf({ broker: { port: portOf(urls[0]) } })
  await admin.createTopic(name, { partitions: 6 })
  const config = {
    'share.auto.offset.reset': 'earliest',
    'share.record.lock.duration.ms': String(lockMs),
    'share.heartbeat.interval.ms': '500',
    // Locks may expire repeatedly on a loaded machine.
    'share.delivery.count.limit': '100',
  }
  // A new cluster finalizes its feature level shortly after it has started.
  await until(async () => (await setGroupConfig(side, name, config)) === 0)

  const done = { java: [] as number[], sdk: [] as number[] }
  let failure: string | undefined
  const java = spawn(program, [...args, urls.map(url => new URL(url).host).join(), name])
  let log = ''
  java.stderr.on('data', (piece: Buffer) => void (log = `${log}${piece.toString()}`.slice(-2000)))
  java.once('close', code => void (failure ??= `Java exited with ${code}: ${log}`))
  createInterface(java.stdout).on('line', line => {
    if (line.startsWith('done ')) done.java.push(Number(line.slice(5)))
  })
  for (let i = 0; i < 2; i++)
    client
      .queue({
        group: name,
        topics: name,
        as: 'json',
        autoOffsetReset: 'earliest',
        recordLockDurationMs: lockMs,
      })
      .run(async ({ value }) => {
        await sleep(2)
        done.sdk.push(Number(value))
      })
      .catch((error: Error) => void (failure ??= `an SDK worker failed: ${error.message}`))

  const producer = client.producer()
  let sent = 0
  const send = (): Promise<unknown> =>
    Promise.all(
      Array.from({ length: jobsPerStep }, () =>
        producer.send(name, { value: `${sent}` }, { partition: sent++ % 6 }),
      ),
    )
  const counts = (from: number, to = sent): readonly number[] =>
    [done.java, done.sdk].map(jobs => jobs.filter(job => job >= from && job < to).length)
  const waitFor = (isDone: () => Promise<boolean>): Promise<unknown> =>
    until(() => {
      if (failure !== undefined) throw new Error(failure)
      return sleep(50).then(isDone)
    }, phaseMs).catch((cause: Error) => {
      throw new Error(
        `${cause.message}; of ${sent} jobs, Java and the SDK did ${counts(0).join(' and ')}`,
        { cause },
      )
    })
  const bothWork = (from: number): Promise<unknown> =>
    waitFor(async () => {
      await send()
      return counts(from).every(count => count >= jobsPerPhase)
    })
  try {
    await bothWork(0)
    const { port } = await side.prepare(findCoordinator, { key: name, keyType: 0 }, 3)
    // These are in flight when the broker dies.
    await send()
    const before = counts(0)
    await kill(port)
    const firstAfter = sent
    await bothWork(firstAfter)
    await waitFor(async () =>
      (await admin.describeShareGroup(name)).partitions.every(({ lag }) => lag === 0),
    )
    const { partitions } = await admin.describeShareGroup(name)
    const accepted = partitions.reduce((sum, { acknowledged }) => sum + acknowledged, 0)
    if (accepted !== sent) throw new Error(`${accepted} of ${sent} jobs were accepted`)
    await waitFor(async () => new Set([...done.java, ...done.sdk]).size === sent)
    const after = counts(firstAfter)
    const repeated = done.java.length + done.sdk.length - sent
    return (
      `${sent} jobs done, 0 lost, ${repeated} repeated; Java did ${before[0]} before the kill and ${after[0]} ` +
      `of those sent after it, the SDK ${before[1]} and ${after[1]}`
    )
  } finally {
    java.kill('SIGKILL')
    side.close()
    await client.close()
  }
}
