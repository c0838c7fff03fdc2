// Brokers with `--storage` on MinIO, under load with retention and compaction. In each round all of them are killed at
// one step of a trim, their directories are deleted, and one to three brokers with new names start from the bucket.
// Usage: node dist/test/chaos/reliability/volume-loss.js [--short] [--seed N] [--json]

import { randomBytes } from 'node:crypto'
import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../../client/index.ts'
import { freePort } from '../../harness/free-port.ts'
import { backendProgram } from '../../harness/installed.ts'
import { Rng } from '../../simulation/world.ts'
import { startMinio } from '../../support/backends/minio-server.ts'
import { type BrokerProcess, startBrokerProcess } from '../../support/broker-process.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { type Suite, type SuiteOptions, suiteMain } from './suite.ts'
import { CrashProxy, type Step, steps, type Timing, timings } from './volume-loss/crash-proxy.ts'
import { Workload } from './volume-loss/workload.ts'

const brokersMax = 3
/** A step that does not happen within this time fails the run. */
const stepTimeoutMs = 180_000
/** Trims and compactions every few seconds. */
const settings = [
  '--authentication=required',
  '--log-level=warn',
  '--reclaim-bytes-min=2MiB',
  // The default window would keep the deleted records for an hour.
  '--history-ms=0',
  '--retention-check-interval-ms=500',
  '--log-cleaner-backoff-ms=500',
  '--log-cleaner-tail-bytes=16KiB',
]

export const run: Suite = options => withDirectory(directory => loseVolumes(directory, options))

async function loseVolumes(directory: string, { form, seed }: SuiteOptions): ReturnType<Suite> {
  const started = performance.now()
  const rng = new Rng(seed)
  const pick = (count: number): number => Math.floor(rng.next() * count)
  const rounds = steps.flatMap(step =>
    (form === 'long' ? timings : [timings[pick(timings.length)] as Timing]).map(timing => ({
      step,
      timing,
    })),
  )
  const program = backendProgram('minio')
  if ('skip' in program) throw new Error(program.skip)
  const minio = await startMinio(program.path)
  const proxy = await CrashProxy.start(minio.endpoint)
  const { accessKeyId, secretAccessKey } = minio.credentials
  const brokers = await Brokers.prepare(
    directory,
    `s3://${minio.bucket}/log?endpoint=${proxy.endpoint}`,
    {
      AWS_ACCESS_KEY_ID: accessKeyId,
      AWS_SECRET_ACCESS_KEY: secretAccessKey,
    },
  )
  let load: Workload | undefined
  try {
    await brokers.start(1)
    load = await Workload.start(brokers.urls, brokers.adminToken)
    let recoveryMsMax = 0
    for (const { step, timing } of rounds) {
      await load.addUser(brokers.urls[0] as string)
      const crashed = new AbortController()
      const writing = load.write(crashed.signal)
      await Promise.race([writing, sleep(pick(1000))])
      await Promise.race([writing, crashAt(proxy, step, timing, brokers)])
      crashed.abort()
      const crashedAt = performance.now()
      const count = 1 + pick(brokersMax)
      await Promise.all([writing, brokers.start(count)])
      const recoveryMs = Math.round(performance.now() - crashedAt)
      recoveryMsMax = Math.max(recoveryMsMax, recoveryMs)
      await proxy.deliverLate()
      for (const url of brokers.urls.slice(0, count)) await load.verify(url, brokers.adminToken)
      console.error(`${step} (${timing}): ${count} brokers recovered in ${recoveryMs} ms`)
      if (load.violations.length > 0) {
        load.violations.unshift(`crash at "${step}" (${timing})`)
        break
      }
    }
    const client = await connect(brokers.urls, { token: brokers.adminToken })
    const { trim } = await client.admin().describeLog()
    await client.close()
    const { counts, violations } = load
    return {
      name: 'volume-loss',
      command: `node dist/test/chaos/reliability/volume-loss.js --seed ${seed}${form === 'short' ? ' --short' : ''}`,
      seconds: Math.round((performance.now() - started) / 1000),
      counts: { crashes: brokers.crashes, ...counts, trim, violations: violations.length },
      figures: { recoveryMsMax },
      passed: violations.length === 0 && [trim, ...Object.values(counts)].every(count => count > 0),
      ...(violations.length === 0 ? {} : { notes: violations.slice(0, 10).join('; ') }),
    }
  } catch (cause) {
    throw new Error(
      `failed after ${brokers.crashes} crashes; the brokers logged:\n${brokers.logs()}`,
      { cause },
    )
  } finally {
    await load?.close()
    await brokers.crash()
    proxy.close()
    await minio.close()
  }
}

function crashAt(proxy: CrashProxy, step: Step, timing: Timing, brokers: Brokers): Promise<void> {
  const timeout = sleep(stepTimeoutMs, undefined, { ref: false }).then(() => {
    throw new Error(`the step "${step}" did not happen within ${stepTimeoutMs} ms`)
  })
  return Promise.race([proxy.crashAt(step, timing, () => brokers.crash()), timeout])
}

/** What survives a crash: the operator's secrets, and the addresses. */
class Brokers {
  readonly adminToken = `lla_${randomBytes(32).toString('base64url')}`
  readonly urls: string[] = []
  crashes = 0
  private readonly directory: string
  private readonly storage: string
  private readonly env: Readonly<Record<string, string>>
  private readonly running: BrokerProcess[] = []

  private constructor(directory: string, storage: string, env: Readonly<Record<string, string>>) {
    this.directory = directory
    this.storage = storage
    this.env = env
  }

  static async prepare(
    directory: string,
    storage: string,
    env: Readonly<Record<string, string>>,
  ): Promise<Brokers> {
    const brokers = new Brokers(directory, storage, env)
    await writeFile(join(directory, 'admin.token'), brokers.adminToken, { mode: 0o600 })
    await writeFile(join(directory, 'secret'), randomBytes(32).toString('hex'), { mode: 0o600 })
    for (let i = 0; i < brokersMax; i++) brokers.urls.push(`ws://127.0.0.1:${await freePort()}`)
    return brokers
  }

  async start(count: number): Promise<void> {
    const { directory, storage, env } = this
    const starts = this.urls.slice(0, count).map(async (url, i) => {
      const args = [
        `--storage=${storage}`,
        `--node=pod-${this.crashes}-${i}`,
        `--admin-token-file=${join(directory, 'admin.token')}`,
        `--cluster-secret-file=${join(directory, 'secret')}`,
        ...settings,
      ]
      const data = join(directory, 'volumes', String(i))
      this.running.push(
        await startBrokerProcess({ data, port: Number(new URL(url).port), args, env }),
      )
    })
    await Promise.allSettled(starts)
    await Promise.all(starts)
  }

  /** Kills all brokers at once, and deletes their directories. */
  async crash(): Promise<void> {
    await Promise.all(this.running.splice(0).map(broker => broker.kill('SIGKILL')))
    await rm(join(this.directory, 'volumes'), { recursive: true, force: true })
    this.crashes++
  }

  logs(): string {
    return this.running.map(broker => broker.stderr().slice(-4000)).join('\n')
  }
}

await suiteMain(import.meta.url, run)
