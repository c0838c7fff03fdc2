// Waits for the end of jobs. Concurrent waits share long polls, whose number is bounded, so that thousands of them
// leave the connection's request slots to the workers.

import { type Frame, nextLoopIteration, onAbort } from '../../wire/index.ts'
import { isFinished, type JobDescription, jobLimits } from '../../wire/jobs.ts'
import type { Connection } from '../connection/connection.ts'

interface Waiter {
  readonly topic: string
  readonly id: string
  readonly signal: AbortSignal | undefined
  resolve(job: JobDescription | undefined): void
  reject(error: unknown): void
}

const pollsMax = 32
const pollMs = 1000

export class JobResults {
  readonly #getJobs: (fields: Frame) => Promise<Frame>
  readonly #isOutage: (error: unknown) => boolean
  readonly #connection: Connection
  /** The waiters that are in no poll, by topic. A topic and a waiter go to the end after their poll. */
  readonly #queued = new Map<string, Waiter[]>()
  #polls = 0
  #isScheduled = false

  constructor(
    getJobs: (fields: Frame) => Promise<Frame>,
    isOutage: (error: unknown) => boolean,
    connection: Connection,
  ) {
    this.#connection = connection
    this.#isOutage = isOutage
    this.#getJobs = getJobs
  }

  /** Resolves once the job has finished or if it repeats, and with undefined if no job has this id. */
  wait(topic: string, id: string, signal?: AbortSignal): Promise<JobDescription | undefined> {
    let abort = (): void => {}
    return new Promise<JobDescription | undefined>((resolve, reject) => {
      abort = () => reject(signal?.reason as Error)
      onAbort(signal, abort)
      this.#enqueue({ topic, id, signal, resolve, reject })
    }).finally(() => signal?.removeEventListener('abort', abort))
  }

  /** Once a broker has stopped reading requests, it resumes at half of its limit. Without a link, that is unknown. */
  get #pollsMax(): number {
    const requestsMax = this.#connection.limits?.requestsInFlightMax ?? 1
    return Math.min(pollsMax, Math.ceil(requestsMax / 4))
  }

  #enqueue(waiter: Waiter): void {
    if (waiter.signal?.aborted) waiter.reject(waiter.signal.reason)
    else if (this.#queued.get(waiter.topic)?.push(waiter) === undefined)
      this.#queued.set(waiter.topic, [waiter])
    this.#schedule()
  }

  #schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    void nextLoopIteration().then(() => {
      this.#isScheduled = false
      for (const [topic, waiters] of this.#queued) {
        if (this.#polls >= this.#pollsMax) return
        this.#queued.delete(topic)
        void this.#poll(topic, waiters.splice(0, jobLimits.jobIdsPerRequestMax))
        if (waiters.length > 0) this.#queued.set(topic, waiters)
      }
    })
  }

  /** Never rejects. */
  async #poll(topic: string, waiters: readonly Waiter[]): Promise<void> {
    this.#polls++
    // The last poll is short, so that new waiters do not wait for a long one to end.
    const maxWaitMs = this.#polls >= this.#pollsMax ? pollMs / 20 : pollMs
    try {
      const response = await this.#getJobs({ topic, ids: waiters.map(({ id }) => id), maxWaitMs })
      const jobs = response['jobs'] as readonly (JobDescription | null)[]
      waiters.forEach((waiter, i) => {
        const job = jobs[i]
        if (job === null || (job !== undefined && (isFinished(job) || job.repeats)))
          waiter.resolve(job ?? undefined)
        else this.#enqueue(waiter)
      })
    } catch (error) {
      for (const waiter of waiters) {
        if (this.#isOutage(error)) this.#enqueue(waiter)
        else waiter.reject(error)
      }
    }
    this.#polls--
    this.#schedule()
  }
}
