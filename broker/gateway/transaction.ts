// A client's transaction: anything that `publish` can do with batches, and the parts that applications add to it
// (protocol.md 14.3, 17.2). It becomes one command, which has the conditions of one part and the action of one part.

import type { Frame } from '../../wire/frames/frame.ts'
import type { Access } from '../core/security/authorizer.ts'
import type { ApplicationContext } from '../service/application-context.ts'
import type { Caller } from '../service/caller.ts'
import type { ServiceContext } from '../service/context.ts'
import { mayPublish } from '../service/permissions.ts'
import type { PublishRequest } from '../service/requests.ts'
import { type PublishAddition, type Published, publishWith } from '../service/write/publish.ts'
import type { FrameOperation } from './operations.ts'
import { invalid } from './parse/fields.ts'
import { transactionFields } from './parse/records.ts'

export type TransactionRequest = Omit<PublishRequest, 'records' | 'markerTopic'>

/** What an application adds to transactions. `R` has its fields of the request. */
export interface TransactionPart<R = object> {
  /** The operation that requires this part. Each part has one, because a broker without it would ignore its fields. */
  readonly operation: string
  /** Whether that operation accepts strings that are not UTF-8. */
  readonly hasByteStrings?: boolean
  /** Whether a request of that operation only acknowledges records, so that a control connection may send it. */
  isControl?(frame: Frame): boolean
  /** @throws INVALID_REQUEST */
  parse(frame: Frame, isRequired: boolean): R
  authorize(access: Access, request: R): void
  /** Called before the request waits for anything. @throws the reason to reject it */
  check?(request: R): void
  /** Called once the request has its slot in the lane, and again if the request starts over. */
  prepare(
    context: ApplicationContext,
    request: R & TransactionRequest,
    caller: Caller,
  ): Promise<PreparedPart>
  /** For a part that can respond without a log entry if the transaction writes nothing. */
  readonly readOnly?: {
    applies(request: R): boolean
    respond(context: ApplicationContext, request: R): Promise<Frame>
  }
}

export interface PreparedPart extends PublishAddition {
  /** Returns its fields of the response. */
  respond(published: Published): Frame
}

/** The operation for transactions that have the part `own`, and may have the `others`. */
export function transactionOperation<R extends object>(
  own: TransactionPart<R>,
  others: readonly TransactionPart[] = [],
): FrameOperation<R & TransactionRequest, Caller> {
  const parts: readonly TransactionPart[] = [...others, own]
  // A sequence number needs an entry because a lane has no gaps, and `expect` because apply tests it.
  const isLogged = (request: TransactionRequest): boolean => {
    const { batches = [], expect = [], commit, ack, producer } = request
    if ((producer ?? commit ?? ack) !== undefined || batches.length + expect.length > 0) return true
    return !parts.every(part => part.readOnly?.applies(request))
  }
  return {
    api: 'produce',
    hasByteStrings: () => own.hasByteStrings === true,
    isControl: frame => own.isControl?.(frame) === true,
    // Conditions take space in the log too, so they count toward the produce quota.
    hasRecords: isLogged,
    parse: frame => {
      // Ignoring this field of `publish` would lose records.
      if ((frame['records'] ?? null) !== null)
        throw invalid(frame, 'field records is not supported', 'records')
      const fields = parts.map(part => part.parse(frame, part === own))
      return Object.assign(transactionFields(frame, 'commit'), ...fields)
    },
    rule: (access, request) => {
      for (const part of parts) part.authorize(access, request)
      mayPublish(access, request)
    },
    handle: async (context, request, caller) => {
      for (const part of parts) part.check?.(request)
      if (isLogged(request)) return commit(context, request, caller, parts)
      const response = {}
      for (const part of parts)
        Object.assign(response, await part.readOnly?.respond(context, request))
      return response
    },
  }
}

async function commit(
  context: ServiceContext,
  request: TransactionRequest,
  caller: Caller,
  parts: readonly TransactionPart[],
): Promise<Frame> {
  const prepared: PreparedPart[] = []
  const add = async (): Promise<PublishAddition> => {
    for (const [i, part] of parts.entries())
      prepared[i] = await part.prepare(context, request, caller)
    return prepared.reduce<PublishAddition>(
      (all, part) => ({
        batches: all.batches.concat(part.batches),
        conditions: all.conditions ?? part.conditions,
        action: all.action ?? part.action,
        event: all.event ?? part.event,
        onlyDeletes: all.onlyDeletes === true && part.onlyDeletes === true,
      }),
      { batches: [], onlyDeletes: true },
    )
  }
  const published = await publishWith(
    context,
    { ...request, batches: request.batches ?? [] },
    caller,
    add,
  )
  return Object.assign({}, ...prepared.map(part => part.respond(published)), published.response)
}
