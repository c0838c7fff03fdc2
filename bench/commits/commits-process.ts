// The measurement of scenario.ts, inside a sandbox. The servers of one kind of call run together, on the same disks.

import { mkdtempSync, symlinkSync } from 'node:fs'
import { basename, join } from 'node:path'
import { startBroker, startCluster, urlOfSequencer } from '../brokers.ts'
import { alternate, type BenchContext, withContext } from '../context.ts'
import { serveCall } from '../lab/call-in-sandbox.ts'
import { run } from '../lab/sandbox.ts'
import { latencyOf } from '../load/common-loads.ts'
import { type LoadGenerator, startGenerator } from '../load/generator.ts'
import type { Load, Target } from '../load/load.ts'
import { peerServers } from '../peers/servers.ts'
import { NotRunError } from '../scenario.ts'
import { sum } from '../stats.ts'
import { type JournaledDisk, mountJournaledDisk } from './journaled-disk.ts'
import type { CallResult, CommitsInput, Round } from './scenario.ts'

type StartSide = (context: BenchContext) => Promise<{ name: string; target: Target }>

interface Call {
  readonly name: string
  readonly disks: readonly JournaledDisk[]
  readonly load: Load
  readonly startLogloom: (context: BenchContext, checkout?: string) => Promise<Target>
  readonly peers: readonly StartSide[]
}

const sends: Load = {
  topic: 'calls',
  records: { value: 'bytes', bytes: 200 },
  shape: { kind: 'closed', callers: 1 },
}

const peer =
  (driver: 'redis' | 'nats' | 'kafka' | 'bullmq'): StartSide =>
  async context => {
    const isBullmq = driver === 'bullmq'
    const { url, version } = await peerServers[isBullmq ? 'redis' : driver](context, 'sync')
    return {
      name: isBullmq ? 'BullMQ on Redis' : version.replace(/ \(.*/, ''),
      target: { driver, url },
    }
  }

async function startStandalone(context: BenchContext, checkout?: string): Promise<string> {
  return (await startBroker(context, { checkout, gauges: false })).url
}

function callsOn(disks: readonly JournaledDisk[]): readonly Call[] {
  const first = disks.slice(0, 1)
  return [
    {
      name: 'send',
      disks: first,
      load: sends,
      startLogloom: async (context, checkout) => ({
        driver: 'sdk',
        url: await startStandalone(context, checkout),
        checkout,
      }),
      peers: [peer('redis'), peer('nats'), peer('kafka')],
    },
    {
      name: 'job',
      disks: first,
      load: { ...sends, records: { value: 'event' } },
      startLogloom: async (context, checkout) => ({
        driver: 'jobs',
        url: await startStandalone(context, checkout),
        hasIds: false,
      }),
      peers: [peer('bullmq')],
    },
    {
      name: `send, \`native\` on ${disks.length} nodes`,
      disks,
      load: sends,
      startLogloom: async (context, checkout) => {
        const data = context.directory('cluster')
        for (const [i, { path }] of disks.entries()) {
          symlinkSync(mkdtempSync(join(path, 'node-')), join(data, `n${i + 1}`))
        }
        const nodes = disks.map(() => ({}))
        const cluster = await startCluster(
          { ...context, directory: () => data },
          'native',
          nodes,
          checkout,
        )
        return { driver: 'sdk', url: await urlOfSequencer(cluster), checkout }
      },
      peers: [],
    },
  ]
}

async function measureCall(
  call: Call,
  p: CommitsInput,
  context: BenchContext,
): Promise<CallResult> {
  const build =
    (name: string, checkout?: string): StartSide =>
    async () => ({ name, target: await call.startLogloom(context, checkout) })
  const baseline =
    p.checkout === undefined ? [] : [build(`\`${basename(p.baseline)}\``, p.checkout)]
  const sides: { name: string; generator: LoadGenerator }[] = []
  const notRun: string[] = []
  for (const start of [build('Logloom'), ...baseline, ...call.peers]) {
    try {
      const { name, target } = await start(context)
      context.tick(`${call.name}: warming up ${name}`)
      const generator = await startGenerator([target], { flags: [] })
      context.defer(() => generator.stop())
      if (call.load === sends) await generator.call('create', sends.topic, 1)
      await generator.call('produce', call.load, { records: p.warmUpCalls })
      sides.push({ name, generator })
    } catch (error) {
      if (!(error instanceof NotRunError)) throw error
      notRun.push(error.message)
    }
  }
  const rounds = await alternate(context, p.rounds, sides, ({ generator }) =>
    measureRound(call, generator, p.seconds),
  )
  return {
    name: call.name,
    sides: sides.map(({ name }, i) => ({ name, rounds: rounds[i] ?? [] })),
    notRun,
  }
}

async function measureRound(
  { disks, load }: Call,
  generator: LoadGenerator,
  seconds: number,
): Promise<Round> {
  const mean = (counter: 'flushes' | 'kib'): number =>
    sum(disks.map(disk => disk.counters()[counter])) / disks.length
  const [flushes, kib] = [mean('flushes'), mean('kib')]
  const result = await generator.call('produce', load, { seconds })
  return {
    perSecond: result.records / result.seconds,
    p99: latencyOf(result).p99,
    flushes: (mean('flushes') - flushes) / result.records,
    kib: (mean('kib') - kib) / result.records,
  }
}

await serveCall(async (p: CommitsInput, { tick }) => {
  run('ip link set lo up')
  const mount = (name: string): JournaledDisk => mountJournaledDisk(join(p.directory, name))
  const first = mount('first')
  const results: CallResult[] = []
  for (const call of callsOn([first, mount('second'), mount('third')])) {
    results.push(await withContext(first.path, tick, context => measureCall(call, p, context)))
  }
  return results
})
