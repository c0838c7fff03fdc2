// Orders the pipelined requests of each idempotent producer by sequence number (Durable Streams protocol, 5.2.1). They
// overtake each other on different connections and brokers, and while their bodies are validated.
//
// A request waits until its predecessor was proposed by this broker, or applied. Its body is not read until then. Apply
// still checks each sequence number, so a request that stops waiting is rejected, and never appended out of order.

import type { ApplicationRequest } from '../../../gateway/application.ts'
import { appendOrTimeout } from '../../../service/read/fetch.ts'
import type { Writer } from '../state/commands.ts'
import { streamState } from '../state/stream-machine.ts'
import { isClosedStream } from '../state/stream-topics.ts'

/** How long a request waits for a predecessor that this broker has not received, unless the producer makes progress. */
const gapMsMax = 2000

export interface ProducerRequest {
  readonly http: ApplicationRequest
  readonly topic: string
  readonly writer: Writer
  /** The monotonic time after which it no longer waits. */
  readonly deadline: number
}

interface InFlight {
  readonly sequence: number
  isProposed: boolean
  /** Set while the request waits. */
  wake?: () => void
}

export class ProducerOrder {
  /** By stream, producer and epoch. */
  private readonly inFlight = new Map<string, Set<InFlight>>()

  /** Runs `append` after the request's predecessor. It must call `onProposed` once it has proposed its command. */
  async run<T>(
    request: ProducerRequest,
    append: (onProposed: () => void) => Promise<T>,
  ): Promise<T> {
    const { id, epoch, sequence } = request.writer
    const key = `${id} ${epoch} ${request.topic}`
    const requests = this.inFlight.getOrInsertComputed(key, () => new Set<InFlight>())
    const own: InFlight = { sequence, isProposed: false }
    const wakeSuccessor = (): void => {
      for (const each of requests) if (each.sequence === sequence + 1) each.wake?.()
    }
    requests.add(own)
    try {
      if (sequence > 0) await waitForPredecessor(request, own, requests)
      return await append(() => {
        own.isProposed = true
        wakeSuccessor()
      })
    } finally {
      requests.delete(own)
      if (requests.size === 0) this.inFlight.delete(key)
      wakeSuccessor()
    }
  }
}

async function waitForPredecessor(
  { http: { context, caller }, topic, writer, deadline }: ProducerRequest,
  own: InFlight,
  requests: ReadonlySet<InFlight>,
): Promise<void> {
  const { broker } = context
  const { rows } = broker.machineOf(streamState)
  for (let applied = Number.NaN, progressAt = 0; !caller.isClosing; ) {
    const stream = broker.managedTopic(topic)
    if (stream === undefined || isClosedStream(stream)) return
    const last = rows.writer(stream.id, writer.id)
    if (last !== undefined && last.epoch > writer.epoch) return
    const expected = last?.epoch === writer.epoch ? last.sequence + 1 : 0
    const predecessors = [...requests].filter(({ sequence }) => sequence === own.sequence - 1)
    if (own.sequence <= expected || predecessors.some(({ isProposed }) => isProposed)) return
    const now = broker.clock.now()
    if (expected !== applied || predecessors.length > 0) [applied, progressAt] = [expected, now]
    const leftMs = Math.min(deadline, progressAt + gapMsMax) - now
    if (leftMs <= 0) return
    await appendOrTimeout(context, caller, [[stream.id, 0]], leftMs, wake => {
      own.wake = wake
      return [() => delete own.wake]
    })
  }
}
