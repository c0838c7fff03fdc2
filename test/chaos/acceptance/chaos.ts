// Injects faults into node processes under produce and read load: kill -9, pauses, network partitions (also
// one-way), fsync errors (strace), a full disk (tmpfs) and log switches. Then it heals the cluster, reads everything
// back and applies the rules of kafka-checker.ts.
// Usage: node chaos.js [SECONDS=600] [--seed N] [--nodes 3] [--history FILE]

import { spawnSync } from 'node:child_process'
import { createWriteStream } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { connect } from '../../../client/index.ts'
import { Rng } from '../../simulation/world.ts'
import { ClusterOfProcesses } from '../../support/cluster.ts'
import { emptyDisk, fillDisk } from '../../support/fill-disk.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { CheckedLoad, type LoadReport } from './checked-load.ts'
import type { Findings, Operation } from './kafka-checker.ts'

export interface ChaosReport extends LoadReport {
  readonly seconds: number
  readonly faults: Readonly<Record<string, number>>
  readonly switches: number
  /** Number of log segments at the end. */
  readonly segments: number
}

const specs = ['native', 'striped:3,servers=shared:native', 'striped:auto:native']

export function chaos(
  seconds: number,
  seed: number,
  record: (operation: Operation) => void = () => {},
  nodes = 3,
): Promise<ChaosReport> {
  return withDirectory(async directory => {
    const cluster = await ClusterOfProcesses.start(join(directory, 'cluster'), nodes, {
      smallDisk: canMount(),
    })
    const run = new ChaosRun(cluster, seconds, new Rng(seed), record)
    try {
      return await run.main()
    } finally {
      await cluster.close()
    }
  })
}

class ChaosRun {
  private readonly cluster: ClusterOfProcesses
  private readonly rng: Rng
  private readonly record: (operation: Operation) => void
  private readonly started = performance.now()
  private readonly faults: Record<string, number> = {}
  private readonly stop = new AbortController()
  private switches = 0
  private readonly seconds: number
  private readonly hasStrace = runs('strace', '-V')

  constructor(
    cluster: ClusterOfProcesses,
    seconds: number,
    rng: Rng,
    record: (operation: Operation) => void,
  ) {
    this.cluster = cluster
    this.seconds = seconds
    this.rng = rng
    this.record = record
  }

  async main(): Promise<ChaosReport> {
    const { cluster, record, seconds } = this
    const load = await CheckedLoad.start({ urls: cluster.urls, seconds, record })
    const operator = this.switchNowAndThen()
    await this.injectFaults()
    cluster.mend()
    this.stop.abort()
    const findings = await load.finish()
    await operator
    const last = await connect(cluster.urls)
    const log = await last.admin().describeLog()
    await last.close()
    return {
      seconds: Math.round((performance.now() - this.started) / 1000),
      faults: this.faults,
      switches: this.switches,
      segments: log.segments.length,
      ...findings,
    }
  }

  private async injectFaults(): Promise<void> {
    const { cluster } = this
    const deadline = this.started + this.seconds * 1000
    while (performance.now() < deadline) {
      await sleep(500 + this.rng.next() * 2500)
      await this.mischief()
      for (const i of cluster.names.keys())
        if (await cluster.hasEnded(i)) throw new Error(`${cluster.names[i]} exited unexpectedly`)
    }
  }

  private async mischief(): Promise<void> {
    const { cluster, rng } = this
    const node = rng.int(cluster.names.length)
    const kind = rng.pick([
      'kill',
      'kill',
      'pause',
      'cut',
      'cut one way',
      ...(this.hasStrace ? (['sync fails'] as const) : []),
      ...(cluster.smallDisk === undefined ? [] : (['disk full'] as const)),
    ] as const)
    this.faults[kind] = (this.faults[kind] ?? 0) + 1
    if (kind === 'kill') {
      await cluster.kill(node)
      await sleep(rng.next() * 2000)
      await cluster.startNode(node)
      return
    }
    if (kind === 'pause') {
      const pid = cluster.pid(node)
      process.kill(pid, 'SIGSTOP')
      // Up to 30 s in long runs.
      await sleep(rng.pick([1000, 3000, this.seconds < 300 ? 6000 : 30_000]) * rng.next())
      process.kill(pid, 'SIGCONT')
      return
    }
    if (kind === 'sync fails') {
      const code = await cluster.failSync(node)
      if (code === undefined) await cluster.kill(node)
      else
        this.faults[`exited after EIO with ${code}`] =
          (this.faults[`exited after EIO with ${code}`] ?? 0) + 1
      await cluster.startNode(node)
      return
    }
    if (kind === 'disk full') {
      fillDisk(cluster.smallDisk as string)
      await sleep(rng.pick([500, 5000]) * rng.next())
      emptyDisk(cluster.smallDisk as string)
      return
    }
    for (let other = 0; other < cluster.names.length; other++) {
      if (other === node) continue
      cluster.cut(node, other)
      if (kind === 'cut') cluster.cut(other, node)
    }
    await sleep(rng.pick([500, 4000]) * rng.next())
    cluster.mend()
  }

  private async switchNowAndThen(): Promise<void> {
    const { rng, cluster } = this
    while (!this.stop.signal.aborted) {
      await sleep(5000 * (0.5 + rng.next()))
      if (this.stop.signal.aborted) return
      const client = await connect(cluster.urls, { lazy: true })
      try {
        await client.admin().switchLog(rng.pick(specs), {
          timeoutMs: 5000,
        })
        this.switches++
      } catch {
        // A switch can fail during a fault.
      }
      await client.close()
    }
  }
}

function runs(command: string, ...args: string[]): boolean {
  return spawnSync(command, args, { stdio: 'ignore' }).status === 0
}

/** Giving a node its own disk requires permission to mount. */
function canMount(): boolean {
  return process.getuid?.() === 0 && runs('mount', '-V') && runs('fallocate', '-V')
}

/** The sum of the counters that must be zero. */
export function violations(report: Findings): number {
  const { lost, unseen, duplicate, inconsistentOffsets, phantom, reordered } = report
  const { pollNonmonotonic, pollSkip } = report
  return (
    lost +
    unseen +
    duplicate +
    inconsistentOffsets +
    phantom +
    reordered +
    pollNonmonotonic +
    pollSkip
  )
}

function option(name: string): string | undefined {
  const at = process.argv.indexOf(`--${name}`)
  return at < 0 ? undefined : process.argv[at + 1]
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) {
  const file = option('history')
  const history = file === undefined ? undefined : createWriteStream(file)
  const seed = Number(option('seed') ?? 1)
  const record = (operation: Operation): void =>
    void history?.write(`${JSON.stringify(operation)}\n`)
  const report = await chaos(
    Number(process.argv[2] ?? 600),
    seed,
    record,
    Number(option('nodes') ?? 3),
  )
  console.log(JSON.stringify(report, undefined, 1))
  process.exitCode = violations(report) === 0 ? 0 : 1
}
