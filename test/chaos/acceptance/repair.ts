// Measures the repair on three local nodes: replaces a node's disk, and compares the write latency before, during the
// repair, during the scrub and during `log verify`. Needs Linux, and three times the size on disk.
//
// Usage: node repair.js [--mb 1000] [--from CLI]
// With --from, that release writes the records, some of them while a node is down, and is then upgraded.

import { randomBytes } from 'node:crypto'
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { type Client, connect } from '../../../client/index.ts'
import { freePorts } from '../../harness/free-port.ts'
import { anonymousBytesOf, samplePeak } from '../../harness/process-usage.ts'
import { type BrokerProcess, cliPath, startBrokerProcess } from '../../support/broker-process.ts'
import { type Latency, latencyOf } from '../../support/measure.ts'
import { withDirectory } from '../../support/temp-directory.ts'

const { values } = parseArgs({
  options: { mb: { type: 'string', default: '1000' }, from: { type: 'string' } },
})
const all = [0, 1, 2]
const windowMs = 15_000
/** More than the sequencer retains. */
const missedMb = 80
const writeAmplificationMax = 1.2

const ports = await freePorts(6)
const nodes: BrokerProcess[] = []

async function start(directory: string, i: number, cli = cliPath): Promise<void> {
  const peers = all.map(n => `n${n + 1}=ws://127.0.0.1:${ports[3 + n]}`).join()
  const args = [
    '--node',
    `n${i + 1}`,
    '--peers',
    peers,
    '--cluster-secret-file',
    join(directory, 'secret'),
  ]
  nodes[i] = await startBrokerProcess({
    data: join(directory, `n${i + 1}`),
    port: ports[i] as number,
    cli,
    args,
  })
}

const get = async (i: number, path: string): Promise<string> =>
  (await fetch(`http://127.0.0.1:${ports[i]}${path}`)).text()

async function untilHealthy(): Promise<void> {
  for (let poll = 1; ; poll++) {
    const reports = await Promise.all(all.map(i => get(i, '/health')))
    const problem = reports.find(
      report => (JSON.parse(report) as { status: string }).status !== 'ok',
    )
    if (problem === undefined) return
    if (poll % 60 === 0) console.error(problem)
    await sleep(500)
  }
}

async function fill(client: Client, mb: number): Promise<void> {
  const producer = client.producer()
  const value = randomBytes(500_000)
  for (let sent = 0; sent < mb; sent += 4)
    await Promise.all(Array.from({ length: 8 }, () => producer.send('old', { value })))
}

/** Writes about 100 small records per second, one at a time, until `work` settles. */
async function latencyDuring(
  client: Client,
  work: Promise<unknown>,
): Promise<Latency & { readonly seconds: number }> {
  const producer = client.producer({ lingerMs: 0 })
  const startedAt = performance.now()
  const latencies: number[] = []
  const done = work.then(() => true)
  do {
    const sentAt = performance.now()
    await producer.send('new', { value: 'x'.repeat(100) })
    latencies.push(performance.now() - sentAt)
  } while (!(await Promise.race([done, sleep(10, false)])))
  return { ...latencyOf(latencies), seconds: Math.round((performance.now() - startedAt) / 1000) }
}

function replicaBytes(directory: string, i: number): number {
  const root = join(directory, `n${i + 1}`, 'loglets')
  const sizes = readdirSync(root, { recursive: true, encoding: 'utf8' }).map(
    name => statSync(join(root, name), { throwIfNoEntry: false })?.size ?? 0,
  )
  return sizes.reduce((sum, size) => sum + size, 0)
}

/** What the processes have written to disk, including their state and the records that measure the latency. */
function writtenBytes(processes: readonly BrokerProcess[]): number {
  const counts = processes.map(({ pid }) =>
    /^write_bytes: (\d+)/m.exec(readFileSync(`/proc/${pid}/io`, 'utf8')),
  )
  return counts.reduce((sum, match) => sum + Number(match?.[1]), 0)
}

async function measure(directory: string, client: Client): Promise<boolean> {
  await fill(client, Number(values.mb))
  if (values.from !== undefined) {
    await nodes[1]?.kill('SIGTERM')
    await fill(client, missedMb)
    await start(directory, 1, values.from)
  }
  // A restart also pauses the scrub for a minute.
  for (const i of all) {
    await untilHealthy()
    await nodes[i]?.kill('SIGTERM')
    await start(directory, i)
  }
  await untilHealthy()
  await latencyDuring(client, sleep(windowMs / 3))
  const writtenAtStart = writtenBytes(nodes)
  const before = await latencyDuring(client, sleep(windowMs))
  const bytesPerRequest = (writtenBytes(nodes) - writtenAtStart) / before.requests
  const isScrubbing = async (): Promise<boolean> =>
    (await get(0, '/metrics')).match(/^logloom_scrub_read_bytes_total\S* [1-9]/gm)?.length ===
    all.length
  while (!(await isScrubbing())) await sleep(1000)
  const scrub = await latencyDuring(client, sleep(windowMs))

  const sizes = all.map(i => replicaBytes(directory, i))
  await nodes[2]?.kill('SIGKILL')
  await rm(join(directory, 'n3'), { recursive: true })
  const writtenBefore = writtenBytes(nodes.slice(0, 2))
  await start(directory, 2)
  const peakBytes = samplePeak(() => anonymousBytesOf(nodes[2]?.pid as number))
  const repair = await latencyDuring(client, untilHealthy())
  const writtenByRepair = writtenBytes(nodes) - writtenBefore - bytesPerRequest * repair.requests
  const writeAmplification = writtenByRepair / (sizes[2] as number)
  const peakMb = Math.round(peakBytes() / 1e6)

  const verification = client.admin().verifyLog({ timeoutMs: 3_600_000 })
  const verify = await latencyDuring(client, verification)
  const { ok } = await verification
  const replicaMb = sizes.map(bytes => Math.round(bytes / 1e6))
  console.log(JSON.stringify({ replicaMb, writeAmplification, peakMb, isVerified: ok }))
  console.table({ before, scrub, repair, verify })
  const slowdown = ({ p99Ms }: Latency): string => (p99Ms / before.p99Ms).toFixed(2)
  console.log(
    `p99 against before: ${slowdown(scrub)} in the scrub, ${slowdown(repair)} in the repair`,
  )
  return ok && writeAmplification <= writeAmplificationMax
}

await withDirectory(async directory => {
  await writeFile(join(directory, 'secret'), 'a secret that the tests share\n')
  try {
    await Promise.all(all.map(i => start(directory, i, values.from)))
    await untilHealthy()
    const client = await connect(`ws://127.0.0.1:${ports[0]}`)
    const isMet = await measure(directory, client)
    await client.close()
    process.exitCode = isMet ? 0 : 1
  } finally {
    await Promise.all(nodes.map(node => node.kill('SIGKILL')))
  }
})
