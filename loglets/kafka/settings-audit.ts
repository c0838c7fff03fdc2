// Notices when someone changes the settings of a loglet's topic. Unsafe settings are reported but do not fail
// requests: the log must stay readable, so that it can be moved.

import { sleepUnless } from '../../wire/async/abortable.ts'
import { CoalescedTask } from '../block/coalesced-task.ts'
import { auditTopics } from './admin.ts'
import type { KafkaCluster } from './cluster.ts'
import { isTransient } from './errors.ts'

const auditIntervalMs = 30_000
/** Topics per request. */
const pageSize = 500

export class SettingsAudit {
  private readonly cluster: KafkaCluster
  private readonly onProblem: (problem: string) => void
  /** By topic. */
  private readonly found = new Map<string, readonly string[]>()
  private readonly due = new Set<string>()
  private readonly task = new CoalescedTask(() => this.checkDue())
  private failure: string | undefined
  private isStarted = false

  /** `onProblem` is called when a problem appears. */
  constructor(cluster: KafkaCluster, onProblem: (problem: string) => void) {
    this.cluster = cluster
    this.onProblem = onProblem
  }

  /** Sentences that start with the remedy. */
  get problems(): readonly string[] {
    return [...this.found.values(), this.failure ?? []].flat()
  }

  /** Checks the topic now. The first call also starts periodic checks of the topics that `list` returns. */
  check(topic: string, list: () => Promise<readonly string[]>): void {
    this.due.add(topic)
    void this.task.run()
    if (!this.isStarted) void this.run(list)
    this.isStarted = true
  }

  forget(topic: string): void {
    this.found.delete(topic)
  }

  /** Never rejects. Lists the topics only once, because Kafka can only list those of the whole cluster. */
  private async run(list: () => Promise<readonly string[]>): Promise<void> {
    const { clock, closed } = this.cluster
    let listed: readonly string[] | undefined
    while (!closed.aborted) {
      if (listed === undefined) {
        listed = await list().catch(error => this.onFailure(error))
        for (const topic of listed ?? []) this.due.add(topic)
      }
      await this.task.run()
      await sleepUnless(clock, auditIntervalMs, closed)
      for (const topic of this.found.keys()) this.due.add(topic)
    }
  }

  private async checkDue(): Promise<void> {
    const { cluster, due, found } = this
    try {
      while (due.size > 0) {
        const topics = [...due].slice(0, pageSize)
        const results = await auditTopics(cluster, topics)
        this.failure = undefined
        for (const topic of topics) {
          const problems = results.get(topic)
          for (const problem of problems ?? [])
            if (!found.get(topic)?.includes(problem)) this.onProblem(problem)
          // A node may not know a new topic yet, so an unknown topic gets a second check.
          if (problems === undefined && found.has(topic)) found.delete(topic)
          else found.set(topic, problems ?? [])
          due.delete(topic)
        }
      }
    } catch (error) {
      this.onFailure(error)
    }
  }

  /** After a transient error, the topics stay due for the next round. */
  private onFailure(error: unknown): undefined {
    if (!isTransient(error) && !this.cluster.closed.aborted) this.failure = (error as Error).message
  }
}
