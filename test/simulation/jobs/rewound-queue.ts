// A queue of the job-controls scenario whose group is rewound. One client changes it and works on it, so the
// order of its calls is known.

import { workersGroupName } from '../../../wire/jobs.ts'
import { check } from '../service/checks.ts'
import type { ServiceClient } from '../service/service-client.ts'
import type { ServiceCluster } from '../service/service-cluster.ts'
import { ControlledQueue, remove } from './controlled-queue.ts'

const topic = 'rewound'
const group = workersGroupName(topic)
const keepMs = 365 * 86_400_000

export class RewoundQueue {
  private readonly cluster: ServiceCluster
  private readonly queue: ControlledQueue
  /** By id: the value of its last job. */
  private readonly values = new Map<string, string>()
  /** The values that were cancelled, replaced or cleared before they had completed. */
  private readonly removed = new Set<string>()

  constructor(cluster: ServiceCluster) {
    this.cluster = cluster
    this.queue = new ControlledQueue(cluster, topic, [], {
      isolation: 'takeSuspect',
      maxRecords: 20,
    })
  }

  create(): Promise<void> {
    return this.queue.create({ 'retention.bytes': '-1', 'retention.ms': '-1' })
  }

  async step(client: ServiceClient): Promise<void> {
    const { rng } = this.cluster
    for (let left = 1 + rng.int(4); left > 0; left--) {
      const [id, value] = [`${rng.int(4)}`, rng.hex(8)]
      await this.queue.commit(client, 'replace', { id, keepMs }, value)
      this.markRemoved(id)
      this.values.set(id, value)
      if (rng.chance(0.2) && (await this.queue.commit(client, 'cancel', { id })))
        this.markRemoved(id)
    }
    if (rng.chance(0.3)) await this.clear(client)
    if (rng.chance(0.3)) await this.tryRewind(client)
    await this.poll(client, rng.chance(0.2) ? 'release' : 'complete')
  }

  /** Rewinds the queue, and works until it is empty. Each job that was not removed must have completed. */
  async verify(client: ServiceClient): Promise<void> {
    while (!(await this.tryRewind(client))) await this.cluster.clock.sleep(200)
    for (;;) {
      await this.poll(client, 'complete')
      const { partitions } = await client.read('describeGroup', { group })
      const { queues } = await client.read('describeJobs', { topic })
      if (partitions.every(({ lag }) => lag === 0) && queues[0]?.scheduled === 0) break
    }
    for (const value of this.values.values())
      check(this.queue.finished.has(value), `${value} of ${topic} never ran`)
    if (this.removed.size > 0) this.cluster.count('rewound past removed jobs')
  }

  private markRemoved(id: string): void {
    const value = this.values.get(id)
    this.values.delete(id)
    if (value !== undefined && !this.queue.finished.has(value)) this.removed.add(value)
  }

  /** A fetch whose response was lost has locked jobs, which then keep their rows. */
  private async clear(client: ServiceClient): Promise<void> {
    await remove(client, 'clearJobs', { topic })
    const ids = [...this.values.keys()]
    const { jobs } = await client.read('getJobs', { topic, ids })
    ids.forEach((id, i) => {
      if (jobs[i] === null || jobs[i]?.state === 'cancelled') this.markRemoved(id)
    })
  }

  /** @returns false if records are locked */
  private async tryRewind(client: ServiceClient): Promise<boolean> {
    const fields = { group, to: 'beginning', topics: [topic] }
    return (await client.tryWrite('resetOffsets', fields, ['GROUP_NOT_EMPTY'])) !== undefined
  }

  private async poll(client: ServiceClient, ending: 'complete' | 'release'): Promise<void> {
    for (const attempt of await this.queue.fetch(client)) {
      check(!this.removed.has(attempt.value), `${attempt.value} was delivered after its removal`)
      await this.queue.end(client, attempt, ending, 0)
    }
  }
}
