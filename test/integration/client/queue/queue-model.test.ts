// Random handlers (fast, slow, throwing, hanging, crashing) on workers that crash and close, with two queues in each.
// Every healthy job must finish, and every bad one must be counted and reported once its attempts are used up.

import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it } from 'vitest'
import type { QueueRecord } from '../../../../client/index.ts'
import { Rng } from '../../../simulation/world.ts'
import { testSeed } from '../../../support/seed.ts'
import { until } from '../../../support/until.ts'
import { useMemoryBroker } from '../memory-broker.ts'
import { never, startWorkerProcess, type WorkerProcess } from './worker-process.ts'

const { broker, client } = useMemoryBroker()
const topics = ['a', 'b']
const jobsPerTopic = 60

/** `kill` and `close` are healthy jobs, during whose first run the worker is killed or closed. */
type Kind = 'fast' | 'slow' | 'throw' | 'hang' | 'crash' | 'kill' | 'close'
const badKinds: readonly Kind[] = ['throw', 'hang', 'crash']

interface Job {
  readonly kind: Kind
  runs: number
  isFinished: boolean
}

class Model {
  readonly jobs = new Map<string, Job>()
  /** The jobs that were reported as dead-lettered or dropped. */
  readonly reported = new Set<string>()
  isStopped = false
  private readonly rng: Rng
  private readonly limit: number
  private readonly deadLetter: { readonly deadLetter?: string }

  constructor(seed: number, limit: number, hasDeadLetter: boolean) {
    this.rng = new Rng(seed)
    this.limit = limit
    this.deadLetter = hasDeadLetter ? { deadLetter: 'dead' } : {}
    for (const topic of topics) {
      const faults: Kind[] = ['crash', 'hang', 'kill', 'close', 'throw', 'throw']
      const faultAt = new Map(faults.map((kind, i) => [i + faults.length * this.rng.int(10), kind]))
      for (let offset = 0; offset < jobsPerTopic; offset++) {
        const kind = faultAt.get(offset) ?? (this.rng.chance(0.2) ? 'slow' : 'fast')
        this.jobs.set(`${topic}/${offset}`, { kind, runs: 0, isFinished: false })
      }
    }
  }

  /** Restarts a worker whenever it ends. */
  async supervise(workers: Set<WorkerProcess>): Promise<void> {
    while (!this.isStopped) {
      const worker = await startWorkerProcess(broker().port)
      if (this.isStopped) return
      workers.add(worker)
      const results = await Promise.allSettled(topics.map(topic => this.work(worker, topic)))
      if (worker.isCrashed()) continue
      // A close may reach its deadline while acknowledgments are in flight.
      for (const result of results) {
        if (result.status === 'rejected')
          expect(result.reason).toMatchObject({ code: 'OUTCOME_UNKNOWN' })
      }
    }
  }

  private async work(worker: WorkerProcess, topic: string): Promise<void> {
    const { rng } = this
    const queue = worker.client.queue({
      group: `${topic}.workers`,
      topics: topic,
      autoOffsetReset: 'earliest',
      recordLockDurationMs: 1000,
      maxProcessingMs: 1500,
      deliveryCountLimit: this.limit,
      ...this.deadLetter,
      ...(rng.chance(0.3) && { maxRecords: 20 }),
      onError: (_, { offset, outcome }) =>
        outcome !== 'retry' && this.reported.add(`${topic}/${offset}`),
    })
    const handle = (record: QueueRecord<string>) => this.handle(worker, record)
    if (rng.chance(0.7))
      return queue.run(handle, { concurrency: rng.pick([1, 4, 30]), retry: { backoffMs: 1 } })
    for await (const record of queue) {
      const settled = handle(record).then(
        () => void record.ack(),
        () => void record.nack(),
      )
      await Promise.race([
        settled,
        new Promise(resolve => record.signal.addEventListener('abort', resolve)),
      ])
    }
  }

  private async handle(
    worker: WorkerProcess,
    { topic, offset }: QueueRecord<string>,
  ): Promise<void> {
    const job = this.jobs.get(`${topic}/${offset}`) as Job
    const isFirst = ++job.runs === 1
    if (job.kind === 'throw') throw new Error('failed')
    if (job.kind === 'hang') return never()
    if (job.kind === 'close' && isFirst)
      void worker.client.close({ timeoutMs: this.rng.pick([400, 2000]) })
    if (job.kind !== 'fast') await sleep(this.rng.int(120))
    if (job.kind === 'crash' || (job.kind === 'kill' && isFirst)) worker.crash()
    if (worker.isCrashed()) return never()
    job.isFinished = true
  }
}

it.each([
  { limit: 1, hasDeadLetter: true },
  { limit: 1, hasDeadLetter: false },
  { limit: 2, hasDeadLetter: true },
  { limit: 3, hasDeadLetter: false },
])('only bad jobs fail, with %o', async ({ limit, hasDeadLetter }) => {
  const model = new Model(testSeed * 10 + limit * 2 + Number(hasDeadLetter), limit, hasDeadLetter)
  const one = await client()
  await one.admin().createTopic('dead')
  const producer = one.producer()
  for (const id of model.jobs.keys()) await producer.send(id.split('/')[0] as string, { value: id })
  const workers = new Set<WorkerProcess>()
  const supervisors = Promise.all([1, 2, 3].map(() => model.supervise(workers)))
  const partitions = () =>
    topics.flatMap(topic => [
      ...(broker().broker.shareGroup(`${topic}.workers`)?.partitions.values() ?? []),
    ])
  await until(
    () => partitions().filter(({ start }) => start === jobsPerTopic).length === topics.length,
  )
  model.isStopped = true
  await Promise.all([...workers].map(({ client }) => client.close({ timeoutMs: 2000 })))
  await supervisors

  const jobs = [...model.jobs]
  // A job whose worker is killed while it runs alone on its last attempt cannot be told from one that crashed it.
  const isBad = ({ kind, isFinished }: Job) =>
    badKinds.includes(kind) || (kind === 'kill' && limit === 1 && !isFinished)
  const bad = jobs.filter(([, job]) => isBad(job)).map(([id]) => id)
  expect(jobs.filter(([, job]) => !isBad(job) && !job.isFinished)).toEqual([])
  expect(jobs.filter(([, job]) => isBad(job) && job.runs < limit)).toEqual([])
  expect([...model.reported].filter(id => !bad.includes(id))).toEqual([])
  // A crash can lose the report of a failure that the broker has counted.
  expect(model.reported.size).toBeGreaterThan(bad.length / 2)
  const total = (counter: 'acknowledged' | 'archived' | 'deadLettered') =>
    partitions().reduce((sum, partition) => sum + partition[counter], 0)
  expect([total('acknowledged'), total('deadLettered'), total('archived')]).toEqual([
    jobs.length - bad.length,
    hasDeadLetter ? bad.length : 0,
    hasDeadLetter ? 0 : bad.length,
  ])
  const letters: unknown[] = []
  for await (const { value } of one.read('dead', { from: 'beginning', until: 'end' }))
    letters.push(value)
  expect(letters.map(String).sort()).toEqual(hasDeadLetter ? bad.sort() : [])
})
