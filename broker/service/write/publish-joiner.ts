// Writes the small publishes of many connections together: they share their batches and one command.
//
// Each is checked by itself, with its own permissions, and gets its own offsets. A command has them in the order of
// their checks. If it cannot be built or is rejected, it has had no effect, and each is repeated alone.

import { Joiner } from '../../../wire/async/joiner.ts'
import type { ServiceResponse } from '../../../wire/responses/responses.ts'
import type { Caller } from '../caller.ts'
import type { ServiceContext } from '../context.ts'
import type { PublishRequest } from '../requests.ts'
import { appendRecords } from './append.ts'
import { sealedAndRetried } from './produce.ts'
import { publish, responseOffsets, withOwnedPrepared } from './publish.ts'
import { type CheckedRecords, checkRecords, encodeRecords } from './record-batches.ts'

type Response = ServiceResponse<'publish'>

interface Call {
  readonly request: PublishRequest
  readonly caller: Caller
  readonly checked: CheckedRecords
  readonly bytes: number
  readonly result: PromiseWithResolvers<Response>
}

/** A command of this size fits in an entry of each loglet. A larger request has a command of its own. */
const joinedBytesMax = 64 << 10

export class PublishJoiner {
  private readonly context: ServiceContext
  private readonly joiner = new Joiner<Call>(
    calls => this.sendJoined(calls),
    () => this.inFlight > 0,
  )
  private inFlight = 0

  constructor(context: ServiceContext) {
    this.context = context
  }

  /** Like {@link publish}, for a request of `bytes` that has only `records`, all for one topic. */
  async publish(request: PublishRequest, caller: Caller, bytes: number): Promise<Response> {
    const checked = await checkRecords(this.context, request, caller)
    const result = Promise.withResolvers<Response>()
    this.joiner.add({ request, caller, checked, bytes, result })
    return result.promise
  }

  /** Topics do not share a command, so that one which is full or protected rejects only its own writes. */
  private sendJoined(all: readonly Call[]): void {
    for (const calls of Map.groupBy(
      all,
      ({ checked }) => checked.writes[0]?.policy.topic,
    ).values()) {
      let [from, bytes] = [0, 0]
      calls.forEach((call, at) => {
        bytes += call.bytes
        if (bytes + (calls[at + 1]?.bytes ?? Infinity) <= joinedBytesMax) return
        void this.send(calls.slice(from, at + 1))
        ;[from, bytes] = [at + 1, 0]
      })
    }
  }

  /** Settles the calls, and never rejects. */
  private async send(calls: readonly Call[]): Promise<void> {
    const { context } = this
    const repeatAlone = (): void => {
      for (const { request, caller, result } of calls)
        result.resolve(publish(context, request, caller))
    }
    let isProposed = false
    this.inFlight++
    try {
      const encoded = await encodeRecords(
        context,
        calls.map(({ checked }) => checked),
      )
      const prepared = await withOwnedPrepared(context, encoded)
      const { batches, maps } = prepared
      isProposed = true
      const decision = await appendRecords(
        context,
        maps.length === 0 ? { batches } : { batches, maps },
      )
      if (!decision.ok) return repeatAlone()
      const { lsn, timestamp } = decision
      const all = responseOffsets(prepared, decision.offsets ?? [])
      let at = 0
      for (const { checked, result } of calls) {
        const offsets = all.slice(at, (at += checked.records.length))
        result.resolve(Object.assign({ lsn, timestamp, offsets }, sealedAndRetried(decision)))
      }
    } catch (error) {
      if (!isProposed && calls.length > 1) repeatAlone()
      else for (const { result } of calls) result.reject(error)
    } finally {
      this.inFlight--
    }
  }
}
