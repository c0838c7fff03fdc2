// The WebSocket operations and their request parsers: all service operations, plus those on the connection itself.

import type { Frame } from '../../wire/frames/frame.ts'
import type { Caller } from '../service/caller.ts'
import type { ServiceContext } from '../service/context.ts'
import { type Operation, operations as serviceOperations } from '../service/operations.ts'
import { anyPrincipal, mayRead } from '../service/permissions.ts'
import { authenticate, mintToken, parseMintRequest } from './authentication.ts'
import { credentialOf } from './hello.ts'
import { hasFilter } from './parse/fields.ts'
import { parsers } from './parse/parsers.ts'
import { type SendOperation, sendOperations } from './produce-many.ts'
import type { Session } from './session.ts'
import {
  parseSubscribe,
  parseSubscribeMany,
  parseUnsubscribe,
  subscribe,
  subscribeMany,
  unsubscribe,
} from './subscribe.ts'

/** HTTP routes can run it too if `C` is {@link Caller}. */
export interface FrameOperation<R, C extends Caller = Session, Context = ServiceContext>
  extends Operation<R, C, Frame, Context> {
  /** @throws INVALID_REQUEST */
  readonly parse: (frame: Frame) => R
  /** Whether strings in the frame may be keys or values, which need not be UTF-8 (parse/byte-strings.ts). */
  readonly hasByteStrings?: (frame: Frame) => boolean
  /** Whether a control connection may send the request (protocol.md 1.10). Default: false. */
  readonly isControl?: (frame: Frame) => boolean
}

/** The request type is erased; only the operation's own parser and handler know it. */
export type SessionOperation =
  FrameOperation<unknown> | (SendOperation & Omit<FrameOperation<unknown>, 'rule' | 'handle'>)

const withParser = <R>(
  parse: (frame: Frame) => R,
  operation: Operation<R, Session>,
): FrameOperation<unknown> => ({ parse, ...operation }) as FrameOperation<unknown>

/** The service operations that a control connection may send. */
const controlOperations: ReadonlySet<string> = new Set<keyof typeof serviceOperations>([
  'ping',
  'commitOffsets',
  'releasePartitions',
  'shareAcknowledge',
  'leaveShareGroup',
])

const sessionOperations: Record<string, SessionOperation> = {
  // The first four replace the service operations.
  initProducer: {
    ...withParser(parsers.initProducer, serviceOperations.initProducer),
    isControl: ({ transactionalId }) => (transactionalId ?? null) === null,
  },
  publish: {
    ...withParser(parsers.publish, serviceOperations.publish),
    hasByteStrings: ({ records }) => records !== undefined,
  },
  fetch: { ...withParser(parsers.fetch, serviceOperations.fetch), hasByteStrings: hasFilter },
  searchRecords: {
    ...withParser(parsers.searchRecords, serviceOperations.searchRecords),
    hasByteStrings: ({ key }) => key !== undefined,
  },
  ...sendOperations,
  subscribe: {
    ...withParser(parseSubscribe, { api: 'fetch', rule: mayRead, handle: subscribe }),
    hasByteStrings: hasFilter,
  },
  // Each partition is authorized on its own.
  subscribeMany: {
    ...withParser(parseSubscribeMany, { api: 'fetch', rule: anyPrincipal, handle: subscribeMany }),
    hasByteStrings: hasFilter,
  },
  unsubscribe: withParser(parseUnsubscribe, {
    api: 'fetch',
    rule: anyPrincipal,
    handle: unsubscribe,
  }),
  authenticate: withParser(credentialOf, {
    api: 'admin',
    rule: anyPrincipal,
    handle: authenticate,
  }),
  // The new token is limited by the principal's permissions and by the scope of the current token.
  mintToken: withParser(parseMintRequest, { api: 'admin', rule: anyPrincipal, handle: mintToken }),
}

export const operations: ReadonlyMap<string, SessionOperation> = new Map([
  ...Object.entries(serviceOperations).map(([name, operation]) => {
    const parse = parsers[name as keyof typeof parsers]
    const isControl = (): boolean => controlOperations.has(name)
    return [
      name,
      { ...withParser(parse, operation as Operation<unknown, Session>), isControl },
    ] as const
  }),
  ...Object.entries(sessionOperations),
])
