// The broker's client listener: one HTTP server for WebSocket upgrades, the HTTP API, /health, /metrics and the console
// (protocol.md 1.3). It also owns the state that all connections share.

import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import type { Server as NetServer, Socket } from 'node:net'
import type { Clock, Disk } from '../../loglets/ports/ports.ts'
import { runEvery } from '../../loglets/ports/ticks.ts'
import { type CancelTimer } from '../../loglets/ports/timers.ts'
import { count } from '../../wire/count.ts'
import { wireLimits } from '../../wire/limits.ts'
import {
  createSocketServer,
  type ServerSocket,
  type SocketServer,
  type UpgradeVerdict,
} from '../../wire/transport/server.ts'
import { flagName } from '../core/config/settings.ts'
import { RepeatedLines } from '../core/host/repeated-lines.ts'
import { Timers } from '../core/host/timers.ts'
import { LoadControl } from '../core/load/load-control.ts'
import { ReadAheadBudget } from '../core/load/read-ahead-budget.ts'
import { RegistryClient } from '../core/schemas/registry-client.ts'
import { SchemaCache } from '../core/schemas/schema-cache.ts'
import { SchemaDecoder } from '../core/schemas/schema-decoder.ts'
import { Authorizer } from '../core/security/authorizer.ts'
import type { Certificate } from '../core/security/certificate.ts'
import { DenialLog } from '../core/security/denial-log.ts'
import { ignoredWildcards } from '../core/security/origin.ts'
import { chosenProtocol, offeredToken } from '../core/security/subprotocol.ts'
import { SnapshotImageCache } from '../core/snapshot/image-cache.ts'
import type { RenderMetrics } from '../core/stats/metric-registry.ts'
import { createTopic } from '../service/admin/topic-admin.ts'
import type { ServiceContext } from '../service/context.ts'
import { CrashLoops } from '../service/groups/crash-loops.ts'
import { DisconnectedMembers } from '../service/groups/disconnected-members.ts'
import { serveFailures } from '../service/groups/failure-reports.ts'
import { JoinBatcher } from '../service/groups/join-batcher.ts'
import { LastErrors } from '../service/groups/last-errors.ts'
import { leftTopicsTask } from '../service/groups/left-topics.ts'
import { BatchConverter } from '../service/read/batch-converter.ts'
import { FilteredReads } from '../service/read/filter/filtered-reads.ts'
import { KeyIndexes } from '../service/read/key-index/key-indexes.ts'
import { diskFiles, memoryFiles } from '../service/read/key-index/run-files.ts'
import { PushLoop } from '../service/read/push-loop.ts'
import { SharedReads } from '../service/read/shared-reads.ts'
import { BatchSlicer } from '../service/share/batch-slicer.ts'
import { DisconnectReporter } from '../service/share/disconnect-reporter.ts'
import { LockExtensions } from '../service/share/lock-extensions.ts'
import { proposerTimeField } from '../service/share/share-poll.ts'
import { ShareWorkers } from '../service/share/share-workers.ts'
import { TopicDirectory } from '../service/topic-directory.ts'
import { RestoreRunner } from '../service/undo/restore-runner.ts'
import { IdempotencyMarkers } from '../service/write/idempotency-markers.ts'
import {
  type Application,
  type ProtocolListener,
  type Services,
  startApplications,
} from './application.ts'
import type { ClientConnection } from './client-connection.ts'
import { eventSubprotocol, isEventPath, parseEventRequest } from './cloud-events/event-request.ts'
import { EventSocket } from './cloud-events/event-socket.ts'
import { Connection, closeCode } from './connection.ts'
import { drainConnections } from './drain.ts'
import { Handover } from './handover.ts'
import { failoverBrokers } from './hello.ts'
import { HttpApi } from './http/http-api.ts'
import { HttpConnections } from './http/http-connection.ts'
import { InFlightRequests } from './http/in-flight-requests.ts'
import { bearerOf } from './http/request.ts'
import { createHttpServer, headersTimeoutMsMax } from './http-server.ts'
import { KafkaListener, type ProtocolAdapter } from './kafka-listener.ts'
import { createProtocolServer, listenOn } from './listen-on.ts'
import type { SessionOperation } from './operations.ts'
import { routeByProtocol, type SharedPort } from './protocol-detection.ts'
import {
  checkUpgrade,
  type Rejection,
  RequestChecks,
  rejectMalformed,
  toOriginForm,
} from './request-checks.ts'
import { respondError, StatusRoutes } from './status-routes.ts'

export interface GatewayOptions
  extends Pick<ServiceContext, 'broker' | 'settings' | 'logger' | 'stats' | 'authenticator'>,
    Pick<ServiceContext, 'version' | 'serverId' | 'directory' | 'storageCopyId'>,
    Pick<ServiceContext, 'kafkaClusterId' | 'kafkaNodeIds'>,
    Partial<Pick<ServiceContext, 'cluster' | 'brokers' | 'nodes' | 'logDirs' | 'cordon'>> {
  /** The broker must have been opened with their state. */
  readonly applications?: readonly Application[]
  readonly metrics: RenderMetrics
  /** The data directory. Without it, key indexes are kept in memory. */
  readonly disk?: Disk | undefined
  /** If set, the port accepts only TLS. */
  readonly certificate?: Certificate
  /** Loads the Kafka protocol adapter when the first Kafka client connects. */
  readonly openKafka?: (context: ServiceContext) => Promise<ProtocolAdapter>
}

const tickMs = 20
const connectionCheckMs = 500
/** Upper bound of the Retry-After header for a rejected upgrade. */
const retryAfterSecondsMax = 3
/** Minimum interval between log lines about disconnected clients. */
const disconnectLogIntervalMs = 1000
/** Debounce delay between an ACL change and reauthorizing open connections. */
const reauthorizeDelayMs = 50

export class Gateway {
  readonly context: ServiceContext
  readonly services: Services
  readonly handover: Handover
  readonly keyIndexes: KeyIndexes
  private readonly restores = new RestoreRunner(() => this.context)
  private readonly stopServingFailures: () => void
  /** The bound ports of the applications' listeners, by setting. */
  readonly ports: Partial<Record<ProtocolListener['setting'], number>> = {}
  private readonly operations: ReadonlyMap<string, SessionOperation>
  private readonly options: GatewayOptions
  private readonly load: LoadControl
  private readonly checks: RequestChecks
  private readonly http: Server
  private readonly sockets: SocketServer
  private readonly clock: Clock
  private readonly timers: Timers
  private readonly httpConnections: HttpConnections
  private readonly denials: DenialLog
  private readonly stopListening: () => void
  private readonly connections = new Set<ClientConnection>()
  /** Includes all connections that are not authenticated, oldest first. */
  private readonly pending = new Set<ClientConnection>()
  private readonly intervals: CancelTimer[] = []
  private readonly httpApi: HttpApi
  private readonly status: StatusRoutes
  private readonly kafka: KafkaListener | undefined
  private readonly listeners: NetServer[] = []
  /** Adds the connections of any protocol to the limits and the periodic checks. */
  readonly registry: Omit<SharedPort, 'startTls'> = {
    checkCapacity: () => this.checkHandover() ?? this.checkCapacity(),
    register: connection => this.register(connection),
    unregister: connection => this.unregister(connection),
  }
  private readonly requests = new InFlightRequests()
  private unwatch: () => void = () => {}
  /** The ACL version for which reauthorization was last scheduled. */
  private checkedAclVersion = -1
  private readonly repeatedLines = new RepeatedLines()
  private isStopping = false
  private isReauthorizeScheduled = false
  private disconnectLoggedAt = Number.NEGATIVE_INFINITY

  constructor(options: GatewayOptions) {
    const { broker, settings, version, serverId, logger } = options
    this.options = options
    this.clock = broker.clock
    this.handover = new Handover(this.connections, this.requests, this.clock)
    this.timers = new Timers(tickMs, this.clock)
    const rules = { ...settings, requiresToken: options.authenticator.required }
    this.checks = new RequestChecks(rules)
    for (const name of ignoredWildcards(rules))
      logger.warn(
        { setting: name },
        `${name}=* has no effect without authentication, since any web page would have full access: ` +
          'list the allowed values, or set authentication=required',
      )
    this.load = new LoadControl(
      settings,
      broker.security,
      broker.caches,
      options.stats.rejected,
      this.clock,
      error => this.context.onInternalError(error, 'read the send queues'),
    )
    this.load.budget.backlog = () => broker.backlogBytes
    this.load.admission.saturatingBytes = () => broker.saturatingBytes
    options.stats.load = this.load
    this.denials = new DenialLog(logger, (ms, fn) => this.timers.after(ms, fn))
    this.stopListening = broker.security.onChange(this.onSecurityChange)
    const { disk } = options
    this.keyIndexes = new KeyIndexes(
      broker,
      disk ? diskFiles(disk, 'key-index') : memoryFiles(),
      broker.caches,
      logger,
    )
    options.stats.keyIndexes = () => this.keyIndexes.measure()
    const converter = new BatchConverter(broker.caches)
    const { cluster, nodes = () => [] } = options
    const services = (): Services => this.services
    const externalRegistry =
      settings.schemaRegistryUrl === ''
        ? undefined
        : new SchemaCache(new RegistryClient(settings.schemaRegistryUrl), broker.caches, error =>
            logger.warn({ error }, 'cannot fetch a schema'),
          )
    const shareWorkers = new ShareWorkers({ broker, cluster, nodes })
    this.context = {
      get applications() {
        return services()
      },
      broker,
      logger,
      settings,
      version,
      serverId,
      timers: this.timers,
      stats: options.stats,
      authenticator: options.authenticator,
      topics: new TopicDirectory(broker, settings, name => this.load.accounts.quotaOf(name)),
      createTopic: (request, caller) => createTopic(this.context, request, caller),
      idempotencyMarkers: new IdempotencyMarkers(),
      reads: new SharedReads(broker, converter),
      filtered: new FilteredReads(broker, this.timers, broker.caches, this.keyIndexes, logger),
      pushLoop: new PushLoop(this.clock),
      readAhead: new ReadAheadBudget(this.load.budget, this.timers),
      converter,
      slicer: new BatchSlicer(broker, this.clock, broker.caches),
      schemas: new SchemaDecoder(() => externalRegistry ?? services().schemaLookup, logger),
      shareWorkers,
      lockExtensions: new LockExtensions({
        broker,
        logger,
        shareWorkers,
        timers: this.timers,
        proposerTime: () => proposerTimeField(this.context),
      }),
      workerDisconnects: new DisconnectReporter({ broker, cluster, nodes, workers: shareWorkers }),
      joins: new JoinBatcher(this.clock),
      disconnectedMembers: new DisconnectedMembers(broker, this.timers),
      crashLoops: new CrashLoops(),
      lastErrors: new LastErrors(broker, { logger, timers: this.timers }),
      snapshots: new SnapshotImageCache(() => this.clock.now()),
      restores: this.restores,
      load: this.load,
      brokers: options.brokers ?? (() => []),
      cordon: options.cordon,
      directory: options.directory,
      nodes,
      cluster,
      kafkaClusterId: options.kafkaClusterId,
      storageCopyId: options.storageCopyId,
      kafkaNodeIds: options.kafkaNodeIds,
      logDirs: options.logDirs ?? (() => []),
      startedAt: this.clock.now(),
      connections: () => this.connections,
      authorizer: new Authorizer(broker.security, settings.superUsers, settings),
      onDenied: denial => {
        options.stats.deny(denial.operation, denial.resource)
        this.denials.add(denial)
      },
      onAudit: line => logger.info(line, 'audit'),
      onProtocolViolation: (address, client, reason) => {
        const now = this.clock.now()
        if (now - this.disconnectLoggedAt < disconnectLogIntervalMs) return
        this.disconnectLoggedAt = now
        logger.warn({ address, client, reason }, 'disconnected a client after invalid input')
      },
      onInternalError: (error, op) => {
        options.stats.internalErrors++
        logger.error(
          { op, error: error instanceof Error ? (error.stack ?? error.message) : String(error) },
          'internal error while handling a request',
        )
      },
    }
    this.stopServingFailures = serveFailures(this.context)
    this.services = startApplications(options.applications ?? [], this.context)
    this.operations = new Map(Object.entries(this.services.operations))
    this.httpConnections = new HttpConnections(this.context, this.requests)
    this.httpApi = new HttpApi(
      this.context,
      this.services,
      options.certificate !== undefined || settings.tlsTerminatedUpstream,
      this.requests,
      this.httpConnections,
    )
    this.status = new StatusRoutes(this.context, this.requests, options.metrics)
    this.http = createHttpServer(
      options.certificate,
      this.services.protocols,
      (request, response) => {
        const start = (): void =>
          void this.handle(request, response).catch(error => {
            this.context.onInternalError(error, 'http')
            response.destroy()
          })
        if (!this.httpConnections.enter(request, response, start))
          count(options.stats.rejected, 'LIMIT_EXCEEDED')
      },
    )
    this.sockets = createSocketServer({
      frameBytesMax: settings.frameBytesMax,
      verify: request => this.verify(request),
      chooseProtocol: (offered, { url = '/' }) =>
        isEventPath(url) ? eventSubprotocol : chosenProtocol(offered),
      onSocket: (socket, request) => this.accept(socket, request),
    })
    this.http.on('upgrade', (request, socket, head) => {
      try {
        this.sockets.handleUpgrade(request, socket, head)
      } catch (error) {
        this.context.onInternalError(error, 'upgrade')
        socket.destroy()
      }
    })
    const { certificate, openKafka } = options
    if (openKafka !== undefined)
      this.kafka = new KafkaListener({
        context: this.context,
        open: openKafka,
        certificate,
        ...this.registry,
      })
    routeByProtocol(this.http, {
      clock: this.clock,
      protocols: this.services.protocols,
      timeoutMs: headersTimeoutMsMax,
      messageTimeoutMs: settings.messageTimeoutMs,
      toKafka: socket => (this.kafka === undefined ? socket.destroy() : this.kafka.accept(socket)),
      ...this.registry,
      onInternalError: error => this.context.onInternalError(error, 'accept'),
    })
    this.http.maxConnections = settings.connectionsMax + settings.strangersMax
    this.http.on('connection', socket => this.load.connectionLimiter.onAccept(socket))
    this.http.on('clientError', (error, socket) =>
      rejectMalformed(error, socket as Socket, this.httpConnections.isIdle(socket as Socket)),
    )
  }

  /** Notifies clients that the broker list has changed. Clients still in the handshake get it in the hello response. */
  announceBrokers(): void {
    const brokers = failoverBrokers(this.context)
    for (const connection of this.connections)
      if (connection.isAuthenticated) connection.push({ op: 'brokers', brokers })
  }

  /** Opens the port. @throws PORT_IN_USE, INVALID_CONFIG @returns the port number */
  async listen(): Promise<number> {
    const { host, port } = this.options.settings
    const bound = await listenOn(this.http, port, host)
    try {
      await this.kafka?.listen()
      for (const listener of this.services.listeners) await this.listenFor(listener)
    } catch (error) {
      await this.drain(0)
      throw error
    }
    this.start()
    return bound
  }

  /** Starts the applications' tasks and the periodic checks. A simulation calls this instead of {@link listen}. */
  start(): void {
    for (const task of [
      ...this.services.tasks,
      this.keyIndexes.task,
      this.restores.task,
      leftTopicsTask(this.context),
    ])
      this.options.broker.startTask(task)
    this.forEachPeriodically(wireLimits.pingIntervalMs, connection => connection.ping())
    const check = (): void => this.checkConnections()
    this.intervals.push(runEvery(this.clock, connectionCheckMs, check, { unref: true }))
    if (this.options.authenticator.required) this.watchCredentials()
    this.options.stats.bufferedBytes = () =>
      [...this.connections].reduce((sum, connection) => sum + connection.output.bytes, 0)
  }

  /** Closes the connections that hold memory without progress while others need it, and those that have timed out. */
  private checkConnections(): void {
    const now = this.clock.now()
    for (const connection of [...this.connections, ...this.httpConnections.active]) {
      const reason = connection.checkMemory(now)
      if (reason === undefined) {
        connection.checkOutput(now)
        continue
      }
      const { logger, stats } = this.context
      const text = `${reason}, and memory is short (memoryBudgetBytes)`
      stats.evicted++
      const omitted = this.repeatedLines.admit('evicted', now)
      if (omitted !== undefined)
        logger.warn({ address: connection.address, omitted }, `disconnected a client: ${text}`)
      if ('close' in connection) connection.close(closeCode.slow, `slow: ${text}`)
      // A graceful close would keep the buffers.
      connection.terminate()
    }
  }

  private async listenFor({ setting, accept }: ProtocolListener): Promise<void> {
    const { certificate, settings } = this.options
    const server = createProtocolServer(certificate, this.load.connectionLimiter, socket => {
      // Each error is followed by a close event.
      socket.on('error', () => {})
      accept(socket, { ...this.registry, startTls: undefined }).catch(error => {
        this.context.onInternalError(error, 'accept')
        socket.destroy()
      })
    })
    this.listeners.push(server)
    this.ports[setting] = await listenOn(
      server,
      settings[setting],
      settings.host,
      flagName(setting),
    )
  }

  /** Revocation takes effect immediately; expiry is detected by polling. */
  private watchCredentials(): void {
    this.forEachPeriodically(connectionCheckMs, connection => connection.checkCredential())
    this.unwatch = this.options.broker.security.onChange(() => {
      for (const connection of this.connections) connection.checkCredential()
    })
  }

  /** Stops accepting connections, then waits for in-flight requests and closes the open ones (drain.ts). */
  async drain(ms: number): Promise<void> {
    this.isStopping = true
    const httpDrained = this.requests.drain(this.clock, ms)
    this.http.close()
    this.kafka?.stop()
    for (const server of this.listeners) server.close()
    const { broker, settings } = this.options
    await drainConnections(this.connections, broker, settings.drainSpreadMs, ms)
    await httpDrained
    for (const cancel of this.intervals) cancel()
    this.unwatch()
    this.stopListening()
    this.stopServingFailures()
    this.context.shareWorkers.close()
    this.context.workerDisconnects.close()
    this.denials.flush()
    await this.kafka?.close()
    await this.keyIndexes.close(ms)
    this.context.schemas.close()
    this.services.close()
    this.timers.close()
    this.load.close()
    this.sockets.close()
    this.http.closeAllConnections()
  }

  private forEachPeriodically(ms: number, visit: (connection: ClientConnection) => void): void {
    const visitAll = (): void => {
      for (const connection of this.connections) visit(connection)
    }
    this.intervals.push(runEvery(this.clock, ms, visitAll, { unref: true }))
  }

  private verify(request: IncomingMessage): UpgradeVerdict {
    this.load.connectionLimiter.onRequest(request.socket)
    toOriginForm(request)
    const rejection =
      this.checks.check(request) ?? this.checkCapacity() ?? checkUpgrade(request, this.context)
    if (rejection !== undefined) {
      const { status, reason = rejection.code } = rejection
      count(this.options.stats.rejected, reason)
      // Jitter, so that clients rejected together do not retry together.
      const seconds = 1 + Math.floor(this.options.broker.random.next() * retryAfterSecondsMax)
      return { ok: false, ...rejection, ...(status === 503 ? { retryAfterSeconds: seconds } : {}) }
    }
    return { ok: true }
  }

  /** Not for WebSocket upgrades: the CLI and the console must reach an unavailable broker. */
  private checkHandover(): Rejection | undefined {
    const { reason: message } = this.handover
    return message === undefined ? undefined : { status: 503, code: 'SHUTTING_DOWN', message }
  }

  private checkCapacity(): Rejection | undefined {
    const { connectionsMax } = this.options.settings
    if (this.isStopping)
      return { status: 503, code: 'SHUTTING_DOWN', message: 'the broker is shutting down' }
    if (this.connections.size >= connectionsMax && this.oldestPending() === undefined)
      return {
        status: 503,
        code: 'LIMIT_EXCEEDED',
        message: `${connectionsMax} connections are open (connectionsMax)`,
      }
    return undefined
  }

  private oldestPending(): ClientConnection | undefined {
    for (const connection of this.pending) {
      if (!connection.isAuthenticated) return connection
      this.pending.delete(connection)
    }
    return undefined
  }

  private accept(socket: ServerSocket, request: IncomingMessage): void {
    const token = offeredToken(request.headers['sec-websocket-protocol'])
    const events = parseEventRequest(request)
    const reader =
      events && new EventSocket(socket, events, this.clock, () => this.context.broker.history.logId)
    this.register(
      new Connection(this.context, this.operations, reader ?? socket, this.unregister, token),
    )
    reader?.start(bearerOf(request) ?? token)
  }

  /** At the limit, a new connection replaces one that has not authenticated, so that those cannot block logins. */
  private register(connection: ClientConnection): void {
    const isFull = this.connections.size >= this.options.settings.connectionsMax
    const replaced = isFull ? this.oldestPending() : undefined
    if (replaced !== undefined) {
      count(this.options.stats.rejected, 'STRANGER_LIMIT')
      this.pending.delete(replaced)
      replaced.terminate()
    }
    this.connections.add(connection)
    this.pending.add(connection)
    this.options.stats.opened++
    this.options.stats.connections++
  }

  /** Reauthorizes open connections after an ACL change. Changes in quick succession share one pass. */
  private readonly onSecurityChange = (): void => {
    const { aclVersion } = this.options.broker.security
    if (aclVersion === this.checkedAclVersion) return
    this.checkedAclVersion = aclVersion
    if (this.isReauthorizeScheduled) return
    this.isReauthorizeScheduled = true
    this.timers.after(reauthorizeDelayMs, () => {
      this.isReauthorizeScheduled = false
      for (const connection of this.connections) connection.reauthorize()
    })
  }

  private readonly unregister = (connection: ClientConnection): void => {
    this.connections.delete(connection)
    this.pending.delete(connection)
    this.options.stats.connections--
  }

  private async handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    response.on('finish', () => {
      if (!request.complete) request.destroy()
    })
    this.load.connectionLimiter.onRequest(request.socket)
    toOriginForm(request)
    const rejection = this.checks.check(request)
    if (rejection === undefined) {
      if (!this.httpApi.tryHandle(request, response)) await this.status.handle(request, response)
      return
    }
    const { code, message, status } = rejection
    count(this.options.stats.rejected, code)
    // Safe for any origin: the body only echoes the request. Browser apps need it, because browsers hide the response
    // to a failed upgrade.
    const isHealth = /^\/health(\?|$)/.test(request.url ?? '')
    const headers = isHealth ? { 'access-control-allow-origin': '*' } : {}
    respondError(response, status, { code, message }, headers)
  }
}
