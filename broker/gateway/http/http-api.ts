// The HTTP API (docs/develop/http.md): routes and authenticates a request, then calls the protocol-independent
// service.

import type { IncomingMessage, ServerResponse } from 'node:http'
import { LogloomError } from '../../../wire/errors.ts'
import { isListedOrigin } from '../../core/security/origin.ts'
import { anonymous, type Principal } from '../../core/security/principal.ts'
import { isFromJwt, isSubjectRevoked } from '../../core/security/subject.ts'
import type { ServiceContext } from '../../service/context.ts'
import { toClientError } from '../../service/request-pipeline.ts'
import { PublishJoiner } from '../../service/write/publish-joiner.ts'
import type { Services } from '../application.ts'
import { HttpCaller } from './http-caller.ts'
import type { HttpConnections } from './http-connection.ts'
import { errorBody, invalid, sendError } from './http-error.ts'
import type { InFlightRequests } from './in-flight-requests.ts'
import { openApi } from './openapi.ts'
import { lostHeader } from './read-records.ts'
import { bearerOf, forwardedPrefixOf, HttpRequest } from './request.ts'
import { type Route, type RouteContext, routes } from './routes.ts'
import { sessionTokenOf } from './session.ts'
import { rejectUnsupportedInput } from './unsupported-input.ts'

const allowedHeaders = [
  'authorization',
  'content-type',
  'idempotency-key',
  'if-match',
  'if-none-match',
  'last-event-id',
  // A traced page adds W3C's context to its requests.
  'traceparent',
  'tracestate',
  'baggage',
]
const exposedHeaders = [
  'etag',
  'expires-at',
  'link',
  'retry-after',
  'idempotency-replayed',
  'logloom-summary',
  lostHeader,
]

const withPattern = (route: Route): { readonly route: Route; readonly pattern: RegExp } => ({
  route,
  pattern: new RegExp(
    `^${route.path.replaceAll(/\{\w+\}/g, '([^/]+)').replace(/\{\w+\+\}/, '(?<rest>.*)')}${route.dialect ? '/?' : ''}$`,
  ),
})

/** The path up to its second slash. No route has a parameter there. */
function firstSegmentOf(path: string): string {
  const end = path.indexOf('/', 1)
  return end < 0 ? path : path.slice(0, end)
}

export class HttpApi {
  private readonly context: ServiceContext
  private readonly requests: InFlightRequests
  private readonly connections: HttpConnections
  private readonly routeContext: RouteContext
  /** By the first segment of their path. */
  private readonly patterns: ReadonlyMap<string, readonly ReturnType<typeof withPattern>[]>
  private readonly openApi: (prefix: string) => string

  constructor(
    context: ServiceContext,
    services: Services,
    isSecure: boolean,
    requests: InFlightRequests,
    connections: HttpConnections,
  ) {
    this.connections = connections
    const all = [...routes, ...services.routes]
    this.patterns = Map.groupBy(all.map(withPattern), ({ route }) => firstSegmentOf(route.path))
    this.openApi = prefix => openApi(context.version, all, services.schemas, prefix)
    this.context = context
    this.requests = requests
    this.routeContext = { isSecure, publishes: new PublishJoiner(context) }
  }

  /** Handles the request if its path belongs to the API; otherwise returns false. */
  tryHandle(message: IncomingMessage, response: ServerResponse): boolean {
    const { url = '/' } = message
    const path = url.includes('?') ? url.slice(0, url.indexOf('?')) : url
    const isOpenApi = path === '/openapi.json'
    const found =
      this.patterns.get(firstSegmentOf(path))?.filter(({ pattern }) => pattern.test(path)) ?? []
    if (found.length === 0 && !isOpenApi) return false
    const [first] = found
    for (const name in first?.route.responseHeaders)
      response.setHeader(name, first.route.responseHeaders[name] as string)
    const { origin } = message.headers
    // Disallowed origins have already been rejected.
    if (origin !== undefined) {
      response.setHeader('access-control-allow-origin', origin)
      response.setHeader(
        'access-control-expose-headers',
        [...exposedHeaders, ...(first?.route.exposedHeaders ?? [])].join(', '),
      )
      response.setHeader('vary', 'origin')
      // Only for explicitly listed origins, never for `*` or localhost: the session cookie grants read access.
      if (isListedOrigin(origin, this.context.settings.allowedOrigins))
        response.setHeader('access-control-allow-credentials', 'true')
    }
    const method = message.method === 'HEAD' ? 'GET' : message.method
    const match = found.find(({ route }) => route.method === method)
    if (match !== undefined) {
      const names = match.pattern.exec(path) as RegExpExecArray
      this.dispatch(message, response, match.route, names).catch(error => {
        this.context.onInternalError(error, 'http')
        response.destroy()
      })
      return true
    }
    const methods = isOpenApi ? ['GET'] : found.map(({ route }) => route.method)
    const allow = [...methods, ...(methods.includes('GET') ? ['HEAD'] : []), 'OPTIONS'].join(', ')
    if (message.method === 'OPTIONS') {
      const own = found.flatMap(({ route }) => Object.keys(route.headers ?? {}))
      const headers = new Set([...allowedHeaders, ...own.map(name => name.toLowerCase())])
      response.writeHead(204, {
        allow,
        'access-control-allow-methods': allow,
        'access-control-allow-headers': [...headers].join(', '),
        'access-control-max-age': '600',
      })
      response.end()
    } else if (isOpenApi && method === 'GET') {
      response.writeHead(200, { 'content-type': 'application/json' })
      response.end(this.openApi(forwardedPrefixOf(message)))
    } else {
      response.writeHead(405, { allow, 'content-type': 'application/json' })
      response.end(errorBody(invalid(`${path.slice(0, 100)} supports only ${allow}`)))
    }
    return true
  }

  private async dispatch(
    message: IncomingMessage,
    response: ServerResponse,
    route: Route,
    match: RegExpExecArray,
  ): Promise<void> {
    const { authenticator, load } = this.context
    const { accounts } = load
    let account: ReturnType<typeof accounts.connect> | undefined
    let stopWatching: (() => void) | undefined
    try {
      const { drainReason } = this.requests
      if (drainReason !== undefined) throw new LogloomError('SHUTTING_DOWN', drainReason)
      const address = message.socket.remoteAddress ?? ''
      const principal = authenticator.required
        ? await authenticator.authenticate(
            bearerOf(message) ?? route.dialect?.tokenOf(message) ?? sessionTokenOf(message),
            address,
          )
        : anonymous
      account = accounts.connect(principal)
      stopWatching = this.disconnectIfRevoked(principal, message)
      const { context, requests } = this
      const connection = this.connections.activate(message.socket)
      const { memory } = connection.output
      const caller = new HttpCaller(context, principal, message, response, requests, memory)
      const http = new HttpRequest(context, message, response, caller, account, connection)
      try {
        const checking = rejectUnsupportedInput(http, route)
        if (checking !== undefined) await checking
        await route.run(http, namesOf(match), this.routeContext)
      } finally {
        http.end()
      }
    } catch (error) {
      await sendError(
        this.context.broker.clock,
        message,
        response,
        toClientError(this.context, error, 'http'),
        route.dialect?.formatError,
      )
    } finally {
      stopWatching?.()
      if (account !== undefined) accounts.disconnect(account)
    }
  }

  /** Ends the event streams, long polls and uploads of a revoked subject. @returns a function that stops watching */
  private disconnectIfRevoked(
    principal: Principal,
    { socket }: IncomingMessage,
  ): (() => void) | undefined {
    if (principal.subject === undefined && !isFromJwt(principal)) return undefined
    const { security } = this.context.broker
    const check = (): void => {
      if (isSubjectRevoked(security, principal)) socket.destroy()
    }
    // A revocation may have been applied since the token was checked.
    check()
    return security.onChange(check)
  }
}

function namesOf(match: RegExpExecArray): readonly string[] {
  const rest = match.groups?.['rest']
  const segments = match.slice(1, rest === undefined ? undefined : -1).map(decodeName)
  return rest === undefined ? segments : [...segments, rest]
}

function decodeName(text: string): string {
  try {
    return text.includes('%') ? decodeURIComponent(text) : text
  } catch {
    throw invalid(`${text.slice(0, 60)} is not a valid name: use percent-encoding`)
  }
}
