// The verdicts of real brokers: none claims a change that the switch did not cause, and each relief is found. The
// disks are emulated where a test needs a limit. Each switch prints a line with its figures.

import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, it, onTestFinished } from 'vitest'
import { comparisonsOf } from '../../../../../broker/cli/bench/trial.ts'
import { type Client, connect, type SwitchComparison } from '../../../../../client/index.ts'
import { settleSeconds, windowSecondsDefault } from '../../../../../wire/load-history.ts'
import { describeVerdict } from '../../../../../wire/text/switch-verdict.ts'
import { withEmulatedDisks } from '../../../../harness/processes.ts'
import { type LoadShape, ShapedLoad } from '../../../../support/broker/core/shaped-load.ts'
import { startBrokerProcess } from '../../../../support/broker-process.ts'
import { temporaryDirectory } from '../../../../support/test-directory.ts'

/** Half of the default, which makes the noise worse. */
const shortSeconds = 5
const phaseMs = (seconds: number): number => (seconds + settleSeconds) * 1000

/** A broker on `file` with four log directories. With `diskMb`, each syncs that many MB/s. */
async function start(diskMb?: number): Promise<Client> {
  const root = temporaryDirectory()
  const dirs = ['a', 'b', 'c', 'd'].map(name => join(root, name))
  for (const dir of dirs) mkdirSync(dir)
  const emulation = {
    NODE_OPTIONS: `--import ${withEmulatedDisks}`,
    BENCH_DISKS: dirs.join(),
    BENCH_DISKS_MB: String(diskMb),
  }
  const broker = await startBrokerProcess({
    data: join(root, 'data'),
    args: ['--loglet', 'file', '--log-dirs', dirs.join()],
    env: diskMb === undefined ? {} : emulation,
  })
  onTestFinished(async () => void (await broker.kill('SIGKILL')))
  const client = await connect(broker.url, { brokerTimeoutMs: 60_000 })
  onTestFinished(() => client.close())
  await client.admin().createTopic({ topic: 'load', partitions: 4 })
  return client
}

function print(name: string, comparison: SwitchComparison, more = ''): void {
  const { from, to, before, after } = comparison
  const { summary, reason } = describeVerdict(comparison)
  const rates = `${before.recordsPerSecond} → ${after.recordsPerSecond} records/s`
  console.log(`${name}: ${from} → ${to}: ${rates}${more}: ${summary}: ${reason}`)
}

describe('a switch to the same loglet is neither a gain nor a loss', { timeout: 120_000 }, () => {
  const step = (seconds: number): number => Math.floor((seconds * 1000) / phaseMs(shortSeconds))
  it.each<[name: string, LoadShape, diskMb?: number]>([
    ['a steady rate', { kind: 'paced', size: () => 200, bytes: 100 }],
    ['a rising rate', { kind: 'paced', size: s => 50 * 1.15 ** s, bytes: 100 }],
    ['a falling rate', { kind: 'paced', size: s => 2000 / 1.15 ** s, bytes: 100 }],
    ['a rate that triples', { kind: 'paced', size: s => 100 * 3 ** step(s), bytes: 100 }],
    ['one waiting producer', { kind: 'waiting', size: () => 1, bytes: 100 }],
    ['ever more waiting producers', { kind: 'waiting', size: s => 3 ** step(s), bytes: 100 }],
    [
      'ever fewer waiting producers',
      { kind: 'waiting', size: s => 3 ** (2 - step(s)), bytes: 100 },
    ],
    ['a full disk', { kind: 'waiting', size: () => 200, bytes: 10_000 }, 4],
    ['a rate that rises to the limit', { kind: 'paced', size: s => 40 + 24 * s, bytes: 10_000 }, 4],
    ['a full CPU', { kind: 'waiting', size: () => 4000, bytes: 100 }],
  ])('twice under %s', async (name, shape, diskMb) => {
    const client = await start(diskMb)
    const admin = client.admin()
    const load = new ShapedLoad(client, shape)
    const indexes: number[] = []
    for (let i = 0; i < 2; i++) {
      await sleep(phaseMs(shortSeconds))
      indexes.push((await admin.switchLog('file', { measureSeconds: shortSeconds })).opened.index)
    }
    const comparisons = await comparisonsOf(admin, indexes, 60_000)
    await load.stop()
    for (const each of comparisons) print(name, each)
    const noClaim = {
      verdict: { outcome: expect.stringMatching(/^(no-difference|not-measurable)$/) },
    }
    expect(comparisons).toMatchObject([noClaim, noClaim])
  })
})

describe('a switch that relieves a disk is a gain', { timeout: 120_000 }, () => {
  const waiting = (size: number, bytes: number): LoadShape => ({
    kind: 'waiting',
    size: () => size,
    bytes,
  })
  it.each<[spec: string, name: string, LoadShape, diskMb: number]>([
    ['striped:2:file', '10 kB records', waiting(600, 10_000), 4],
    ['striped:3:file', '10 kB records', waiting(600, 10_000), 4],
    ['striped:4:file', '10 kB records', waiting(600, 10_000), 4],
    ['striped:2:file', '1 kB records', waiting(4000, 1000), 2],
    ['striped:4:file', '1 kB records', waiting(4000, 1000), 2],
    ['striped:4:file', '100 kB records', waiting(80, 100_000), 5],
    ['striped:4:file', 'twice its rate', { kind: 'paced', size: () => 400, bytes: 10_000 }, 2],
    ['file,sync=1000ms', 'one waiting producer', waiting(1, 1000), 0.2],
    ['memory', 'one waiting producer', waiting(1, 1000), 0.2],
    ['memory', 'eight waiting producers', waiting(8, 200), 0.2],
  ])('to %s, under %s', async (spec, name, shape, diskMb) => {
    const client = await start(diskMb)
    const admin = client.admin()
    const load = new ShapedLoad(client, shape)
    await sleep(phaseMs(windowSecondsDefault))
    const { opened } = await admin.switchLog(spec)
    const [comparison] = (await comparisonsOf(admin, [opened.index], 60_000)) as [SwitchComparison]
    await load.stop()
    const { at, verdict } = comparison
    const own =
      load.rate(at + settleSeconds * 1000, at + phaseMs(windowSecondsDefault)) /
      load.rate(at - windowSecondsDefault * 1000, at)
    print(name, comparison, `, ${own.toFixed(2)}× for the client`)
    expect(verdict?.outcome).toBe('gain')
    expect(Math.abs((verdict?.ratio ?? 0) / own - 1)).toBeLessThan(0.15)
  })
})
