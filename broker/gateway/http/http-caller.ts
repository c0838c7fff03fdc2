// Adapts an HTTP request to the service's Caller interface: its permissions, and cancellation on disconnect.

import type { IncomingMessage, ServerResponse } from 'node:http'
import type { LogloomError } from '../../../wire/errors.ts'
import type { MemoryBudget } from '../../load/memory-budget.ts'
import type { Access } from '../../security/authorizer.ts'
import type { Principal } from '../../security/principal.ts'
import type { Caller, Reservation, ResponseBudget } from '../../service/caller.ts'
import type { ServiceContext } from '../../service/context.ts'
import { reportDenied } from '../../service/request-pipeline.ts'
import { type LaneSlot, noLane } from '../../service/write/lanes.ts'
import type { InFlightRequests } from './in-flight-requests.ts'

const clientNameLengthMax = 100

export class HttpCaller implements Caller {
  readonly principal: Principal
  readonly access: Access | undefined
  readonly name: string
  readonly address: string
  readonly output: ResponseBudget
  private readonly context: ServiceContext
  private readonly response: ServerResponse
  private readonly requests: InFlightRequests

  constructor(
    context: ServiceContext,
    principal: Principal,
    { headers, socket }: IncomingMessage,
    response: ServerResponse,
    requests: InFlightRequests,
  ) {
    this.context = context
    this.principal = principal
    this.name = `http ${headers['user-agent'] ?? ''}`.trim().slice(0, clientNameLengthMax)
    this.address = socket.remoteAddress ?? ''
    this.access = context.authorizer.accessOf(principal, this.address)
    this.output = responseBudgetOf(context.load.budget)
    this.response = response
    this.requests = requests
  }

  /** On shutdown, reads are canceled immediately, while in-flight writes may finish. */
  get isClosing(): boolean {
    return this.response.req.method === 'GET' ? this.isInterrupted : this.response.destroyed
  }

  /** True if the client has disconnected or the broker is shutting down. */
  get isInterrupted(): boolean {
    return this.response.destroyed || this.requests.isDraining
  }

  onClosing(fn: () => void): () => void {
    this.response.once('close', fn)
    const stop = this.requests.onDrain(fn)
    return () => {
      this.response.off('close', fn)
      stop()
    }
  }

  /** A no-op: requests are short, so a permission change applies from the next request. */
  onReauthorize(): () => void {
    return () => {}
  }

  /** A no-op: HTTP requests are not ordered relative to each other. */
  enterLane(): LaneSlot {
    return noLane
  }

  reportDenied(op: string, error: LogloomError): void {
    reportDenied(this.context, this, op, error)
  }
}

/** For responses that never wait for each other: reservations only count toward the memory budget. */
export function responseBudgetOf(budget: MemoryBudget): ResponseBudget {
  const setReserved = (holder: Reservation, bytes: number): void => {
    budget.add('reserved', bytes - holder.reservedBytes)
    holder.reservedBytes = bytes
  }
  return {
    reserve: (holder, bytes) => {
      setReserved(holder, holder.reservedBytes + bytes)
      return undefined
    },
    release: (holder, needed = 0) => setReserved(holder, Math.min(holder.reservedBytes, needed)),
  }
}
