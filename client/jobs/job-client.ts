// What all job queues of one client share: their requests, their producer, and the topics that are known to exist.

import { encodeUtf8, type Frame } from '../../wire/index.ts'
import { warnOnce } from '../../wire/text/did-you-mean.ts'
import { isMissingTopic, isTransient } from '../base/failures.ts'
import { Notifier } from '../base/notifier.ts'
import type { Committer } from '../commit/committer.ts'
import type { CallOptions, Connection } from '../connection/connection.ts'
import { MetadataCache } from '../connection/metadata-cache.ts'
import type { DeadLetters, QueueDeadLetters } from '../consumer/dead-letter.ts'
import type { Producer } from '../producer/producer.ts'
import type { Queue } from '../queue/queue.ts'
import type { QueueOptions } from '../queue/queue-options.ts'
import { JobResults } from './job-results.ts'

/** An element of the `jobs` field of `commitJobs`. */
export type JobAction = Frame & { readonly type: string; readonly topic: string }

export interface JobClientOptions {
  readonly connection: Connection
  readonly committer: Committer
  readonly deadLetters: DeadLetters
  newProducer(metadata: MetadataCache): Producer
  newQueue(options: QueueOptions, deadLetters: QueueDeadLetters): Queue<unknown, unknown>
}

const openTopicsMax = 1000

export class JobClient {
  readonly options: JobClientOptions
  readonly results: JobResults
  /** True once the topic is open. */
  readonly #opened = new Map<string, Promise<void> | true>()
  #waitingWrites = 0
  readonly #sent = new Notifier()
  #producer: Producer | undefined

  constructor(options: JobClientOptions) {
    this.options = options
    this.results = new JobResults(
      fields => this.call('getJobs', fields),
      error => this.isOutage(error),
      options.connection,
    )
  }

  /** If a topic was deleted, this producer creates it as a topic of jobs again. */
  get producer(): Producer {
    const create = (topic: string): Promise<void> => this.reopen(topic, false)
    this.#producer ??= this.options.newProducer(new MetadataCache(this.options.connection, create))
    return this.#producer
  }

  /** Creates the missing topics, whatever this client knows about them. A worker also needs that of failed jobs. */
  async reopen(topic: string, worker: boolean): Promise<void> {
    const timeoutMs = this.options.committer.deliveryTimeoutMs
    const response = await this.call('openJobs', { topic, worker }, { timeoutMs })
    const { keepsUnfinished, retentionMs, retentionBytes } = response
    if (keepsUnfinished === true || (retentionMs === -1 && retentionBytes === -1)) return
    warnOnce(
      'jobs',
      topic,
      () =>
        `${topic} was not created as a topic of jobs, so its retention (retention.ms=${String(retentionMs)}, ` +
        `retention.bytes=${String(retentionBytes)}) also deletes unfinished jobs. ` +
        `To keep them: logloom topic alter ${topic} --config logloom.jobs=true`,
    )
  }

  /** Runs a write that adds jobs to these topics. If one of them was deleted, it is created again. */
  withOpen<R>(topics: readonly string[], write: () => Promise<R>): Promise<R> {
    return this.#afterOpening(topics, write).catch((error: unknown) => {
      if (topics.length === 0 || !isMissingTopic(error)) throw error
      for (const name of topics) if (this.#opened.get(name) === true) this.#opened.delete(name)
      return this.#afterOpening(topics, write)
    })
  }

  /** Runs a write after the earlier ones to the topic, without creating the topic. */
  inOrder<R>(topic: string, write: () => Promise<R>): Promise<R> {
    const known = this.#opened.get(topic)
    return this.#after(known === undefined || known === true ? [] : [known], write)
  }

  /** Resolves once no write waits for its topic, so that closing the producers flushes all of them. */
  async whenSent(): Promise<void> {
    while (this.#waitingWrites > 0) await this.#sent.wait()
  }

  /** Like {@link withOpen}, for actions. With tracing, new jobs carry the context of a span to their workers. */
  write<R>(
    actions: readonly JobAction[],
    send: (actions: readonly JobAction[]) => Promise<R>,
  ): Promise<R> {
    const topics = actions.filter(action => 'value' in action).map(({ topic }) => topic)
    const span =
      topics.length === 0 ? undefined : this.options.connection.tracing?.sendAtomic(topics)
    const headers = (
      span?.headersOf(undefined) as readonly (readonly [string, string])[] | undefined
    )?.map(([name, value]) => [name, encodeUtf8(value)])
    const traced = headers
      ? actions.map(action => ('value' in action ? { ...action, headers } : action))
      : actions
    const written = this.withOpen(topics, () => send(traced))
    span?.end(written.then(() => []))
    return written
  }

  /** Commits one action. @returns its result */
  commit(action: JobAction): Promise<boolean> {
    return this.options.committer
      .commit({ tables: [], jobs: [action] })
      .then(({ jobs }) => jobs[0] === true)
  }

  call(op: string, fields: Frame, options?: CallOptions): Promise<Frame> {
    return this.options.connection.call(op, fields, options)
  }

  /** Whether a request has failed only because no broker responded in time. */
  isOutage(error: unknown): boolean {
    return this.options.connection.closedBy === undefined && isTransient(error)
  }

  #afterOpening<R>(topics: readonly string[], write: () => Promise<R>): Promise<R> {
    const opening: Promise<void>[] = []
    for (const topic of topics) {
      const opened = this.#open(topic)
      if (opened !== undefined) opening.push(opened)
    }
    return this.#after(opening, write)
  }

  /** Creates the topic if it is missing. Returns undefined if this client has already done that. */
  #open(topic: string): Promise<void> | undefined {
    const known = this.#opened.get(topic)
    if (known !== undefined) return known === true ? undefined : known
    if (this.#opened.size >= openTopicsMax) this.#opened.clear()
    const opening = this.reopen(topic, false).then(
      () => void this.#opened.set(topic, true),
      (error: unknown) => {
        this.#opened.delete(topic)
        throw error
      },
    )
    this.#opened.set(topic, opening)
    return opening
  }

  /** Does not wait if there is nothing to wait for, so that writes are sent in the order of the calls. */
  #after<R>(opening: readonly Promise<void>[], write: () => Promise<R>): Promise<R> {
    if (opening.length === 0) return write()
    this.#waitingWrites++
    const sent = Promise.all(opening).then(() => ({ written: write() }))
    return sent
      .finally(() => {
        if (--this.#waitingWrites === 0) this.#sent.notify()
      })
      .then(({ written }) => written)
  }
}
