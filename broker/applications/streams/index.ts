// Streams: topics with one partition that can be closed and expire (docs/develop/streams.md, protocol.md 18).

import { LogloomError } from '../../../wire/errors.ts'
import { isStreamTopic } from '../../../wire/streams.ts'
import { type Idle, idleIf } from '../../core/host/background-tasks.ts'
import type { TopicChange } from '../../core/state/application.ts'
import type { Application } from '../../gateway/application.ts'
import { checkContentType, contentTypeOf } from './content.ts'
import { currentStream, streamEnd, unknownStream } from './directory.ts'
import { expiryCheckMs, StreamExpiry } from './expiry.ts'
import { ProducerOrder } from './http/producer-order.ts'
import { ProducerRetries } from './http/producer-retries.ts'
import { streamRoutes } from './http/routes.ts'
import { streamOperations } from './operations.ts'
import { streamState } from './state/stream-machine.ts'
import { streamKeys } from './state/stream-topics.ts'
import { renewalCheckMs, WriterLeases } from './writer-leases.ts'

export const streams: Application = {
  state: streamState,
  start: context => {
    const { broker, logger } = context
    const expiry = new StreamExpiry(broker, logger)
    const writers = new WriterLeases(context)
    const idleWithoutStreams = (): Idle | undefined =>
      idleIf(broker.managedTopics.byName.size === 0)
    return {
      operations: streamOperations(expiry, writers),
      routes: streamRoutes({ order: new ProducerOrder(), retries: new ProducerRetries() }),
      rules: { checkChange: command => checkRestoredStream(command) },
      managedTopics: {
        find: (name, topicId) => currentStream(context, name, topicId),
        notFoundError: unknownStream,
        endError: streamEnd,
        onRead: topic => expiry.touch(topic),
      },
      tasks: [
        {
          name: 'stream-expiry',
          consequence: 'streams do not expire, or reads do not keep them from expiring',
          intervalMs: expiryCheckMs,
          run: signal => expiry.run(signal).then(idleWithoutStreams),
        },
        {
          name: 'stream-writer-renewal',
          consequence: 'streams fail although their writers are alive',
          intervalMs: renewalCheckMs,
          run: () => writers.renew(),
        },
        {
          name: 'stream-writer-timeout',
          consequence: 'the streams of dead writers stay open',
          intervalMs: expiryCheckMs,
          run: signal => expiry.failAbandoned(signal).then(idleWithoutStreams),
        },
      ],
      metrics: registry => {
        registry.scalarGauge('logloom_streams', 'Streams, open or closed', () =>
          broker.isLeader ? broker.managedTopics.byName.size : undefined,
        )
        registry.scalarCounter(
          'logloom_streams_expired_total',
          'Streams that this broker has expired as the maintenance leader',
          () => expiry.expired,
        )
      },
    }
  },
}

/** Apply trusts the config of a stream, which here comes from a file. @throws INVALID_REQUEST */
function checkRestoredStream(command: TopicChange): void {
  if (command.type !== 'restoreTopic' || !isStreamTopic(command.topic)) return
  const { config, epochs, topic } = command
  checkContentType(contentTypeOf(command))
  const isValid =
    epochs.at(-1)?.[0] === 1 &&
    ['open', 'ended', 'failed'].includes(config[streamKeys.state] ?? '') &&
    [streamKeys.ttlMs, streamKeys.expiresAt].every(key => /^\d{1,15}$/.test(config[key] ?? '0'))
  if (!isValid)
    throw new LogloomError('INVALID_REQUEST', `${topic} is not a valid stream`, { topic })
}
