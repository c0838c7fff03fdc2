// Jobs through the protocol, with retention, clock jumps and snapshots. job-model.ts has the checks of the history.
//
//   faults ── clocks are synchronized ── the queue drains ── rows expire ── compare ── delete, restore ── compare

import { sections } from '../../../broker/applications/jobs/state/rows.ts'
import { parseTopicStatePage } from '../../../broker/core/snapshot/rows.ts'
import { unpackFrame } from '../../../wire/frames/frame.ts'
import { jobsConfigKey, type ListedState } from '../../../wire/jobs.ts'
import type { RunResult } from '../log-scenario.ts'
import { check, checkEqual, checkFields } from '../service/checks.ts'
import { repeat, ServiceClient } from '../service/service-client.ts'
import { type ServiceCluster, simulateServices, type Workload } from '../service/service-cluster.ts'
import { type Archive, restoreSnapshot, takeSnapshot } from '../service/snapshot-client.ts'
import { cleaningSettings } from '../sim-broker.ts'
import { JobProducer, JobWorker, resolveFailures, textOf } from './job-clients.ts'
import {
  everyMs,
  failedTopic,
  group,
  JobModel,
  type ModelJob,
  resolutionOf,
  tick,
  topic,
} from './job-model.ts'

const hourMs = 3_600_000

export function jobsScenario(seed: number): Promise<RunResult> {
  return simulateJobs(seed, cluster => new Jobs(cluster))
}

export function simulateJobs(
  seed: number,
  workload: (cluster: ServiceCluster) => Workload,
): Promise<RunResult> {
  return simulateServices(seed, {
    // Brokers follow each clock jump, which is the worst case for schedules.
    settings: { ...cleaningSettings, clockJumpMaxMs: 20 * hourMs },
    logLines: {
      'a repeating job was late': [],
      'scheduled jobs were deleted with their topic': [],
    },
    hasLaggingBroker: seed % 4 < 2,
    workload,
  })
}

/** Faults and clock jumps. All clocks agree afterwards. */
export async function injectFaults(cluster: ServiceCluster): Promise<void> {
  const { clock, machines, rng } = cluster
  let highest = 0
  for (let rounds = 4 + rng.int(4); rounds > 0; rounds--) {
    await clock.sleep(50 + rng.next() * 600)
    if (rng.chance(0.3)) rng.pick(machines.nodes).wallMs += rng.int(2000) - 1000
    highest = Math.max(highest, ...machines.nodes.map(({ wallMs }) => wallMs))
    await cluster.injectFault()
    highest = Math.max(highest, ...machines.nodes.map(({ wallMs }) => wallMs))
  }
  // Log time never goes back, so it would stand still until the slowest clock has caught up.
  for (const node of machines.nodes) node.wallMs = highest
}

class Jobs implements Workload {
  readonly clients = [
    () => this.producer().addMany(),
    () => this.producer().addMany(),
    () => this.producer().addAndCancel(),
    () => new JobWorker(this.cluster, this.model).run(),
    () => new JobWorker(this.cluster, this.model).run(),
    () => repeat(this.cluster, 300, () => resolveFailures(this.cluster)),
    () => this.backUp(),
  ]
  private readonly cluster: ServiceCluster
  private readonly client: ServiceClient
  private readonly model = new JobModel()
  private archive: Archive | undefined

  constructor(cluster: ServiceCluster) {
    this.cluster = cluster
    this.client = new ServiceClient(cluster)
  }

  async setUp(): Promise<void> {
    const { client } = this
    for (const [name, role, partitions] of [
      [topic, 'true', 2],
      [failedTopic, 'failed', 1],
    ] as const) {
      const config = { [jobsConfigKey]: role, 'retention.bytes': '1' }
      const fields = { topic: name, partitions, config, ifNotExists: true }
      // The feature level may not be finalized yet.
      await client.write('createTopic', fields, ['UNSUPPORTED_VERSION'])
    }
    checkFields('openJobs', await client.write('openJobs', { topic, worker: true }), {
      keepsUnfinished: true,
    })
    const jobs = [{ type: 'repeat', topic, id: tick, value: Buffer.from(tick), everyMs }]
    await client.command('commitJobs', { jobs })
    const [listed] = (await client.read('listJobs', { topic, state: 'scheduled' })).jobs
    check(listed !== undefined, 'the repeating job is not listed')
    this.model.tickAt = listed.time
  }

  faults(): Promise<void> {
    return injectFaults(this.cluster)
  }

  async verify(): Promise<void> {
    const { client, cluster, model } = this
    const cancel = { jobs: [{ type: 'cancel', topic, id: tick }] }
    checkEqual('cancelling the repeating job', (await client.command('commitJobs', cancel)).jobs, [
      true,
    ])
    await this.drain()
    const { partitions } = await client.read('describeTopic', { topic })
    model.verify(partitions.map(({ endOffset }) => endOffset))
    if (partitions.some(({ startOffset }) => startOffset > 0)) cluster.count('jobs were trimmed')
    this.verifyArchive()

    const producer = this.producer()
    const [cancelled, ...waiting] = (await producer.add(
      { id: 'cancelled' },
      { id: 'waiting', expires: true },
      {},
    )) as [ModelJob, ...ModelJob[]]
    check(await producer.cancel(cancelled), 'a waiting job was not cancelled')
    await this.expireRows()
    await this.compare(waiting)

    const archive = await takeSnapshot(cluster)
    for (const name of [topic, failedTopic]) await client.command('deleteTopic', { topic: name })
    await client.write('deleteGroup', { group })
    await restoreSnapshot(cluster, archive, 'restored', '')
    await this.compare(waiting)
  }

  private producer(): JobProducer {
    return new JobProducer(this.cluster, this.model)
  }

  private async backUp(): Promise<void> {
    await this.cluster.clock.latency(2500)
    this.archive = await takeSnapshot(this.cluster)
  }

  private get distantJobs(): readonly ModelJob[] {
    const jobs = [...this.model.jobs.values()]
    return jobs.filter(({ isDistant, cancelledLsn }) => isDistant && cancelledLsn === undefined)
  }

  /** Works until only the distant jobs and the failures that stay are left. */
  private async drain(): Promise<void> {
    const worker = new JobWorker(this.cluster, this.model)
    for (;;) {
      await resolveFailures(this.cluster)
      const { queues } = await this.client.read('describeJobs', { topic })
      const { partitions } = await this.client.read('describeGroup', { group })
      const isDelivered = (queues[0]?.scheduled ?? 0) <= this.distantJobs.length
      if (isDelivered && partitions.every(({ lag }) => lag === 0)) return
      await worker.poll()
    }
  }

  /** A snapshot that was taken during deliveries has each job either as a schedule or as a record. */
  private verifyArchive(): void {
    const { archive, model } = this
    check(archive !== undefined, 'no snapshot was taken')
    const scheduled = archive.pages
      .flatMap(({ kind, page }) => (kind === 'topicState' ? parseTopicStatePage(page).items : []))
      .map(item => item as readonly [Uint8Array, Uint8Array])
      .filter(([key]) => key[0] === sections.due)
      .map(([, row]) => textOf(unpackFrame(row)['value'] as Uint8Array))
    const ends = archive.partitions.filter(each => each.topic === topic).map(({ end }) => end)
    for (const { value, addedLsn, cancelledLsn } of model.jobs.values()) {
      if (cancelledLsn !== undefined) continue
      const isAppended = model
        .recordsOf(value)
        .some(({ partition, offset }) => offset < (ends[partition] ?? 0))
      const copies = scheduled.filter(each => each === value).length + Number(isAppended)
      checkEqual(`the archived copies of ${value}`, copies, Number(addedLsn < archive.position))
    }
  }

  /** Moves the clocks past the next check of each row, and waits for the rows that must expire. */
  private async expireRows(): Promise<void> {
    const { cluster, model } = this
    for (const node of cluster.machines.nodes) node.wallMs += 2 * hourMs
    for (const job of model.jobs.values()) {
      if (job.id === undefined || model.rowOf(job) !== null) continue
      while ((await this.client.read('getJobs', { topic, ids: [job.id] })).jobs[0] !== null)
        await cluster.clock.sleep(200)
      cluster.count('row expired')
    }
  }

  /** Compares the counts, lists and rows with the model. */
  private async compare(waiting: readonly ModelJob[]): Promise<void> {
    const { client, model } = this
    const expected = {
      scheduled: this.distantJobs,
      waiting,
      running: [],
      failed: model.failures.filter(({ failedOffset }) => !resolutionOf(failedOffset)),
    }
    const { queues } = await client.read('describeJobs')
    for (const [state, jobs] of Object.entries(expected)) {
      checkFields(`the number of ${state} jobs`, queues, [{ topic, [state]: jobs.length }])
      const values = jobs.map(({ value }) => value).sort()
      checkEqual(`the ${state} jobs`, await this.list(state as ListedState), values)
    }
    // The last job that was added with each id.
    const jobs = [...model.jobs.values()].sort((a, b) => a.addedLsn - b.addedLsn)
    for (const [id, job] of new Map(jobs.map(each => [each.id, each]))) {
      if (id === undefined) continue
      const [row] = (await client.read('getJobs', { topic, ids: [id] })).jobs
      checkFields(`the row of ${id}`, row, model.rowOf(job))
    }
  }

  private async list(state: ListedState): Promise<readonly string[]> {
    const values: string[] = []
    let cursor: string | undefined
    do {
      const limit = 1 + this.cluster.rng.int(5)
      const page = await this.client.read('listJobs', { topic, state, cursor, limit })
      values.push(...page.jobs.map(({ value }) => textOf(value)))
      cursor = page.cursor
    } while (cursor !== undefined)
    return values.sort()
  }
}
