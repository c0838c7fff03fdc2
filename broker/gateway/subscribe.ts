// Operations on subscriptions: subscribe, unsubscribe, credit (protocol.md 6.4).

import { LogloomError } from '../../wire/errors.ts'
import { optUint, uint } from '../../wire/frames/fields.ts'
import type { Frame } from '../../wire/frames/frame.ts'
import { count } from '../load/count.ts'
import { asOfPosition } from '../service/as-of.ts'
import type { Caller } from '../service/caller.ts'
import type { GatewayContext } from '../service/context.ts'
import { existingTopic, startOffset } from '../service/fetch.ts'
import { readFormat } from '../service/items.ts'
import type { ReadRequest } from '../service/requests.ts'
import { lastStableOffset } from '../state/topics/topics.ts'
import { read } from './parse/records.ts'
import type { PushScheduler } from './push-scheduler.ts'
import { type Receiver, Subscription } from './subscription.ts'

interface SubscribeRequest extends ReadRequest {
  readonly credit: number
}

export function parseSubscribe(frame: Frame): SubscribeRequest {
  return { credit: uint(frame, 'credit'), ...read(frame) }
}

export async function subscribe(
  context: GatewayContext,
  request: SubscribeRequest,
  caller: Receiver & Pick<Caller, 'kafkaCodecs'> & { readonly pushes: PushScheduler },
): Promise<Frame> {
  const { pushes, kafkaCodecs } = caller
  const { from } = request
  const asOf = await asOfPosition(context, request.asOf)
  const topic = await existingTopic(context, request.topic)
  const state = await context.topics.findPartition(topic, request.partition)
  const { partition } = state
  const past = asOf === undefined ? undefined : context.broker.past(topic.id, partition, asOf)
  const credit = Math.min(request.credit, context.settings.creditBytesMax)
  const format = readFormat(request, kafkaCodecs)
  const next = await startOffset(context, from, topic, partition, past)
  const until = past?.end
  if (typeof from === 'number' && past === undefined)
    count(context.stats.resumes, next < state.start ? 'trimmed' : 'resumed')
  const subscription = pushes.add(
    id =>
      new Subscription(
        context,
        pushes,
        caller,
        { id, topic, partition },
        { next, until, asOf, credit, format },
      ),
  )
  pushes.pumpSoon(subscription)
  const partitions = topic.partitions.length
  const end = until ?? lastStableOffset(state)
  return { sub: subscription.id, offset: next, end, partitions, topicId: topic.id }
}

export const parseUnsubscribe = (frame: Frame): number => uint(frame, 'sub')

export function unsubscribe(
  _context: GatewayContext,
  id: number,
  { pushes }: { readonly pushes: PushScheduler },
): Frame {
  const subscription = pushes.find(id)
  if (subscription === undefined)
    throw new LogloomError('UNKNOWN_SUBSCRIPTION', `this connection has no subscription ${id}`, {
      sub: id,
    })
  subscription.end()
  pushes.remove(id)
  return {}
}

/** A one-way frame. An unknown subscription is not an error: it may just have ended. */
export function credit(frame: Frame, pushes: PushScheduler): void {
  const bytes = optUint(frame, 'bytes') ?? 0
  pushes.find(uint(frame, 'sub'))?.addCredit(bytes)
}
