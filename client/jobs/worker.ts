// Runs a handler for the jobs of a topic: a queue that starts at the first job and has a dead-letter topic.
//
// A job without an id costs nothing more than a queue record. The row of one with an id changes in the same entry as
// its acknowledgment.

import { invalidRequest } from '../../wire/errors.ts'
import { onAbort } from '../../wire/index.ts'
import { failedTopicName, workersGroupName } from '../../wire/jobs.ts'
import { withoutUndefined } from '../../wire/without-undefined.ts'
import type { Ack } from '../base/records.ts'
import type { Topic } from '../base/topic.ts'
import { type DeadLetters, storedMessage } from '../consumer/dead-letter.ts'
import type { Publisher } from '../producer/publish-merger.ts'
import type { Queue } from '../queue/queue.ts'
import type { QueueRecord } from '../queue/queue-record.ts'
import { actionOf, completion, Job, originOf } from './job.ts'
import type { JobClient } from './job-client.ts'
import { jobIdOf } from './job-headers.ts'
import type { WorkOptions } from './job-options.ts'

/**
 * Processes one attempt. Returning completes the job with that result, and throwing fails the attempt. A handler that
 * ends with `reject`, `retryLater` or `tx.ack` has no result, so it may return nothing, or its transaction.
 */
export type JobHandler<V, Result = unknown> = (
  job: Job<V, Result>,
) => Result | void | PromiseLike<Result | void> | Promise<readonly Ack[]>

/** @throws INVALID_REQUEST for invalid options */
export function workerQueue<V>(
  client: JobClient,
  topic: Topic<V, never>,
  { attempts = 5, maxProcessingMs, recordLockDurationMs, onError }: WorkOptions,
): Queue<V, unknown> {
  const options = {
    group: workersGroupName(topic.name),
    topics: topic,
    // Jobs have no key, and that of another producer's record need not be text.
    keyAs: 'bytes',
    autoOffsetReset: 'earliest',
    deadLetter: failedTopicName(topic.name),
    ...withoutUndefined({ maxProcessingMs, recordLockDurationMs, onError }),
  } as const
  return client.options.newQueue(options, failedJobs(client, attempts)) as Queue<V, unknown>
}

/** Resolves when the queue has closed. */
export async function runWorker<V, Result>(
  client: JobClient,
  topic: string,
  queue: Queue<V, unknown>,
  handler: JobHandler<V, Result>,
  { concurrency, attempts, backoffMs, maxBackoffMs, signal }: WorkOptions,
): Promise<void> {
  const run = (record: QueueRecord<V, unknown>): unknown => {
    if (record.value === null) return record.reject(invalidRequest('the job has no value'))
    const job = new Job<V, Result>(client, record)
    return job.id === undefined ? handler(job) : runWithRow(record, job.id, () => handler(job))
  }
  const stop = (): void => void queue.close()
  onAbort(signal, stop)
  try {
    if (signal?.aborted) return
    await openThroughOutages(client, topic, () => queue.isClosing)
    const retry = withoutUndefined({ attempts, backoffMs, maxBackoffMs })
    if (!queue.isClosing) await queue.run(run, { retry, ...withoutUndefined({ concurrency }) })
  } catch (error) {
    // A close has interrupted the start.
    if (!queue.isClosing || (error as { code?: unknown }).code !== 'CONNECTION_CLOSED') throw error
  } finally {
    signal?.removeEventListener('abort', stop)
    await queue.close()
  }
}

async function runWithRow(
  record: QueueRecord<unknown, unknown>,
  id: string,
  handle: () => unknown,
): Promise<void> {
  const { held } = originOf(record)
  const result = await handle()
  // The handler may have finished the job in a transaction, rejected it, or timed out.
  if (!held.isSettled) held.completion = completion(id, record, result)
}

/** Writes dead letters to a topic that exists, and marks their rows as failed in the same entry. */
function failedJobs(client: JobClient, attempts: number): Pick<DeadLetters, 'send'> {
  return {
    async send(to, record, given, ack) {
      await client.reopen(record.topic, true)
      // A job that has crashed its last attempt is delivered once more, only to be moved.
      const failure = {
        ...given,
        deliveryCount: Math.min(given.deliveryCount ?? attempts, attempts),
      }
      const id = jobIdOf(record)
      if (id === undefined)
        return client.options.deadLetters.send(to, record, { ...failure, isJob: true }, ack)
      const error = storedMessage(failure.error)
      const request = { tables: [], jobs: [{ ...actionOf('fail', id, record), error }] }
      const wrap = (own: Publisher): Publisher => client.options.committer.publisherOf(request, own)
      return client.options.deadLetters.send(to, record, { ...failure, isJob: true }, ack, wrap)
    },
  }
}

/** A worker outlasts any outage, like a queue. */
async function openThroughOutages(
  client: JobClient,
  topic: string,
  isClosing: () => boolean,
): Promise<void> {
  while (!isClosing()) {
    try {
      return await client.reopen(topic, true)
    } catch (error) {
      if (!client.isOutage(error)) throw error
    }
  }
}
