// The clients of the streams scenario. They share a few names, so that they meet closed, deleted and recreated streams.

import { createStream } from '../../../broker/applications/streams/service.ts'
import { anonymous } from '../../../broker/core/security/principal.ts'
import { LogloomError, type WireError } from '../../../wire/errors.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { streamTopic } from '../../../wire/streams.ts'
import { brokerErrors } from '../broker-errors.ts'
import { isLowered } from '../lowered-limits.ts'
import { check, checkEqual } from '../service/checks.ts'
import { formats } from '../service/readers.ts'
import type { Item } from '../service/responses.ts'
import { readErrors, repeat, ServiceClient, writeErrors } from '../service/service-client.ts'
import type { ServiceCluster } from '../service/service-cluster.ts'
import { isVisible, lastVersion, type StreamLife } from './stream-history.ts'
import type { StreamModel } from './stream-model.ts'

export type StreamRef = Pick<StreamLife, 'stream' | 'topicId'>

export const shortTtlMsMax = 1500
/** Above the most that a wrong clock may shorten a TTL. */
export const longTtlMs = 60_000
const names = ['a', 'a/b', 'c', 'd']
const ttls = [300, 300, shortTtlMsMax, longTtlMs, undefined]
const contentType = 'text/plain'

const limitErrors = (): readonly 'LIMIT_EXCEEDED'[] =>
  ['streams.count', 'streams.ids'].some(isLowered) ? ['LIMIT_EXCEEDED'] : []

/** Creates or opens streams, and appends to each for a while, with one request in flight. */
export class StreamWriter {
  private readonly cluster: ServiceCluster
  private readonly model: StreamModel
  private readonly client: ServiceClient
  private readonly id: string
  private epoch = 0

  constructor(cluster: ServiceCluster, model: StreamModel, id: string) {
    this.cluster = cluster
    this.model = model
    this.client = new ServiceClient(cluster)
    this.id = id
  }

  run(): Promise<void> {
    const { cluster, client } = this
    const { rng } = cluster
    return repeat(cluster, 150, async () => {
      const stream = rng.pick(names)
      const fields = { stream, contentType, ttlMs: rng.pick(ttls), ifNotExists: true }
      // The stream may be waiting for its initial content, or be deleted before the response.
      const opened = await client.tryWrite('createStream', fields, [
        ...limitErrors(),
        'TOPIC_EXISTS',
        'UNKNOWN_TOPIC',
      ])
      if (opened !== undefined) await this.write({ stream, topicId: Number(opened['topicId']) })
    })
  }

  /** Numbers its requests either as the SDK does, with an epoch each, or as an HTTP producer does. */
  private async write(target: StreamRef): Promise<void> {
    const { clock, rng } = this.cluster
    const hasSequence = rng.chance(0.5)
    let end = 0
    for (let sequence = 0, last = rng.int(8); sequence <= last; sequence++) {
      if (sequence === 0 || !hasSequence) this.epoch++
      const writer = { id: this.id, epoch: this.epoch, sequence: hasSequence ? sequence : 0 }
      const close = sequence === last && rng.chance(0.3) ? rng.pick(['ended', 'failed']) : undefined
      const range = await this.append(target, { writer, close, reason: 'failure' })
      if (range === undefined) return
      check(range.from >= end, `${this.id} was acknowledged at ${range.from} after ${end}`)
      end = range.to
      await clock.latency(rng.pick([10, 200]))
    }
  }

  /** Undefined if the stream is closed or gone. */
  private async append(
    target: StreamRef,
    options: Frame,
  ): Promise<{ readonly from: number; readonly to: number } | undefined> {
    const { cluster, client, model } = this
    const { topicId } = target
    const append = model.begin(topicId, 1 + cluster.rng.int(3))
    const fields = { ...target, ...options, values: append.values.map(value => Buffer.from(value)) }
    const rejections = ['STREAM_CLOSED', 'UNKNOWN_TOPIC'] as const
    let from: number
    try {
      from = Number((await client.writeOrThrow('appendStream', fields, rejections))['offset'])
    } catch (error) {
      cluster.strict.expect('appendStream', rejections, error)
      // An earlier attempt may have taken effect before the stream was deleted.
      if ((error as LogloomError).code === 'UNKNOWN_TOPIC') model.checkGone(topicId)
      else {
        model.closed(topicId)
        append.outcome = 'refused'
      }
      return undefined
    }
    model.acknowledge(append, topicId, from)
    if (cluster.rng.chance(0.2)) {
      // As if the response had been lost.
      const again = await client.tryWrite('appendStream', fields, ['UNKNOWN_TOPIC'])
      if (again !== undefined) checkEqual('the offset of a retry', again['offset'], from)
    }
    return { from, to: from + append.values.length }
  }
}

/** Creates streams with initial content, as the HTTP adapter does. It does not retry. */
export function createWithContent(cluster: ServiceCluster, model: StreamModel): Promise<void> {
  const { rng, strict } = cluster
  const errors = [
    ...writeErrors,
    ...brokerErrors.stopped,
    ...limitErrors(),
    'TOPIC_EXISTS',
    'UNKNOWN_TOPIC',
  ]
  return repeat(cluster, 500, async () => {
    const append = model.begin(undefined, 1)
    const request = {
      topic: streamTopic(rng.pick(names)),
      contentType,
      ttlMs: rng.pick(ttls),
      expiresAt: undefined,
      initial: { values: append.values, close: rng.chance(0.3) ? ('ended' as const) : undefined },
    }
    const node = await cluster.pick()
    const result = await strict.call('create with content', errors, () =>
      node.race(createStream(node.context, request, anonymous)),
    )
    if (result === undefined) return
    cluster.count(`created with content: ${result.created}`)
    if (result.created) model.acknowledge(append, result.topic.id, 0)
    else append.outcome = 'refused'
  })
}

/** Closes and deletes streams. Their ids are often outdated. */
export function closeAndDelete(cluster: ServiceCluster, model: StreamModel): Promise<void> {
  const client = new ServiceClient(cluster)
  return repeat(cluster, 300, async () => {
    const target = pickRecent(cluster, model)
    if (target === undefined) return
    await (cluster.rng.chance(0.3) ? closeStream : deleteStream)(client, model, target)
  })
}

export async function closeStream(
  client: ServiceClient,
  model: StreamModel,
  { stream, topicId }: StreamRef,
): Promise<void> {
  const fields = { stream, topicId, close: 'ended' }
  if (await client.tryWrite('appendStream', fields, ['UNKNOWN_TOPIC'])) model.closed(topicId)
  else model.checkGone(topicId)
}

export async function deleteStream(
  client: ServiceClient,
  model: StreamModel,
  { stream, topicId }: StreamRef,
): Promise<void> {
  model.deleted.add(topicId)
  await client.tryWrite('deleteStream', { stream, topicId }, ['UNKNOWN_TOPIC'])
  model.checkGone(topicId)
}

/** Follows one stream after another, each for a while. */
export function subscriber(cluster: ServiceCluster, model: StreamModel): Promise<void> {
  const { clock, rng } = cluster
  const client = new ServiceClient(cluster)
  return repeat(cluster, 200, async () => {
    const target = pickRecent(cluster, model)
    if (target === undefined) return
    const until = clock.now() + rng.int(1000)
    await follow(cluster, client, target, {
      onRead: (from, to, items) => model.checkRead(target.topicId, from, to, items),
      onEnd: (code, offset) => checkEnd(model, target, code, offset),
      isDone: () => clock.now() >= until,
    })
  })
}

/** A subscription ends only if its stream is gone, or after the last value of a closed one. */
export function checkEnd(
  model: StreamModel,
  { topicId }: StreamRef,
  code: string,
  offset: number,
): void {
  if (code === 'UNKNOWN_TOPIC') return model.checkGone(topicId)
  const { state, end } = model.closed(topicId)
  const expected = `${state === 'failed' ? 'STREAM_FAILED' : 'STREAM_CLOSED'} at ${end}`
  checkEqual(`the end of a subscription to ${topicId}`, `${code} at ${offset}`, expected)
}

export interface Follower {
  onSubscribed?(): void
  onRead(from: number, to: number, items: readonly Item[]): void
  onEnd(code: string, offset: number): void
  isDone(): boolean
}

/** Subscribes from the beginning, and resumes on any broker, until the subscription ends or the follower is done. */
export async function follow(
  cluster: ServiceCluster,
  client: ServiceClient,
  { stream, topicId }: StreamRef,
  follower: Follower,
): Promise<void> {
  const { clock, rng, strict } = cluster
  const ends = ['UNKNOWN_TOPIC', 'STREAM_CLOSED', 'STREAM_FAILED']
  let from = 0
  do {
    const connection = await client.connect()
    const options = { format: rng.pick(formats), credit: rng.pick([1, 1 << 20]) }
    try {
      const fields = { topic: streamTopic(stream), partition: 0, topicId, from, ...options }
      await client.send(connection, 'subscribe', fields)
      follower.onSubscribed?.()
      while (connection.isOpen && !follower.isDone()) {
        for (const { sub, items, next, bytes, error } of connection.pushes.splice(0)) {
          if (error !== undefined) throw LogloomError.fromWire(error as WireError)
          follower.onRead(from, Number(next), items as Item[])
          from = Number(next)
          connection.send({ op: 'credit', sub, bytes })
        }
        await clock.sleep(20)
      }
    } catch (error) {
      strict.expect('a subscription', [...readErrors, ...ends], error)
      const { code } = error as LogloomError
      if (ends.includes(code)) return follower.onEnd(code, from)
      await clock.latency(100)
    } finally {
      connection.close()
    }
  } while (!follower.isDone())
}

/** One of the last streams that were visible, whether it still exists or not. */
export function pickRecent(
  { rng }: ServiceCluster,
  { history }: StreamModel,
): StreamRef | undefined {
  const recent = [...history.lives.values()].filter(({ versions }) => versions.some(isVisible))
  const candidates = rng.chance(0.7) ? recent.filter(life => isVisible(lastVersion(life))) : recent
  return candidates.length === 0 ? undefined : rng.pick(candidates.slice(-names.length * 2))
}
