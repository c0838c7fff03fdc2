// Replaced jobs, repeats without overlap, limits, deferred jobs and clearing, with the faults of the jobs scenario.

import type { Frame } from '../../../wire/frames/frame.ts'
import { limitConfigKeys } from '../../../wire/jobs.ts'
import type { RunResult } from '../log-scenario.ts'
import { check, checkEqual, checkFields } from '../service/checks.ts'
import { repeat, ServiceClient } from '../service/service-client.ts'
import type { ServiceCluster, Workload } from '../service/service-cluster.ts'
import { ControlledQueue } from './controlled-queue.ts'
import { tick } from './job-model.ts'
import { injectFaults, simulateJobs } from './jobs-scenario.ts'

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
  ].map(step => () => {
    const client = new ServiceClient(this.cluster)
    return repeat(this.cluster, 50, () => step(client))
  })
  private readonly cluster: ServiceCluster
  private readonly replaced: ControlledQueue
  private readonly cleared: ControlledQueue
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
  }

  async setUp(): Promise<void> {
    await this.cleared.create({ [limitConfigKeys.concurrency]: concurrency })
    await this.replaced.create()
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
    await this.verifyRateAndDefer(client)
    await replaced.commit(client, 'cancel', { id: tick })
    const { jobs } = await client.read('listJobs', { topic: replaced.topic, state: 'waiting' })
    checkEqual('the waiting jobs after the last cancel', jobs, [])
  }

  /** Replaces a job a few times. The last value must run, unless it is cancelled. */
  private async replace(client: ServiceClient, id: string): Promise<void> {
    const { replaced } = this
    const { clock, rng } = this.cluster
    let value = ''
    for (let left = 2 + rng.int(4); left > 0; left--) {
      const next = rng.hex(8)
      const fields = { id, delayMs: rng.pick([0, 0, 5, 100]) }
      check(await replaced.commit(client, 'replace', fields, next), `${id} was not replaced`)
      this.removedAt.set(value, clock.now())
      value = next
      await clock.sleep(rng.int(100))
    }
    if (rng.chance(0.3) && (await replaced.commit(client, 'cancel', { id }))) {
      this.removedAt.set(value, clock.now())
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
    await clock.sleep(rng.int(600))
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
      delayMs: rng.pick([0, 0, 365 * 86_400_000]),
    }))
    await client.command('commitJobs', { jobs })
    await clock.sleep(rng.int(100))
    if ((await remove(client, 'clearJobs', { topic })) > 0) this.cluster.count('jobs were cleared')
    for (const value of values) this.removedAt.set(value, clock.now())
    checkFields('the cleared queue', (await client.read('describeJobs', { topic })).queues, [
      { scheduled: 0 },
    ])
    const kept = rng.hex(8)
    const fields = { id: 'kept', delayMs: rng.pick([0, 200]) }
    check(await cleared.commit(client, 'add', fields, kept), 'a removed id was not free')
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

async function remove(
  client: ServiceClient,
  op: 'clearJobs' | 'removeFinishedJobs',
  fields: Frame,
): Promise<number> {
  let response = await client.write(op, fields)
  while (response.cursor) response = await client.write(op, { ...fields, cursor: response.cursor })
  return response.count
}
