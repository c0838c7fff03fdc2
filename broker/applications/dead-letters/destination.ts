// Decides which topic's readers get a replayed letter. The letters of a restored copy name the live topic, whose group
// may have processed them since, so the caller has to choose between that topic and a copy of it.

import { isCopy, originalNameOf } from '../../../wire/copies.ts'
import { invalidField, LogloomError } from '../../../wire/errors.ts'
import { failedTopicName, jobsConfigKey } from '../../../wire/jobs.ts'
import type { TopicState } from '../../core/state/topics/topics.ts'
import type { ApplicationContext } from '../../service/application-context.ts'

/** @throws INVALID_REQUEST unless the topic's letters can be replayed with this choice */
export function checkReplayable(letters: TopicState, into: string | undefined): void {
  if (letters.config[jobsConfigKey] === 'failed') {
    const queue = letters.name.slice(0, -failedTopicName('').length)
    throw failedJobsError(letters.name, failedTopicName(queue) === letters.name ? queue : 'QUEUE')
  }
  if (into !== undefined && !isCopy(letters))
    throw invalidField('into', `${letters.name} is not a copy, so its letters go to their origin`)
}

export function failedJobsError(topic: string, queue: string): LogloomError {
  return new LogloomError(
    'INVALID_REQUEST',
    `${topic} holds failed jobs, which are retried instead of replayed`,
    { topic },
    { hint: `run \`logloom job retry ${queue} --all\`, or call jobs.retry()` },
  )
}

/** The name of the topic that the letters from `origin` return to. @throws INVALID_REQUEST */
export function destinationOf(
  { broker }: ApplicationContext,
  letters: TopicState,
  origin: string,
  into: string | undefined,
): string {
  if (!isCopy(letters) || into === origin) return origin
  const chosen = broker.topicByName(into ?? origin)
  if (into !== undefined) {
    if (chosen !== undefined && originalNameOf(chosen) === origin) return into
    throw new LogloomError(
      'INVALID_REQUEST',
      `some letters came from ${origin}, and ${into} is neither that topic nor a copy of it`,
      { topic: letters.name, field: 'into' },
      { hint: 'select the letters of one topic with --source, or the option `source`' },
    )
  }
  // A consumer of a copy has written these letters.
  if (chosen !== undefined && isCopy(chosen)) return origin
  throw new LogloomError(
    'INVALID_REQUEST',
    `${letters.name} is a copy of ${originalNameOf(letters)}, so its letters from ${origin} may have run since`,
    { topic: letters.name, field: 'into' },
    {
      hint:
        `to deliver them to the live group anyway, add --into ${origin}, or the option \`into\`; ` +
        `for a drill, name a copy of ${origin} there`,
    },
  )
}
