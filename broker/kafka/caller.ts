// Adapts a Kafka connection to the service's Caller interface.

import type { Clock } from '../../loglets/ports/ports.ts'
import type { LogloomError } from '../../wire/errors.ts'
import { type Account, rateOf } from '../core/load/account.ts'
import type { ResponseBudget } from '../core/load/response-memory.ts'
import type { Access } from '../core/security/authorizer.ts'
import type { ByteRateKind } from '../core/security/client-quota.ts'
import type { Principal } from '../core/security/principal.ts'
import type { Output } from '../gateway/output.ts'
import type { Caller } from '../service/caller.ts'
import type { ClusterContext, ReadContext } from '../service/context.ts'
import { reportDenied } from '../service/request-pipeline.ts'
import { type LaneSlot, noLane } from '../service/write/lanes.ts'
import { FetchReader } from './fetch/fetch-reader.ts'
import { FirstBatches } from './first-batches.ts'
import type { MemberCounter } from './groups/member-connection.ts'
import { ReadReplicas } from './read-replicas.ts'

interface CallerConnection {
  readonly address: string
  readonly output: Output
  abort(): void
}

export class KafkaCaller implements Caller {
  readonly principal: Principal
  readonly address: string
  readonly output: ResponseBudget
  readonly account: Account
  /** The client id of the latest request. */
  name = 'kafka'
  /** The client library, from its ApiVersions request. */
  software = ''
  access: Access | undefined
  isClosing = false
  /** Counts the group members that use this connection. */
  readonly memberCounter: MemberCounter = { memberships: 0 }
  /** Settles once the previous Produce request is proposed. The next one waits for it, to preserve order. */
  lastProduce: Promise<void> | undefined
  /** True while a request to close a fetch session is queued. The client wants no more records then. */
  isClosingSession = false
  /** True once the connection has sent a Fetch or ShareFetch request. */
  hasFetched = false
  /** The group whose offsets the connection has last fetched for named partitions, as a consumer does. */
  resumedGroup: string | undefined
  /** Set while a fetch waits. */
  wakeFetch: (() => void) | undefined
  readonly firstBatches = new FirstBatches()
  readonly fetchReader: FetchReader
  readonly readReplicas: ReadReplicas
  private readonly context: ReadContext & ClusterContext
  private readonly connection: CallerConnection
  private readonly clock: Clock
  /** The client quota that last throttled this connection. */
  private throttledBy: readonly [clientId: string, ByteRateKind] | undefined
  private readonly closeListeners = new Set<() => void>()
  private readonly reauthorizeListeners = new Set<() => void>()

  constructor(
    context: ReadContext & ClusterContext,
    principal: Principal,
    connection: CallerConnection,
  ) {
    const { address } = connection
    this.connection = connection
    this.context = context
    this.clock = context.broker.clock
    this.principal = principal
    this.address = address
    this.output = connection.output.memory
    this.fetchReader = new FetchReader(context)
    this.readReplicas = new ReadReplicas(context)
    this.access = context.authorizer.accessOf(principal, address)
    this.account = context.load.accounts.connect(principal)
  }

  /** Whether the client is Apache Kafka's own. */
  get isJava(): boolean {
    return this.software === 'apache-kafka-java'
  }

  /** Whether the client is librdkafka, or one of Confluent's libraries on top of it. */
  get isLibrdkafka(): boolean {
    return /^(librdkafka|confluent-kafka)/.test(this.software)
  }

  abort(): void {
    this.connection.abort()
  }

  onClosing(fn: () => void): () => void {
    this.closeListeners.add(fn)
    return () => void this.closeListeners.delete(fn)
  }

  onReauthorize(fn: () => void): () => void {
    this.reauthorizeListeners.add(fn)
    return () => void this.reauthorizeListeners.delete(fn)
  }

  /** A no-op: the connection already limits and orders in-flight requests. */
  enterLane(): LaneSlot {
    return noLane
  }

  reportDenied(op: string, error: LogloomError): void {
    reportDenied(this.context, this, op, error)
  }

  /** Charges the quota of a request's client id. @returns the throttle time in ms */
  chargeClient(clientId: string, direction: 'produce' | 'consume', bytes: number): number {
    const { load, stats } = this.context
    const kind = rateOf[direction]
    const ms = load.clients.charge(this.principal.name, clientId, kind, bytes, this.clock.now())
    if (ms === 0) return 0
    this.throttledBy = [clientId, kind]
    stats.throttled(direction, ms / 1000)
    return ms
  }

  clientDebtMs(): number {
    if (this.throttledBy === undefined) return 0
    return this.context.load.clients.charge(
      this.principal.name,
      ...this.throttledBy,
      0,
      this.clock.now(),
    )
  }

  reauthorize(): void {
    for (const wake of this.reauthorizeListeners) wake()
  }

  /** Completes the current fetch, for which the request that closes its session would otherwise wait. */
  onSessionCloseQueued(): void {
    this.isClosingSession = true
    this.wakeFetch?.()
  }

  /** Call on disconnect or shutdown. Completes long polls immediately. */
  cancelWaits(): void {
    this.isClosing = true
    for (const wake of this.closeListeners) wake()
  }

  end(): void {
    this.context.load.accounts.disconnect(this.account)
    this.fetchReader.end()
    this.cancelWaits()
  }
}
