// Replaced jobs, repeats without overlap, limits, deferred jobs, clearing, rewinds and runs on request, with the faults
// of the jobs scenario.

import { limitConfigKeys } from '../../../wire/jobs.ts'
import type { RunResult } from '../log-scenario.ts'
import { check, checkEqual, checkFields } from '../service/checks.ts'
import { repeat, ServiceClient } from '../service/service-client.ts'
import type { ServiceCluster, Workload } from '../service/service-cluster.ts'
import { ControlledQueue, remove } from './controlled-queue.ts'
import { tick } from './job-model.ts'
import { injectFaults, simulateJobs } from './jobs-scenario.ts'
import { RewoundQueue } from './rewound-queue.ts'

const yearMs = 365 * 86_400_000
const concurrency = 2
const [rate, perMs] = [3, 2000]
/** How far the synchronized brokers' times may differ. */
const toleranceMs = 100

export function jobControlsScenario(seed: number): Promise<RunResult> {
  return simulateJobs(seed, cluster => new JobControls(cluster))
}

class JobControls implements Workload {
  readonly clients = [
    (client: ServiceClient) => this.replace(client, 'a'),
    (client: ServiceClient) => this.replace(client, 'b'),
    (client: ServiceClient) => this.repeatTick(client),
    (client: ServiceClient) => this.clear(client),
    (client: ServiceClient) => this.replaced.poll(client),
    (client: ServiceClient) => this.replaced.poll(client),
    (client: ServiceClient) => this.cleared.poll(client),
    (client: ServiceClient) => this.rewound.step(client),
    (client: ServiceClient) => this.runNow(client),
  ].map(step => () => {
    const client = new ServiceClient(this.cluster)
    return repeat(this.cluster, 50, () => step(client))
  })
  private readonly cluster: ServiceCluster
  private readonly replaced: ControlledQueue
  private readonly cleared: ControlledQueue
  private readonly rewound: RewoundQueue
  /** It has no worker, so its waiting jobs are the runs that `runNow` has added. */
  private readonly manual: ControlledQueue
  private manualRuns = 0
  /** By value: when a client was told that the job is replaced, cancelled or cleared. */
  private readonly removedAt = new Map<string, number>()

  constructor(cluster: ServiceCluster) {
    this.cluster = cluster
    // With isolation, the broker skips cancelled jobs. Without it, each delivery counts.
    this.replaced = new ControlledQueue(
      cluster,
      'replaced',
      ['complete', 'complete', 'fail', 'accept', 'release', 'defer', 'crash'],
      { isolation: 'takeSuspect' },
    )
    this.cleared = new ControlledQueue(cluster, 'cleared', ['complete', 'complete', 'release'])
    this.rewound = new RewoundQueue(cluster)
    this.manual = new ControlledQueue(cluster, 'manual', [])
  }

  async setUp(): Promise<void> {
    await this.cleared.create({ [limitConfigKeys.concurrency]: concurrency })
    await this.replaced.create()
    await this.rewound.create()
    await this.manual.create()
    const fields = { id: tick, everyMs: yearMs }
    await this.manual.commit(new ServiceClient(this.cluster), 'repeat', fields, tick)
  }

  faults(): Promise<void> {
    return injectFaults(this.cluster)
  }

  async verify(): Promise<void> {
    const { replaced, cleared, cluster } = this
    for (const { id, value, requestedAt, receivedAt } of replaced.attempts) {
      const removedAt = this.removedAt.get(value) ?? Infinity
      check(requestedAt <= removedAt, `${value} was delivered after it was replaced or cancelled`)
      const running = replaced.lockedAt(receivedAt).filter(other => other.id === id)
      check(running.length <= 1, `two jobs of ${id ?? tick} ran at the same time`)
      if (replaced.lockedAt(removedAt).some(other => other.value === value))
        cluster.count('replaced while running')
    }
    for (const { value, requestedAt, receivedAt, deliveryCount } of cleared.attempts) {
      // A job that was running keeps its attempts.
      const isAllowed = deliveryCount > 1 || requestedAt <= (this.removedAt.get(value) ?? Infinity)
      check(isAllowed, `${value} was delivered after the queue was cleared`)
      check(
        cleared.lockedAt(receivedAt).length <= concurrency,
        'the concurrency limit was exceeded',
      )
    }
    const client = new ServiceClient(cluster)
    const { queues } = await client.read('describeJobs', { topic: this.manual.topic })
    checkFields('the runs on request', queues, [{ scheduled: 1, waiting: this.manualRuns }])
    await this.rewound.verify(client)
    await this.verifyRateAndDefer(client)
    await replaced.commit(client, 'cancel', { id: tick })
    const { jobs } = await client.read('listJobs', { topic: replaced.topic, state: 'waiting' })
    checkEqual('the waiting jobs after the last cancel', jobs, [])
  }

  /** Replaces a job a few times. The last value must run, unless it is cancelled. */
  private async replace(client: ServiceClient, id: string): Promise<void> {
    const { replaced } = this
    const { clock, rng } = this.cluster
    // A replacement with `maxDelayMs` may keep an earlier job.
    const values: string[] = []
    const removeAll = (): void => {
      for (const each of values.splice(0)) this.removedAt.set(each, clock.now())
    }
    const maxDelayRatio = rng.pick([0, 0.8])
    let value = ''
    for (let left = 2 + rng.int(4); left > 0; left--) {
      value = rng.hex(8)
      const hasMaxDelay = rng.chance(maxDelayRatio)
      const type = hasMaxDelay ? 'replaceWithMaxDelay' : 'replace'
      const fields = hasMaxDelay
        ? { id, delayMs: rng.pick([0, yearMs]), maxDelayMs: rng.pick([0, 50, 200]) }
        : { id, delayMs: rng.pick([0, 0, 5, 100]) }
      check(await replaced.commit(client, type, fields, value), `${id} was not replaced`)
      if (!hasMaxDelay) removeAll()
      values.push(value)
      if (rng.chance(0.1)) await replaced.commit(client, 'runNow', { id })
      await clock.sleep(rng.int(100))
    }
    if (rng.chance(0.3) && (await replaced.commit(client, 'cancel', { id }))) {
      removeAll()
      return
    }
    await replaced.workUntilFinished(client, value)
    const [row] = (await client.read('getJobs', { topic: replaced.topic, ids: [id] })).jobs
    if (row?.state !== 'dropped') checkFields(`the outcome of ${id}`, row, { error: value })
  }

  private async repeatTick(client: ServiceClient): Promise<void> {
    const { clock, rng } = this.cluster
    if (rng.chance(0.3)) await this.replaced.commit(client, 'cancel', { id: tick })
    const fields = { id: tick, everyMs: rng.pick([60, 90]) }
    check(
      await this.replaced.commit(client, 'repeatExclusive', fields, tick),
      'the repeat was rejected',
    )
    if (rng.chance(0.5)) await this.replaced.commit(client, 'runNow', { id: tick })
    await clock.sleep(rng.int(600))
  }

  private async runNow(client: ServiceClient): Promise<void> {
    check(await this.manual.commit(client, 'runNow', { id: tick }), 'no run was added')
    this.manualRuns++
    await this.cluster.clock.sleep(this.cluster.rng.int(300))
  }

  /** Clears some jobs. A job that is added afterwards must run, whichever requests are still in flight. */
  private async clear(client: ServiceClient): Promise<void> {
    const { cleared } = this
    const { clock, rng } = this.cluster
    const { topic } = cleared
    const values = Array.from({ length: 2 + rng.int(6) }, () => rng.hex(8))
    const jobs = values.map(value => ({
      type: 'add',
      topic,
      value: Buffer.from(value),
      id: rng.chance(0.5) ? value : undefined,
      delayMs: rng.pick([0, 0, yearMs]),
    }))
    await client.command('commitJobs', { jobs })
    await clock.sleep(rng.int(100))
    if ((await remove(client, 'clearJobs', { topic })) > 0) this.cluster.count('jobs were cleared')
    for (const value of values) this.removedAt.set(value, clock.now())
    checkFields('the cleared queue', (await client.read('describeJobs', { topic })).queues, [
      { scheduled: 0 },
    ])
    const kept = rng.hex(8)
    const fields = { id: 'kept', delayMs: rng.pick([0, 200, yearMs]) }
    check(await cleared.commit(client, 'add', fields, kept), 'a removed id was not free')
    if (fields.delayMs === yearMs)
      check(
        await cleared.commit(client, 'runNow', { id: 'kept' }),
        'a delayed job was not made due',
      )
    await cleared.workUntilFinished(client, kept)
    await remove(client, 'removeFinishedJobs', { topic, all: true })
  }

  /** Times can be compared only once the clocks agree. */
  private async verifyRateAndDefer(client: ServiceClient): Promise<void> {
    const queue = new ControlledQueue(this.cluster, 'limited', [])
    await queue.create({ [limitConfigKeys.rate]: rate, [limitConfigKeys.perMs]: perMs })
    for (let i = 0; i <= rate; i++) await queue.commit(client, 'add', {}, `${i}`)
    const deferred = new Map<string, number>()
    while (queue.attempts.length <= 2 * rate) {
      for (const attempt of await queue.fetch(client)) {
        const { value, deliveryCount } = attempt
        checkEqual(
          'the delivery count of a deferred job',
          deliveryCount,
          deferred.get(value) ?? deliveryCount,
        )
        if (await queue.end(client, attempt, 'defer', 100)) deferred.set(value, deliveryCount)
        else deferred.delete(value)
      }
    }
    queue.attempts.forEach(({ requestedAt }, i) => {
      const ms = (queue.attempts[i + rate]?.receivedAt ?? Infinity) - requestedAt
      check(ms >= perMs - toleranceMs, `${rate + 1} jobs were delivered within ${ms} ms`)
    })
  }
}
