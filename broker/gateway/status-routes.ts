// The HTTP routes outside the API (protocol.md 1.3): /health, /ready, /metrics, the console and the status page.

import { type IncomingMessage, type ServerResponse } from 'node:http'
import type { LogloomError } from '../../wire/errors.ts'
import type { Access } from '../core/security/authorizer.ts'
import { clusterName } from '../core/security/grant.ts'
import { identityOf } from '../core/security/principal.ts'
import type { RenderMetrics } from '../core/stats/metric-registry.ts'
import { healthFor } from '../service/admin/log-admin.ts'
import type { AdminContext, ClusterContext } from '../service/context.ts'
import { eventSubprotocol, isEventPath } from './cloud-events/event-request.ts'
import { type ConsoleFile, consoleHeaders, readConsoleFiles } from './console-files.ts'
import type { InFlightRequests } from './http/in-flight-requests.ts'
import { bearerOf, respond } from './http/request.ts'
import { Scrapes } from './scrapes.ts'
import { statusPage, statusPageHeaders } from './status-page.ts'

export class StatusRoutes {
  private readonly context: ClusterContext & AdminContext
  private readonly requests: InFlightRequests
  private readonly scrapes: Scrapes
  /** Loaded on the first request. */
  private consoleFiles: ReadonlyMap<string, ConsoleFile> | undefined

  constructor(
    context: ClusterContext & AdminContext,
    requests: InFlightRequests,
    metrics: RenderMetrics,
  ) {
    this.context = context
    this.requests = requests
    this.scrapes = new Scrapes(metrics, context.broker.clock, context.settings.slowConsumerMs)
  }

  async handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const [path = '', query = ''] = (request.url ?? '/').split('?')
    if (request.method !== 'GET' && request.method !== 'HEAD')
      respond(response, 405, 'text/plain', 'only GET and HEAD are allowed\n', {
        allow: 'GET, HEAD',
      })
    else if (path === '/health') await this.sendHealth(request, response)
    else if (path === '/ready') {
      const ready = this.context.broker.isReady && !this.requests.isDraining
      respond(response, ready ? 200 : 503, 'application/json', JSON.stringify({ ready }))
    } else if (path === '/metrics') await this.sendMetrics(request, response, query)
    else if (isEventPath(path)) {
      const message = `this is a WebSocket endpoint: upgrade with the subprotocol ${eventSubprotocol}`
      const headers = { upgrade: 'websocket', connection: 'upgrade' }
      respondError(response, 426, { code: 'INVALID_REQUEST', message }, headers)
    } else if (path === '/console')
      // Relative, because a proxy may have removed a prefix.
      response.writeHead(308, { location: 'console/', 'cache-control': 'no-store' }).end()
    else if (path.startsWith('/console/'))
      this.sendConsole(response, path.slice('/console/'.length))
    else if (path === '/') {
      const { broker, version, authenticator } = this.context
      const status = authenticator.required ? undefined : { version, health: broker.health() }
      respond(response, 200, 'text/html; charset=utf-8', statusPage(status), statusPageHeaders)
    } else respond(response, 404, 'text/plain', 'not found; try /health or /metrics\n')
  }

  private async sendMetrics(request: IncomingMessage, response: ServerResponse, query: string) {
    const denied = await checkMetricsAccess(this.context, request)
    if (denied !== undefined) {
      const headers = denied.status === 401 ? { 'www-authenticate': 'Bearer' } : {}
      const { code, message, hint } = denied.error
      return respondError(response, denied.status, { code, message, hint }, headers)
    }
    const names = new URLSearchParams(query).get('names')
    if (names !== null && names !== 'kafka_exporter')
      return respond(response, 400, 'text/plain', 'names: only kafka_exporter is supported\n')
    await this.scrapes.serve(response, names ?? undefined)
  }

  private sendConsole(response: ServerResponse, name: string): void {
    this.consoleFiles ??= readConsoleFiles()
    const file = this.consoleFiles.get(name === '' ? 'index.html' : name)
    if (file !== undefined) respond(response, 200, file.contentType, file.content, consoleHeaders)
    else if (this.consoleFiles.size === 0)
      respond(response, 404, 'text/plain', 'the console was not built: npm run build\n')
    else respond(response, 404, 'text/plain', 'the console has no such file; try /console/\n')
  }

  private async sendHealth(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { authenticator } = this.context
    // Load balancers need only the status; the details require authentication.
    const isAnonymous = bearerOf(request) === undefined && authenticator.required
    const { access, denied } = isAnonymous ? {} : await authenticateHttp(this.context, request)
    const health = healthFor(this.context, access)
    const status = this.requests.isDraining ? 'unavailable' : health.status
    const body = JSON.stringify(isAnonymous || denied ? { status } : { ...health, status })
    // The origin has already been checked.
    const { origin } = request.headers
    const cors =
      origin === undefined ? {} : { 'access-control-allow-origin': origin, vary: 'origin' }
    respond(response, status === 'unavailable' ? 503 : 200, 'application/json', body, cors)
  }
}

export function respondError(
  response: ServerResponse,
  status: number,
  error: object,
  headers: Readonly<Record<string, string>>,
): void {
  respond(response, status, 'application/json', JSON.stringify({ error }), headers)
}

interface Denied {
  readonly status: 401 | 403
  readonly error: LogloomError
}

/** Without either field, the broker requires no authentication or the principal has full access. */
interface Authenticated {
  readonly access?: Access | undefined
  readonly denied?: Denied
}

async function authenticateHttp(
  { authenticator, authorizer }: ClusterContext & AdminContext,
  request: IncomingMessage,
): Promise<Authenticated> {
  if (!authenticator.required) return {}
  try {
    const address = request.socket.remoteAddress ?? ''
    const principal = await authenticator.authenticate(bearerOf(request), address)
    return { access: authorizer.accessOf(principal, address) }
  } catch (error) {
    return { denied: { status: 401, error: error as LogloomError } }
  }
}

/** Metrics require the describe permission on the cluster. Returns the denial, or undefined if access is granted. */
async function checkMetricsAccess(
  context: ClusterContext & AdminContext,
  request: IncomingMessage,
): Promise<Denied | undefined> {
  const { access, denied } = await authenticateHttp(context, request)
  if (access?.may('cluster', clusterName, 'describe') !== false) return denied
  const address = request.socket.remoteAddress ?? ''
  const permission = { operation: 'describe', resource: 'cluster', name: clusterName }
  const identity = identityOf(access.principal)
  context.onDenied({
    ...identity,
    address,
    client: 'http',
    op: 'metrics',
    audit: false,
    ...permission,
  })
  return { status: 403, error: access.denial('cluster', clusterName, 'describe') }
}
