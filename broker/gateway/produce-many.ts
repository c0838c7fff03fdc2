// The frames of a send: `produceMany` has a list of batches (protocol.md 4.3), and `produce` is a list of one.
//
// Permissions, admission control, lanes, quotas, metrics and the log treat each batch by itself, so one batch
// can fail while the others succeed. A malformed request is rejected before any batch runs.

import { batchHeaderBytes } from '../../wire/batches/batch.ts'
import { viewOf } from '../../wire/bytes/view.ts'
import { LogloomError } from '../../wire/errors.ts'
import { array, bin, optBool, optMap, optUint, str, uint } from '../../wire/frames/fields.ts'
import type { Frame } from '../../wire/frames/frame.ts'
import { wireLimits } from '../../wire/limits.ts'
import type { Caller } from '../service/caller.ts'
import type { IncomingRequest, Outcome, RequestPipeline } from '../service/request-pipeline.ts'
import type { ProduceRequest } from '../service/requests.ts'
import type { InboundFlow } from './inbound.ts'
import { invalid, rows } from './parse/fields.ts'
import { parsers } from './parse/parsers.ts'

export interface SendOperation {
  readonly api: 'produce'
  readonly parse: (frame: Frame) => readonly ProduceRequest[]
  /** Builds the response from the outcomes of the batches. */
  readonly combine: (outcomes: readonly Outcome[]) => Outcome
}

interface IncomingSend extends Omit<IncomingRequest<unknown, Caller>, 'operation'> {
  readonly operation: SendOperation
}

export const sendOperations: Readonly<Record<string, SendOperation>> = {
  produce: {
    api: 'produce',
    parse: frame => [parsers.produce(frame)],
    combine: outcomes => outcomes[0] as Outcome,
  },
  produceMany: { api: 'produce', parse: parseProduceMany, combine },
}

/** The position of `bodyLength` in a batch header. */
const bodyLengthAt = 12

/** The batches are views of the frame. @throws INVALID_REQUEST, NUMBER_OUT_OF_RANGE, LIMIT_EXCEEDED */
export function parseProduceMany(frame: Frame): readonly ProduceRequest[] {
  const bytes = bin(frame, 'batches')
  const { buffer, byteOffset } = bytes
  const view = viewOf(bytes)
  const requests: ProduceRequest[] = []
  const autoCreate = optBool(frame, 'autoCreate')
  let at = 0
  rows(frame, 'topics', (row, index) => {
    const topic = str(row, 'topic')
    const partitions = optUint(row, 'partitions')
    const condition = optMap(row, 'expect')
    const expect = condition === undefined ? undefined : uint(condition, 'offset')
    for (const partition of array(row, 'to') as readonly number[]) {
      if (!Number.isSafeInteger(partition) || partition < 0)
        throw invalid(frame, `topics[${index}].to must list partition numbers`, 'to')
      if (requests.length === wireLimits.batchesPerProduceMax) throw tooManyBatches()
      const hasHeader = at + batchHeaderBytes <= bytes.length
      const length = batchHeaderBytes + (hasHeader ? view.getUint32(at + bodyLengthAt) : 0)
      if (at + length > bytes.length)
        throw invalid(frame, `batch ${requests.length} is missing or truncated`, 'batches')
      const batch = new Uint8Array(buffer, byteOffset + at, length)
      requests.push({ topic, partition, batch, expect, partitions, autoCreate })
      at += length
    }
  })
  if (requests.length === 0) throw invalid(frame, 'topics must list at least one batch', 'topics')
  if (at < bytes.length)
    throw invalid(frame, `${bytes.length - at} bytes follow the last listed batch`, 'batches')
  return requests
}

function tooManyBatches(): LogloomError {
  const limit = wireLimits.batchesPerProduceMax
  const message = `produceMany: more than ${limit} batches (batchesPerProduceMax)`
  return new LogloomError(
    'LIMIT_EXCEEDED',
    message,
    { limit },
    { hint: 'split it into several requests' },
  )
}

/** Runs a send. Each of its batches counts as a request in flight on the connection. */
export function runSend<C extends Caller>(
  pipeline: RequestPipeline<C>,
  inbound: Pick<InboundFlow, 'onRequestStart' | 'onRequestEnd'>,
  { op, operation, parse, bytes }: IncomingSend,
  respond: (outcome: Outcome) => Promise<void> | void,
): void {
  let requests: readonly ProduceRequest[]
  try {
    requests = parse() as readonly ProduceRequest[]
  } catch (error) {
    pipeline.reject({ op, api: 'produce', bytes }, error, respond)
    return
  }
  const more = requests.length - 1
  if (more > 0) inbound.onRequestStart(0, more)
  pipeline.produce(op, requests, bytes, outcomes => {
    if (more > 0) inbound.onRequestEnd(0, more)
    return respond(operation.combine(outcomes))
  })
}

/** Consecutive batches whose results differ only in the offset share one entry of `results`. */
function combine(outcomes: readonly Outcome[]): Outcome {
  const results: Frame[] = []
  let throttleMs = 0
  let previous: Outcome | undefined
  const offsets = outcomes.map((outcome, from) => {
    const { reply, error } = outcome
    throttleMs = Math.max(throttleMs, outcome.throttleMs)
    if (previous === undefined || !isSameResult(previous, outcome)) {
      const { offset: _, ...fields } = reply ?? {}
      results.push(error === undefined ? { from, ...fields } : { from, error: error.toWire() })
    }
    previous = outcome
    return reply?.offset ?? -1
  })
  return { reply: { offsets, results }, error: undefined, throttleMs }
}

function isSameResult({ reply: a, error }: Outcome, { reply: b, error: other }: Outcome): boolean {
  if (a === undefined || b === undefined) return error === other
  return (
    a.lsn === b.lsn &&
    a.timestamp === b.timestamp &&
    a.duplicate === b.duplicate &&
    a.sealedAndRetried === b.sealedAndRetried
  )
}
