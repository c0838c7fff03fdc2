// Starts the sides of a deployment, each with the same records.
//
// On local disks, one build writes Logloom's log, and the other gets a copy. The writer is the baseline if there is
// one, because an older build may be unable to open a newer one's data. Both read after a restart, so that a kept log
// is measured like a new one.

import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { basename, join, resolve } from 'node:path'
import { jarsOf, requireKafkaHome } from '../../test/harness/kafka.ts'
import { startMinio } from '../backends/minio.ts'
import { makeCertificate } from '../certificate.ts'
import { type BenchContext, flushPageCache } from '../context.ts'
import { requireDiskSpace } from '../disk-space.ts'
import { sum } from '../stats.ts'
import type { JavaClient } from '../workloads/java-client.ts'
import { type Brokers, startKafkaNodes, startLogloomNodes } from './brokers.ts'
import type { Deployment } from './conditions.ts'
import { type Contents, fill } from './fill.ts'
import type { Fill, OldRecordsParams, SideName } from './result.ts'
import type { Written } from './write-topic.ts'

export interface Side extends Brokers {
  readonly name: SideName
  readonly written: Written
  /** Absent if the log is a copy. */
  readonly fill?: Fill | undefined
  /** The baseline's built checkout. */
  readonly checkout?: string | undefined
  /** The certificate of brokers with TLS. */
  readonly caFile?: string | undefined
}

export interface Setup {
  readonly params: OldRecordsParams
  /** Ends with the deployment. */
  readonly context: BenchContext
  /** Contains Logloom's logs, and outlives the deployment. */
  readonly data: string
  /** The baseline's built checkout. */
  readonly baseline: string | undefined
  /** Starts the client on first use. */
  readonly java: () => JavaClient
}

interface Build {
  readonly name: SideName
  readonly checkout: string | undefined
}

/** On disk, with 1,000 partitions and a log file that is being sorted. */
const recordBytesMax = 400

export async function startSides(deployment: Deployment, setup: Setup): Promise<readonly Side[]> {
  const { params, baseline } = setup
  const builds: readonly Build[] = [
    ...(params.sides.includes('logloom')
      ? [{ name: 'logloom', checkout: undefined } as const]
      : []),
    ...(baseline === undefined ? [] : [{ name: 'baseline', checkout: baseline } as const]),
  ]
  const hasKafka = deployment.hasKafka === true && params.sides.includes('kafka')
  const records = sum(deployment.topics(params).map(topic => topic.records))
  const copies = (builds.length + Number(hasKafka)) * (deployment.nodes ?? 1)
  requireDiskSpace(copies * records * recordBytesMax)
  const sides = await Promise.all([
    (deployment.isOnS3 ? startOnS3 : startOnDisks)(deployment, builds, setup),
    hasKafka ? startKafkaSide(deployment, setup) : [],
  ])
  flushPageCache()
  return sides.flat()
}

async function startKafkaSide(
  { log, nodes = 1, topics }: Deployment,
  { context, java, params }: Setup,
): Promise<Side> {
  const where = { directory: context.directory('kafka'), nodes }
  const brokers = await startKafkaNodes(context, where, jarsOf(requireKafkaHome()), java())
  const { written, cost } = await fill(brokers, topics(params))
  return { ...brokers, name: 'kafka', written, fill: { log, side: 'kafka', nodes, ...cost } }
}

async function startOnDisks(
  deployment: Deployment,
  builds: readonly Build[],
  setup: Setup,
): Promise<readonly Side[]> {
  const { context, params } = setup
  const { log, nodes = 1, args = [], hasTls } = deployment
  const writer = builds.at(-1)
  if (writer === undefined) return []
  const writerName = writer.name === 'baseline' ? basename(params.baseline) : writer.name
  const name = [log, ...params.partitions, params.records, 'by', writerName].join('-')
  const root = resolve(setup.data, name)
  const { written, cost } = await writeOnce(root, deployment, writer, setup)
  for (const build of builds) copyOnce(join(root, writer.name), join(root, build.name))
  const tls = hasTls ? makeCertificate(context) : undefined
  const tlsArgs = tls ? ['--tls-cert-file', tls.cert, '--tls-key-file', tls.key] : []
  return Promise.all(
    builds.map(async build => {
      const where = { directory: join(root, build.name), nodes }
      const options = { args: [...args, ...tlsArgs], checkout: build.checkout }
      const brokers = await startLogloomNodes(context, where, options)
      const own = build === writer ? { log, side: build.name, nodes, ...cost } : undefined
      return { ...brokers, ...build, written, fill: own, caFile: tls?.cert }
    }),
  )
}

/** Writes the log, unless an earlier deployment or run has completed it. */
async function writeOnce(
  root: string,
  { log, nodes = 1, args = [], topics }: Deployment,
  { name, checkout }: Build,
  { context, params }: Setup,
): Promise<Contents> {
  const file = join(root, 'contents.json')
  if (existsSync(file)) return JSON.parse(readFileSync(file, 'utf8')) as Contents
  context.tick(`writing the log ${log}`)
  rmSync(root, { recursive: true, force: true })
  const where = { directory: join(root, name), nodes }
  const brokers = await startLogloomNodes(context, where, { args, checkout })
  const contents = await fill(brokers, topics(params))
  await brokers.stop()
  writeFileSync(file, JSON.stringify(contents))
  return contents
}

function copyOnce(from: string, to: string): void {
  if (existsSync(to)) return
  const partial = `${to}.partial`
  rmSync(partial, { recursive: true, force: true })
  execFileSync('cp', ['-a', from, partial])
  renameSync(partial, to)
}

/** A log names its endpoint and its prefix, so it is neither copied nor kept. */
async function startOnS3(
  { log, topics }: Deployment,
  builds: readonly Build[],
  { context, params }: Setup,
): Promise<readonly Side[]> {
  const { bucket, port, env } = await startMinio(context)
  return Promise.all(
    builds.map(async build => {
      const { name, checkout } = build
      const args = ['--storage', `s3://${bucket}/${name}?endpoint=http://127.0.0.1:${port}`]
      const where = { directory: context.directory(name), nodes: 1 }
      const brokers = await startLogloomNodes(context, where, { args, env, checkout })
      const { written, cost } = await fill(brokers, topics(params))
      return { ...brokers, ...build, written, fill: { log, side: name, nodes: 1, ...cost } }
    }),
  )
}
