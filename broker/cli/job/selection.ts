// Resolves the queue and the job that a `logloom job` command names.
//
// Guarantees: a mistyped topic is an error, whereas the SDK treats it as an empty queue and may create it.

import { type Client, type JobQueueListing, LogloomError } from '../../../client/index.ts'
import { failedTopicName, jobsConfigKey } from '../../../wire/jobs.ts'
import type { PreviewSource } from '../../../wire/text/previews/preview.ts'
import { withBroker } from '../base/broker-client.ts'
import { UsageError } from '../base/exit-codes.ts'

export type OneJob = { readonly id: string } | { readonly offset: number }

/** Like {@link withBroker}, for an existing job queue. @throws UNKNOWN_TOPIC, INVALID_REQUEST */
export function withQueue(
  url: string,
  topic: string,
  work: (client: Client, queue: JobQueueListing, source: PreviewSource) => Promise<void>,
): Promise<void> {
  return withBroker(url, async (client, connection) => {
    const queues = await client.admin().listJobQueues()
    const queue = queues.find(each => each.topic === topic)
    if (queue !== undefined) return work(client, queue, connection)
    // Throws if the topic is missing, or if the user may not describe it.
    await client.admin().describeTopic(topic)
    const source = queues.find(each => failedTopicName(each.topic) === topic)?.topic
    const hint =
      source === undefined
        ? `see \`logloom job queues\`; a topic becomes one with its first worker, or with ${jobsConfigKey}=true`
        : `it holds the failed jobs of ${source}, so use that name`
    throw new LogloomError('INVALID_REQUEST', `${topic} is not a job queue`, { topic }, { hint })
  })
}

/** @throws UsageError with `usage` unless exactly one of the two is given */
export function selectOne(
  id: string | undefined,
  offset: number | undefined,
  usage: string,
): OneJob {
  if (id !== undefined && offset === undefined) return { id }
  if (id === undefined && offset !== undefined) return { offset }
  throw new UsageError(usage)
}

export const formatSelection = (job: OneJob): string =>
  'id' in job ? `with the id ${JSON.stringify(job.id)}` : `at offset ${job.offset}`

export function unknownJob(topic: string, job: OneJob): LogloomError {
  const kind = 'id' in job ? 'job' : 'failed job'
  const hint =
    'id' in job
      ? `see \`logloom job list ${topic} --state STATE\`; the id of a finished job expires after keepMs`
      : `see \`logloom job list ${topic} --state failed\`; it may have been retried or discarded, ` +
        'or a retry would overlap another run of its repeating job'
  const message = `${topic} has no ${kind} ${formatSelection(job)}`
  return new LogloomError('UNKNOWN_JOB', message, { topic, ...job }, { hint })
}
