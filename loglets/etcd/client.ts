// An etcd client that runs transactions on whichever server responds.
//
// Guarantees: a write is retried only if it certainly had no effect, reads are linearizable, and every call has a
// timeout. The client never writes to a server from a different cluster, which would split the log in two.

import { sleepUnless } from '../../wire/async/abortable.ts'
import type { BackendAddress } from '../backend-address.ts'
import type { Clock, Random } from '../ports/ports.ts'
import { UploadTimeout } from '../upload-timeout.ts'
import { EtcdError, responseError, transportError } from './errors.ts'
import { GrpcConnections, type GrpcFailure, type TlsMaterial } from './grpc.ts'
import {
  type Call,
  decodeClusterId,
  decodeRange,
  decodeResult,
  decodeToken,
  encodeAuthenticate,
  encodeOperation,
  encodeTransaction,
  type KeyValue,
  type Transaction,
  type TransactionResult,
} from './transaction.ts'

export interface EtcdOptions {
  /** From `parseEtcdAddress`. */
  readonly address: BackendAddress
  readonly clock: Clock
  readonly random?: Random
  /** Returns `USER:PASSWORD` for each authentication, or undefined to skip it. */
  readonly auth?: () => string | undefined | Promise<string | undefined>
  /** Called for each new connection, if the address has `tls=true`. */
  readonly tls?: () => TlsMaterial
}

export interface CallOptions {
  readonly signal?: AbortSignal | undefined
  /** Retries stop after this time, provided that every server has been tried. Default 1000. */
  readonly retryTimeoutMs?: number
}

const requestTimeoutMs = 3000
const retryTimeoutMsDefault = 1000
const retryDelayMs = 100

export class EtcdClient {
  private readonly options: EtcdOptions
  private readonly hosts: readonly string[]
  private readonly connections: GrpcConnections
  private readonly calls = new Set<AbortController>()
  /** The servers known to belong to `cluster`. */
  private readonly verifiedHosts = new Set<string>()
  private readonly timeout = new UploadTimeout(requestTimeoutMs)
  private inFlightBytes = 0
  private host: string
  private cluster: string | undefined
  private token: Promise<string | undefined> | undefined
  private isClosed = false
  /** Appended to the error when a server closes the connection without a response. */
  private readonly schemeHint: string

  constructor(options: EtcdOptions) {
    const { address, tls = () => ({}) } = options
    this.options = options
    this.hosts = address.hosts
    this.host = address.hosts[0] as string
    const isTls = address.options.tls === 'true'
    this.connections = new GrpcConnections(isTls ? tls : undefined)
    this.schemeHint = isTls
      ? ': if it does not use TLS, remove tls=true'
      : ': if it requires TLS, add ?tls=true to the address'
  }

  /** @throws {StoreError} */
  async transact(transaction: Transaction, options: CallOptions = {}): Promise<TransactionResult> {
    const { signal, retryTimeoutMs = retryTimeoutMsDefault } = options
    const call = encodeTransaction(transaction)
    const { clock } = this.options
    const retryDeadline = clock.now() + retryTimeoutMs
    for (let attempts = 1; ; attempts++) {
      const { host } = this
      try {
        if (!call.isRead && !this.verifiedHosts.has(host)) await this.verifyHost(host, signal)
        return await this.perform(host, transaction, call, signal)
      } catch (error) {
        if (!(error instanceof EtcdError)) throw error
        if (error.reason === 'unreachable') this.failOver(host)
        if (error.action !== 'retry') throw error
        if (attempts >= this.hosts.length && clock.now() >= retryDeadline) throw error
      }
      if (attempts % this.hosts.length === 0) await clock.sleep(retryDelayMs, signal)
    }
  }

  /**
   * Checks that all reachable servers belong to the same cluster. At least one must respond.
   * @throws {StoreError} if they belong to different clusters, or one rejects the request
   */
  async verifyCluster(signal?: AbortSignal): Promise<void> {
    const results = await Promise.allSettled(this.hosts.map(host => this.verifyHost(host, signal)))
    const errors = results.flatMap(each => (each.status === 'rejected' ? [each.reason] : []))
    const rejection = errors.find(each => !(each instanceof EtcdError && each.action === 'retry'))
    if (rejection !== undefined) throw rejection
    if (errors.length === results.length) throw errors[0]
    if (!this.verifiedHosts.has(this.host)) this.host = [...this.verifiedHosts][0] as string
  }

  /** Aborts in-flight calls, which leaves the outcome of writes unknown. Idempotent. */
  close(): void {
    this.isClosed = true
    for (const call of this.calls) call.abort(new Error('the connection was closed'))
    this.connections.close()
  }

  /** Sends a read, whose response header identifies the server's cluster. */
  private async verifyHost(host: string, signal: AbortSignal | undefined): Promise<void> {
    const key = `${this.options.address.path}/`
    await this.send(host, encodeOperation({ type: 'read', key }), signal)
  }

  private async perform(
    host: string,
    transaction: Transaction,
    call: Call,
    signal: AbortSignal | undefined,
  ): Promise<TransactionResult> {
    try {
      return decodeResult(await this.send(host, call, signal))
    } catch (error) {
      // With a full database, etcd before 3.4.20 and 3.5.7 rejects all transactions but not plain reads and deletes.
      const { when, operations } = transaction
      const isFull = error instanceof EtcdError && error.reason === 'full'
      if (!isFull || when !== undefined || !operations.every(op => op.type !== 'put')) throw error
      const found: (readonly KeyValue[])[] = []
      for (const operation of operations)
        found.push(decodeRange(await this.send(host, encodeOperation(operation), signal)))
      return { succeeded: true, found }
    }
  }

  /** Sends subsequent calls to the next server. */
  private failOver(host: string): void {
    this.verifiedHosts.delete(host)
    this.connections.retire(host)
    if (this.host !== host) return
    const next = (this.hosts.indexOf(host) + 1) % this.hosts.length
    this.host = this.hosts[next] as string
  }

  private async send(
    host: string,
    call: Call,
    signal: AbortSignal | undefined,
  ): Promise<Uint8Array> {
    for (let isRenewed = false; ; isRenewed = true) {
      const token = await this.getToken(host)
      try {
        return await this.request(host, call, token, signal)
      } catch (error) {
        const isTokenInvalid = error instanceof EtcdError && error.action === 'authenticate'
        if (!isTokenInvalid || isRenewed || this.options.auth === undefined) throw error
        this.token = undefined
      }
    }
  }

  /** Concurrent calls share one authentication request. */
  private getToken(host: string): Promise<string | undefined> {
    if (this.token !== undefined) return this.token
    const token = this.authenticate(host)
    token.catch(() => {
      if (this.token === token) this.token = undefined
    })
    this.token = token
    return token
  }

  /** Returns undefined if authentication is disabled. */
  private async authenticate(host: string): Promise<string | undefined> {
    const credentials = await this.readAuth()
    if (credentials === undefined) return undefined
    const [, name, password] = /^([^:]*):(.*)$/s.exec(credentials) ?? []
    if (name === undefined || password === undefined)
      throw new EtcdError('fail', 'denied', 'refused', 'the etcd credentials must be USER:PASSWORD')
    try {
      return decodeToken(await this.request(host, encodeAuthenticate(name, password)))
    } catch (error) {
      if (error instanceof EtcdError && error.action === 'skip-auth') return undefined
      throw error
    }
  }

  private async readAuth(): Promise<string | undefined> {
    try {
      return await this.options.auth?.()
    } catch (error) {
      const message = `cannot read the etcd credentials: ${(error as Error).message}`
      throw new EtcdError('fail', 'denied', 'refused', message, error)
    }
  }

  private async request(
    host: string,
    { path, message, isRead }: Call,
    token?: string,
    signal?: AbortSignal,
  ): Promise<Uint8Array> {
    signal?.throwIfAborted()
    if (this.isClosed)
      throw new EtcdError('fail', 'unreachable', 'refused', 'the connection to etcd is closed')
    const call = new AbortController()
    const abort = (): void => call.abort(signal?.reason)
    signal?.addEventListener('abort', abort, { once: true })
    this.calls.add(call)
    const { clock } = this.options
    const sentAt = clock.now()
    // Requests share a connection, so each may wait for the others' uploads.
    this.inFlightBytes += message.length
    const bytes = this.inFlightBytes
    let progressAt = sentAt
    const onProgress = (): void => {
      progressAt = clock.now()
    }
    void this.abortWhenSilent(call, this.timeout.msFor(bytes), () => progressAt)
    // Makes a server without a leader fail fast instead of waiting for an election.
    const metadata = { hasleader: 'true', ...(token && { token }) }
    try {
      const response = await this.connections
        .call(host, { path, message, metadata, onProgress }, call.signal)
        .catch((failure: GrpcFailure) => {
          signal?.throwIfAborted()
          throw transportError(host, failure, this.cluster === undefined ? this.schemeHint : '')
        })
      const error = responseError(host, response)
      if (error !== undefined) throw error
      this.checkClusterId(host, decodeClusterId(response.message))
      return response.message
    } catch (error) {
      if (!isRead || !(error instanceof EtcdError)) throw error
      const { reason } = error
      const next = reason === 'unreachable' ? 'retry' : error.action
      throw new EtcdError(next, reason, 'refused', error.message, error.cause)
    } finally {
      signal?.removeEventListener('abort', abort)
      this.inFlightBytes -= message.length
      this.timeout.observe(bytes, clock.now() - sentAt)
      this.calls.delete(call)
      call.abort()
    }
  }

  private async abortWhenSilent(
    call: AbortController,
    timeoutMs: number,
    progressAt: () => number,
  ): Promise<void> {
    const { clock } = this.options
    for (let ms = timeoutMs; ms > 0; ms = progressAt() + timeoutMs - clock.now()) {
      await sleepUnless(clock, ms, call.signal)
      if (call.signal.aborted) return
    }
    call.abort(new Error(`no response within ${timeoutMs} ms`))
  }

  private checkClusterId(host: string, cluster: string): void {
    this.cluster ??= cluster
    if (cluster !== this.cluster)
      throw new EtcdError(
        'fail',
        'unsupported',
        'unknown',
        `etcd ${host} belongs to cluster ${cluster}, but the other servers belong to ${this.cluster}: ` +
          'list the servers of one cluster only. If etcd was restored from a backup, restart this broker',
      )
    this.verifiedHosts.add(host)
  }
}
