// The interface between a Kafka connection and the handler of one API.

import { LogloomError } from '../../wire/errors.ts'
import type { Frame } from '../../wire/frames/frame.ts'
import type { Api } from '../../wire/kafka/codec/api.ts'
import { isTransient } from '../core/engine/unavailable.ts'
import type { Api as Counted } from '../core/load/apis.ts'
import type { Call } from '../service/caller.ts'
import type { HandlerContext, ServiceContext } from '../service/context.ts'
import type { GeneralOperation } from '../service/operations.ts'
import type { Requests } from '../service/requests.ts'
import type { KafkaCaller } from './caller.ts'
import type { ClusterMetadata, Endpoint } from './cluster-metadata.ts'
import { ApiError, coordinatorCode, kafkaCodeOf } from './errors.ts'
import type { FetchSessionCache } from './fetch/session-cache.ts'
import type { GroupCoordinator } from './groups/coordinator.ts'
import type { LargeRequest } from './large-request.ts'
import type { ShareSessions } from './share/sessions.ts'
import type { TopicResolver } from './topic-resolver.ts'

/** What a handler has besides the request body. `Context` is the part of the service that it needs. */
export interface RequestContext<Context = HandlerContext> {
  readonly context: Context
  readonly caller: KafkaCaller
  readonly call: Call
  readonly metadata: ClusterMetadata
  readonly groups: GroupCoordinator
  readonly fetchSessions: FetchSessionCache
  readonly shareSessions: ShareSessions
  readonly topics: TopicResolver
  /** Runs a service operation for the client, with authorization, metrics and auditing. @throws its error */
  run<Op extends GeneralOperation>(op: Op, request: Requests[Op]): Promise<Frame>
  /** Memory accounting for requests with many elements. */
  readonly large: Pick<LargeRequest, 'elements' | 'withoutPermit' | 'mayWait' | 'reserve'>
  /** Closes the connection, if the protocol has no other way to report an error. */
  closeConnection(): void
  /** The address that the client connected to. */
  readonly localEndpoint: Endpoint
  readonly version: number
  readonly clientId: string
}

export interface ApiHandler<Q, R, Context> {
  readonly api: Api<Q, R>
  /** First and last version advertised to clients. */
  readonly versions: readonly [first: number, last: number]
  /** The metrics category, for handlers that do not run service operations. Only `produce` is shed under load. */
  readonly category?: Counted
  /** Returns undefined if there is no response. */
  readonly handle: (
    ctx: RequestContext<Context>,
    request: Q,
  ) => R | undefined | Promise<R | undefined>
  /** Builds the response for a request that failed as a whole. */
  errorResponse(request: NoInfer<Q>, code: number): R
  /** Called before {@link errorResponse}, also for a request that was shed and never handled. */
  onFailure?(caller: RequestContext['caller'], request: Q, error: unknown): void
}

/** Reports authorization failures and internal errors, which would otherwise be visible only as a response code. */
export function reportError({ caller, context }: RequestContext, op: string, error: unknown): void {
  if (error instanceof ApiError || isTransient(error)) return
  if (!(error instanceof LogloomError)) context.onInternalError(error, `kafka ${op}`)
  else if (error.code === 'AUTHORIZATION_FAILED') caller.reportDenied(op, error)
}

/** Error code and message for a failed request, or for one of its parts. */
export function errorFields(
  ctx: RequestContext,
  error: unknown,
): { readonly errorCode: number; readonly errorMessage: string } {
  reportError(ctx, 'admin', error)
  return { errorCode: kafkaCodeOf(error), errorMessage: (error as Error).message }
}

/** The `errorResponse` of an API that has an error code for each group. */
export function groupErrors({ groupIds }: { groupIds: readonly string[] }, errorCode: number) {
  return { groups: groupIds.map(groupId => ({ groupId, errorCode })) }
}

// Type-erased, for the API registry.
export type AnyApiHandler = ApiHandler<never, never, ServiceContext>

export function defineHandler<Q, R, Context extends Partial<ServiceContext> = HandlerContext>(
  handler: ApiHandler<Q, R, Context>,
): AnyApiHandler {
  return handler as unknown as AnyApiHandler
}

/** For an API of a group or transaction coordinator: see {@link coordinatorCode}. */
export function withCoordinatorCodes(handler: AnyApiHandler): AnyApiHandler {
  return {
    ...handler,
    errorResponse: (request, code) => handler.errorResponse(request, coordinatorCode(code)),
  }
}
