// A connection to one Kafka node: TCP or TLS, version negotiation, SASL, and pipelined requests without retries.
//
// It closes itself when it is idle, when a response is overdue, and before its SASL session expires (KIP-368). The
// connection that replaces it authenticates with the current credentials.

import { clearTimeout, setTimeout } from 'node:timers'
import { viewOf } from '../../wire/bytes/view.ts'
import { readResponse, writeRequest } from '../../wire/kafka/codec/api.ts'
import { apiVersions } from '../../wire/kafka/messages/cluster.ts'
import { saslAuthenticate, saslHandshake } from '../../wire/kafka/messages/security.ts'
import { nodeClock } from '../ports/node-clock.ts'
import { type Frames, openFrames, type TlsFiles } from '../ports/node-frames.ts'
import {
  findMechanism,
  type KafkaEndpoint,
  type SaslMechanism,
  saslMechanisms,
  tokenMechanisms,
  usesToken,
} from './address.ts'
import { codeOf, KafkaError, permanentError } from './errors.ts'
import type { ClientApi, Connection } from './port.ts'
import { authenticate, authenticateWithToken, type SaslExchange } from './sasl.ts'

/** The functions are called for each connection. */
export interface KafkaCredentials {
  /** `USER:PASSWORD` */
  readonly auth?: () => string | undefined
  /** A bearer token. Without this function, errors recommend no mechanism that needs one. */
  readonly token?: () => Promise<string>
  readonly tls?: () => TlsFiles
}

/** By the name of the API. */
export type VersionsMin = Readonly<Record<string, number>>

interface Request {
  readonly api: ClientApi<unknown, unknown>
  readonly body: unknown
  readonly resolve: (response: never) => void
  readonly reject: (error: Error) => void
}

interface SentRequest extends Request {
  readonly version: number
  readonly correlationId: number
}

const responseTimeoutMs = 30_000
/** Below Kafka's `connections.max.idle.ms`, and the idle timeouts of common load balancers. */
const idleTimeoutMs = 55_000
const responseBytesMax = 128 << 20
/** The part of a SASL session's lifetime during which new requests are sent. */
const sessionShare = 0.8

/** The oldest versions with topic ids, OFFSET_NOT_AVAILABLE (KIP-207) and SASL session lifetimes. */
const logletVersionsMin: VersionsMin = {
  Metadata: 10,
  Fetch: 13,
  ListOffsets: 5,
  CreateTopics: 7,
  SaslHandshake: 1,
  SaslAuthenticate: 1,
}

export function connectKafka(
  host: string,
  address: KafkaEndpoint,
  credentials: KafkaCredentials = {},
  versionsMin = logletVersionsMin,
): Connection {
  return new SocketConnection(host, address, credentials, versionsMin)
}

class SocketConnection implements Connection {
  private readonly name: string
  private readonly address: KafkaEndpoint
  private readonly credentials: KafkaCredentials
  private readonly versionsMin: VersionsMin
  private frames: Frames | undefined
  private state: 'connecting' | 'handshake' | 'ready' | 'closed' = 'connecting'
  /** Requests that wait for the handshake. */
  private readonly unsent: Request[] = []
  private readonly inFlight: SentRequest[] = []
  private versions = new Map<number, { readonly minVersion: number; readonly maxVersion: number }>()
  private correlationId = 0
  /** The correlation id of the first request after the handshake. */
  private firstCorrelationId = 0
  private timer: NodeJS.Timeout | undefined
  private expiresAt = Number.POSITIVE_INFINITY
  private throttledUntil = 0
  private failure: KafkaError | undefined

  constructor(
    host: string,
    address: KafkaEndpoint,
    credentials: KafkaCredentials,
    versionsMin: VersionsMin,
  ) {
    this.versionsMin = versionsMin
    this.name = `Kafka at ${host}`
    this.address = address
    this.credentials = credentials
    try {
      this.frames = openFrames(
        host,
        address.tls ? (credentials.tls?.() ?? {}) : undefined,
        {
          opened: () => void this.handshake().catch(error => this.fail(error)),
          received: frame => this.onResponse(frame),
          progressed: () => this.timer?.refresh(),
          ended: reason =>
            this.fail(
              new KafkaError(`${this.name}: ${reason}${this.remedy(reason)}`, {
                isDisconnect: true,
              }),
            ),
        },
        responseBytesMax,
      )
      this.restartTimer()
    } catch (error) {
      this.fail(error)
    }
  }

  get isUsable(): boolean {
    return this.state !== 'closed' && nodeClock.now() < this.expiresAt
  }

  send<Q, R>(api: ClientApi<Q, R>, body: Q): Promise<R> {
    return new Promise((resolve, reject) => {
      const request = { api, body, resolve, reject }
      if (this.state === 'ready' || this.state === 'closed') this.write(request)
      else this.unsent.push(request)
    })
  }

  close(): void {
    this.fail(new KafkaError(`the connection to ${this.name} was closed`))
  }

  private async handshake(): Promise<void> {
    this.state = 'handshake'
    // A server without version 0 responds with the versions that it has (KIP-511).
    if ((await this.readVersions()) === codeOf('UNSUPPORTED_VERSION')) await this.readVersions()
    if (this.address.sasl !== undefined) await this.logIn(this.address.sasl)
    if (this.failure !== undefined) return
    this.state = 'ready'
    this.firstCorrelationId = this.correlationId
    for (const request of this.unsent.splice(0)) this.write(request)
  }

  /** @returns the error code */
  private async readVersions(): Promise<number> {
    const request = { clientSoftwareName: 'logloom', clientSoftwareVersion: 'unknown' }
    const { errorCode, apiKeys } = await this.sendNow(apiVersions, request)
    this.versions = new Map(apiKeys.map(each => [each.apiKey, each]))
    return errorCode
  }

  private async logIn(sasl: SaslMechanism): Promise<void> {
    const credentials = usesToken(sasl)
      ? await this.credentials.token?.()
      : this.credentials.auth?.()
    if (credentials === undefined)
      throw permanentError(`sasl=${sasl} needs credentials: set kafkaAuthFile on every broker`)
    const startedAt = nodeClock.now()
    const { errorCode, mechanisms } = await this.sendNow(saslHandshake, {
      mechanism: usesToken(sasl) ? 'OAUTHBEARER' : sasl.toUpperCase(),
    })
    if (errorCode !== 0)
      throw permanentError(
        `${this.name} does not accept sasl=${sasl}: ${this.mechanismRemedy(sasl, mechanisms)}`,
      )
    const remedy =
      sasl === 'aws-msk-iam'
        ? 'allow this IAM identity kafka-cluster:Connect'
        : 'correct kafkaAuthFile'
    const exchange: SaslExchange = async message => {
      const response = await this.sendNow(saslAuthenticate, { authBytes: Buffer.from(message) })
      // MSK reports its limit on new connections as a failed login, and only the message tells the two apart.
      if (response.errorCode !== 0 && response.errorMessage?.includes('Too many connects'))
        throw new KafkaError(`${this.name} limits new connections (${response.errorMessage})`, {
          outcome: 'refused',
        })
      if (response.errorCode !== 0)
        throw permanentError(
          `${this.name} rejected the credentials (${response.errorMessage}): ${remedy}`,
        )
      if (response.sessionLifetimeMs > 0)
        this.expiresAt = startedAt + response.sessionLifetimeMs * sessionShare
      return Buffer.from(response.authBytes).toString()
    }
    if (usesToken(sasl)) await authenticateWithToken(credentials, exchange)
    else await authenticate(sasl, credentials, exchange)
  }

  /** Recommends only mechanisms that both sides have. */
  private mechanismRemedy(rejected: SaslMechanism, offered: readonly string[]): string {
    if (offered.length === 0) return 'omit the option, or use the port of a SASL listener'
    const own = [
      ...saslMechanisms,
      ...(this.credentials.token === undefined ? [] : tokenMechanisms),
    ]
    const shared = offered
      .flatMap(name => findMechanism(own, name) ?? [])
      .filter(each => each !== rejected && (!usesToken(each) || offered.includes('OAUTHBEARER')))
    return shared.length > 0
      ? `use ${shared.map(name => `sasl=${name}`).join(' or ')}`
      : `it has only ${offered.join(', ')}, which Logloom does not support here; ` +
          'use a listener with PLAIN, SCRAM or client certificates'
  }

  private sendNow<Q, R>(api: ClientApi<Q, R>, body: Q): Promise<R> {
    return new Promise((resolve, reject) => this.write({ api, body, resolve, reject }))
  }

  private write(request: Request): void {
    if (this.failure !== undefined) return request.reject(asRefused(this.failure))
    const { api, body } = request
    const version = this.versionOf(api)
    if (version === undefined) return request.reject(this.unsupported(api))
    const correlationId = this.correlationId
    this.correlationId = (correlationId + 1) % 2 ** 31
    for (const chunk of writeRequest(api, { version, correlationId, clientId: 'logloom' }, body))
      this.frames?.send(chunk)
    if (this.inFlight.push({ ...request, version, correlationId }) === 1) this.restartTimer()
  }

  /** The newest version that both sides support. */
  private versionOf({ key, name, versions }: ClientApi<unknown, unknown>): number | undefined {
    const { minVersion = 0, maxVersion = -1 } = this.versions.get(key) ?? {}
    if (key === apiVersions.key) return Math.min(minVersion, versions[1])
    const version = Math.min(maxVersion, versions[1])
    return version >= Math.max(minVersion, this.versionsMin[name] ?? versions[0])
      ? version
      : undefined
  }

  private unsupported({ key, name, versions }: ClientApi<unknown, unknown>): KafkaError {
    const range = this.versions.get(key)
    const offered = range === undefined ? 'none' : `${range.minVersion} to ${range.maxVersion}`
    const needed = `${this.versionsMin[name] ?? versions[0]} to ${versions[1]}`
    return new KafkaError(
      `${this.name} has no usable version of ${name} (it has ${offered}, and Logloom needs ${needed}): upgrade Kafka`,
      { isTransient: false, outcome: 'refused', errorName: 'UNSUPPORTED_VERSION' },
    )
  }

  private onResponse(frame: Uint8Array): void {
    const [request] = this.inFlight
    try {
      if (request === undefined || viewOf(frame).getInt32(0) !== request.correlationId)
        throw new Error('its correlation id is unexpected')
      const response = readResponse(request.api, request.version, frame)
      // A node that enforces a quota responds at once, and then ignores the connection for that long (KIP-219).
      const { throttleTimeMs = 0 } = response as { readonly throttleTimeMs?: number }
      this.throttledUntil = nodeClock.now() + throttleTimeMs
      this.inFlight.shift()
      request.resolve(response as never)
    } catch (error) {
      const reason = `sent an invalid response: ${(error as Error).message}`
      this.fail(new KafkaError(`${this.name} ${reason}${this.remedy(reason)}`))
    }
    if (this.inFlight.length === 0 && !this.isUsable) this.close()
    else this.restartTimer()
  }

  private restartTimer(): void {
    clearTimeout(this.timer)
    const isIdle = this.state === 'ready' && this.inFlight.length === 0
    const now = nodeClock.now()
    const throttledMs = Math.max(0, this.throttledUntil - now)
    const sessionMs = Math.max(0, this.expiresAt - now)
    const timeOut = (): void =>
      this.fail(new KafkaError(`${this.name} did not respond within ${responseTimeoutMs} ms`))
    this.timer = isIdle
      ? setTimeout(() => this.close(), Math.min(idleTimeoutMs, sessionMs))
      : setTimeout(timeOut, responseTimeoutMs + throttledMs)
  }

  /** A listener with another security protocol just closes the connection, so the remedy depends on when it did. */
  private remedy(reason: string): string {
    const { tls, sasl } = this.address
    if (/ECONNREFUSED|ENOTFOUND|EAI_AGAIN|UNREACH|ETIMEDOUT/.test(reason))
      return ': start Kafka, or make it reachable from this broker'
    if (this.state !== 'ready')
      return tls
        ? ': check that this is a TLS listener, and kafkaTlsCaFile, kafkaTlsCertFile and kafkaTlsKeyFile'
        : ': check that this is a Kafka listener, and add tls=true if it uses TLS'
    const isFirstRequest = this.inFlight[0]?.correlationId === this.firstCorrelationId
    return sasl === undefined && isFirstRequest
      ? ': if the listener requires SASL, add sasl=MECHANISM and set kafkaAuthFile'
      : ''
  }

  private fail(cause: unknown): void {
    if (this.failure !== undefined) return
    const error =
      cause instanceof KafkaError
        ? cause
        : permanentError(`cannot connect to ${this.name}: ${(cause as Error).message}`)
    this.failure = error
    this.state = 'closed'
    clearTimeout(this.timer)
    this.frames?.end(error.message)
    for (const { reject } of this.inFlight.splice(0)) reject(error)
    for (const { reject } of this.unsent.splice(0)) reject(asRefused(error))
  }
}

const asRefused = ({ message, isTransient }: KafkaError): KafkaError =>
  new KafkaError(message, { isTransient, outcome: 'refused' })
