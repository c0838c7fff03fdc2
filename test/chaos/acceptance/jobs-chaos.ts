// Runs jobs on three node processes while workers and nodes are killed. One job in a hundred always throws, and ten
// crash their worker. Each healthy job must have its effects exactly once, and each bad one must be listed as failed.
// Usage: node jobs-chaos.js [JOBS=100000]
//
//   add (a tenth with ids, a tenth delayed) ──► 4 worker processes ──► transaction: a record, a row and the ack

import { type ChildProcess, spawn } from 'node:child_process'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { type Client, connect, type Jobs } from '../../../client/index.ts'
import { forEachConcurrent } from '../../../wire/async/map-concurrent.ts'
import { type ClusterOfProcesses, withCluster } from '../../support/cluster.ts'

const workersCount = 4
/** The jobs are added in this many steps, with a fault during each. */
const steps = 12
const crashedByJob = 3
/** The compiled file, even if a test runner loads this module as TypeScript. */
const program = fileURLToPath(import.meta.url).replace(
  /\/test\/chaos\/acceptance\/jobs-chaos\.ts$/,
  '/dist/test/chaos/acceptance/jobs-chaos.js',
)

interface Task {
  readonly n: number
  readonly kind: 'healthy' | 'throwing' | 'crashing'
}

export interface JobsReport {
  readonly jobs: number
  readonly completed: number
  readonly failed: number
  /** Each of these must be 0. */
  readonly faults: {
    readonly healthyWithoutEffect: number
    readonly repeatedEffects: number
    readonly healthyFailed: number
    readonly badNotListedOnce: number
    readonly wrongRows: number
    readonly wrongStates: number
  }
  readonly workerKills: number
  readonly crashesByJobs: number
  readonly nodeKills: number
  readonly seconds: number
}

/** `crashing` jobs crash their worker. */
export function jobsChaos(count: number, crashing = 10): Promise<JobsReport> {
  const crashEvery = Math.floor(count / crashing)
  const tasks = Array.from({ length: count }, (_, n): Task => {
    if (n % crashEvery === 5 && n < crashEvery * crashing) return { n, kind: 'crashing' }
    return { n, kind: n % 200 === 1 || n % 200 === 110 ? 'throwing' : 'healthy' }
  })
  return withCluster((cluster, client) => run(cluster, client, tasks))
}

const idOf = ({ n }: Task): string | undefined => (n % 10 === 0 ? `task-${n}` : undefined)

async function run(
  cluster: ClusterOfProcesses,
  client: Client,
  tasks: readonly Task[],
): Promise<JobsReport> {
  const startedAt = performance.now()
  await client.admin().createTable('done')
  const jobs = client.jobs<Task>('tasks')
  const workers = new Workers(cluster.urls)
  let [workerKills, nodeKills] = [0, 0]
  const add = async (task: Task): Promise<void> => {
    const id = idOf(task)
    await jobs.add(task, {
      ...(id !== undefined && { id }),
      ...(task.n % 20 < 2 && { delayMs: task.n % 3000 }),
    })
  }
  try {
    for (let step = 0; step < steps; step++) {
      const [from, to] = [step, step + 1].map(i => Math.floor((i * tasks.length) / steps))
      const adding = forEachConcurrent(tasks.slice(from, to), 64, add)
      await sleep(300)
      if (step % 2 === 0) {
        workers.kill(workerKills++ % workersCount)
        await sleep(1000)
      } else {
        const node = nodeKills++ % 3
        await cluster.kill(node)
        await sleep(1500)
        await cluster.startNode(node)
      }
      await adding
    }
    for (let unfinished = 1; unfinished > 0; await sleep(200)) {
      workers.check()
      const { scheduled, waiting, running } = await jobs.counts()
      unfinished = scheduled + waiting + running
    }
  } finally {
    workers.stop()
  }
  const seconds = Math.round((performance.now() - startedAt) / 1000)
  return {
    ...(await check(client, jobs, tasks)),
    workerKills,
    crashesByJobs: workers.crashes,
    nodeKills,
    seconds,
  }
}

/** Restarts each worker that ends, as a supervisor would. */
class Workers {
  crashes = 0
  private readonly children: ChildProcess[] = []
  private failure: string | undefined
  private isStopped = false

  constructor(urls: readonly string[]) {
    const start = (i: number): void => {
      const child = spawn(process.execPath, [program, 'worker', urls.join()], {
        stdio: ['ignore', 'ignore', 'inherit'],
      })
      this.children[i] = child
      child.on('exit', code => {
        if (code === crashedByJob) this.crashes++
        // Null if a signal killed it.
        else if (code !== null) this.failure = `a worker exited with code ${code}`
        if (!this.isStopped && this.failure === undefined) start(i)
      })
    }
    for (let i = 0; i < workersCount; i++) start(i)
  }

  kill(i: number): void {
    this.children[i]?.kill('SIGKILL')
  }

  /** @throws if a worker has stopped with an error */
  check(): void {
    if (this.failure !== undefined) throw new Error(this.failure)
  }

  stop(): void {
    this.isStopped = true
    for (const child of this.children) child.kill('SIGKILL')
  }
}

async function check(client: Client, jobs: Jobs<Task>, tasks: readonly Task[]) {
  const [effects, failures] = [tasks.map(() => 0), tasks.map(() => 0)]
  const increment = (counts: number[], n: unknown): void => {
    counts[Number(n)] = (counts[Number(n)] ?? 0) + 1
  }
  for await (const { value } of client.read('effects', { from: 'beginning', until: 'end' }))
    increment(effects, value)
  for await (const { value } of jobs.list('failed')) increment(failures, value?.n)
  const rows = new Set<number>()
  for await (const { key } of client.table('done').list()) rows.add(Number(key))
  let wrongStates = 0
  await forEachConcurrent(tasks.filter(idOf), 64, async task => {
    const { state, result } = (await jobs.get(idOf(task) as string)) ?? {}
    if (task.kind === 'healthy' ? state !== 'completed' || result !== task.n : state !== 'failed')
      wrongStates++
  })
  const countOf = (isCounted: (n: number, isHealthy: boolean) => boolean): number =>
    tasks.filter(({ n, kind }) => isCounted(n, kind === 'healthy')).length
  return {
    jobs: tasks.length,
    completed: countOf(n => effects[n] === 1),
    failed: (await jobs.counts()).failed,
    faults: {
      healthyWithoutEffect: countOf((n, isHealthy) => isHealthy && effects[n] === 0),
      repeatedEffects: countOf((n, isHealthy) => (effects[n] as number) > Number(isHealthy)),
      healthyFailed: countOf((n, isHealthy) => isHealthy && failures[n] !== 0),
      badNotListedOnce: countOf((n, isHealthy) => !isHealthy && failures[n] !== 1),
      wrongRows: countOf((n, isHealthy) => rows.has(n) !== isHealthy),
      wrongStates,
    },
  }
}

/** Runs until it is killed. */
async function worker(urls: readonly string[]): Promise<void> {
  const client = await connect(urls)
  const done = client.table('done')
  await client.jobs<Task>('tasks').work(
    async job => {
      const { n, kind } = job.value
      if (kind === 'crashing') process.exit(crashedByJob)
      if (kind === 'throwing') throw new Error('this job always fails')
      await client.transaction(tx => {
        tx.send('effects', { value: String(n) })
        tx.put(done, String(n), 'done')
        tx.ack(job, { result: n })
      })
    },
    { concurrency: 32, attempts: 3, backoffMs: 100, recordLockDurationMs: 3000, onError: () => {} },
  )
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) {
  if (process.argv[2] === 'worker') await worker((process.argv[3] ?? '').split(','))
  else {
    const report = await jobsChaos(Number(process.argv[2] ?? 100_000))
    process.stdout.write(`${JSON.stringify(report, null, 2)}\n`)
    if (Object.values(report.faults).some(count => count > 0)) process.exitCode = 1
  }
}
