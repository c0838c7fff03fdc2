// An authenticated WebSocket client: its principal, permissions and per-connection state.

import { runSoon } from '../../loglets/ports/timers.ts'
import { LogloomError } from '../../wire/errors.ts'
import type { Frame } from '../../wire/frames/frame.ts'
import type { SharedMessage } from '../../wire/transport/binary-frame.ts'
import type { Account } from '../core/load/account.ts'
import type { ResponseBudget } from '../core/load/response-memory.ts'
import type { Access } from '../core/security/authorizer.ts'
import type { Principal } from '../core/security/principal.ts'
import { userKey } from '../core/security/subject.ts'
import type { MemberCaller } from '../service/caller.ts'
import type { ReadContext } from '../service/context.ts'
import { Memberships } from '../service/groups/memberships.ts'
import { reportDenied } from '../service/request-pipeline.ts'
import { type LaneSlot, Lanes, type LaneTarget } from '../service/write/lanes.ts'
import { toAuthError } from './handshake.ts'
import type { ClientInfo } from './hello.ts'
import type { Output } from './output.ts'
import { PushScheduler } from './push-scheduler.ts'
import type { Receiver } from './subscription.ts'

/** The connection is closed after this many consecutive failed reauthentications. */
const credentialTriesMax = 5

export interface SessionConnection {
  readonly address: string
  readonly output: Output
  readonly closed: boolean
  readonly activeAt?: number | undefined
  push(frame: Frame): void
  pushPacked(frame: Frame, lastKey: string, packed: readonly Uint8Array[]): void
  pushShared(message: SharedMessage, endsWithGap: boolean): void
  beginLongPoll?(): () => void
  reject(error: LogloomError): void
  abort(): void
}

export class Session implements MemberCaller, Receiver {
  readonly name: string
  readonly kafkaCodecs: ClientInfo['kafkaCodecs']
  readonly readsSignedTimes: boolean | undefined
  readonly isControl: boolean
  readonly address: string
  readonly output: ResponseBudget
  readonly account: Account
  readonly pushes: PushScheduler
  loop: Receiver['loop']
  access: Access | undefined
  principal: Principal
  isClosing = false
  private readonly context: ReadContext
  private readonly connection: SessionConnection
  private failedAuthentications = 0
  private lanes: Lanes | undefined
  private lazyMemberships: Memberships | undefined
  private closeListeners: Set<() => void> | undefined
  private reauthorizeListeners: Set<() => void> | undefined

  constructor(
    context: ReadContext,
    connection: SessionConnection,
    client: ClientInfo,
    principal: Principal,
  ) {
    this.context = context
    this.connection = connection
    this.name = client.name
    this.kafkaCodecs = client.kafkaCodecs
    this.readsSignedTimes = client.readsSignedTimes
    this.isControl = client.isControl === true
    this.address = connection.address
    this.output = connection.output.memory
    this.principal = principal
    this.access = context.authorizer.accessOf(principal, this.address)
    this.account = context.load.accounts.connect(principal, this.isControl)
    this.pushes = new PushScheduler(context, connection.output, this.account, () => this.abort())
  }

  /**
   * Replaces the credential with another one for the same principal and subject (protocol.md 12.1).
   * @throws AUTHENTICATION_FAILED, AUTHENTICATION_REQUIRED, INVALID_REQUEST
   */
  async authenticate(token: string | undefined): Promise<Principal> {
    try {
      const principal = await this.context.authenticator.authenticate(token, this.address)
      if (userKey(principal) !== userKey(this.principal))
        throw new LogloomError(
          'AUTHENTICATION_FAILED',
          'the token belongs to a different principal or subject than this connection: open a new connection',
        )
      this.principal = principal
      this.access = this.context.authorizer.accessOf(principal, this.address)
      this.reauthorize()
      this.failedAuthentications = 0
      return principal
    } catch (error) {
      if (++this.failedAuthentications >= credentialTriesMax)
        runSoon(this.context.broker.clock, () => this.connection.reject(toAuthError(error)))
      throw error
    }
  }

  push(frame: Frame): void {
    this.connection.push(frame)
  }

  /** Sends a frame whose last field is already encoded. */
  pushPacked(frame: Frame, lastKey: string, packed: readonly Uint8Array[]): void {
    this.connection.pushPacked(frame, lastKey, packed)
  }

  pushShared(message: SharedMessage, endsWithGap: boolean): void {
    this.connection.pushShared(message, endsWithGap)
  }

  get activeAt(): number | undefined {
    return this.connection.activeAt
  }

  beginLongPoll(): () => void {
    return this.connection.beginLongPoll?.() ?? (() => {})
  }

  /** @throws LIMIT_EXCEEDED if the lane has too much in flight */
  enterLane(producerId: number, target?: LaneTarget): LaneSlot {
    this.lanes ??= new Lanes()
    return this.lanes.enter(producerId, target)
  }

  get memberships(): Memberships {
    this.lazyMemberships ??= new Memberships()
    return this.lazyMemberships
  }

  onClosing(fn: () => void): () => void {
    this.closeListeners ??= new Set()
    this.closeListeners.add(fn)
    return () => void this.closeListeners?.delete(fn)
  }

  onReauthorize(fn: () => void): () => void {
    this.reauthorizeListeners ??= new Set()
    this.reauthorizeListeners.add(fn)
    return () => void this.reauthorizeListeners?.delete(fn)
  }

  reauthorize(): void {
    const { access, reauthorizeListeners } = this
    if (access === undefined || this.connection.closed) return
    this.pushes.reauthorize()
    this.lazyMemberships?.reauthorize(access)
    this.reauthorizeListeners = undefined
    for (const wake of reauthorizeListeners ?? []) wake()
  }

  abort(): void {
    this.connection.abort()
  }

  reportDenied(op: string, error: LogloomError): void {
    reportDenied(this.context, this, op, error)
  }

  /** Call on disconnect or shutdown. Completes long polls immediately. */
  cancelWaits(): void {
    this.isClosing = true
    const { closeListeners } = this
    this.closeListeners = undefined
    for (const wake of closeListeners ?? []) wake()
  }

  end(): void {
    this.pushes.end()
    this.context.load.accounts.disconnect(this.account, this.isControl)
    this.cancelWaits()
  }
}
