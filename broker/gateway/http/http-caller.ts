// Adapts an HTTP request to the service's Caller interface: its permissions, and cancellation on disconnect.

import type { IncomingMessage, ServerResponse } from 'node:http'
import type { LogloomError } from '../../../wire/errors.ts'
import type { ResponseBudget } from '../../core/load/response-memory.ts'
import type { Access } from '../../core/security/authorizer.ts'
import type { Principal } from '../../core/security/principal.ts'
import type { Caller } from '../../service/caller.ts'
import type { HandlerContext } from '../../service/context.ts'
import { reportDenied } from '../../service/request-pipeline.ts'
import { type LaneSlot, noLane } from '../../service/write/lanes.ts'
import type { InFlightRequests } from './in-flight-requests.ts'

const clientNameLengthMax = 100
/** While a response is built, its content is also held as escaped strings, as their concatenation and as UTF-8. */
const textFactor = 4

export class HttpCaller implements Caller {
  readonly principal: Principal
  readonly access: Access | undefined
  readonly address: string
  readonly output: ResponseBudget
  private readonly context: HandlerContext
  private readonly response: ServerResponse
  private readonly requests: InFlightRequests

  constructor(
    context: HandlerContext,
    principal: Principal,
    { socket }: IncomingMessage,
    response: ServerResponse,
    requests: InFlightRequests,
    memory: ResponseBudget,
  ) {
    this.context = context
    this.principal = principal
    this.address = socket.remoteAddress ?? ''
    this.access = context.authorizer.accessOf(principal, this.address)
    this.output = forText(memory)
    this.response = response
    this.requests = requests
  }

  get name(): string {
    const agent = this.response.req.headers['user-agent'] ?? ''
    return `http ${agent}`.trim().slice(0, clientNameLengthMax)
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

  abort(): void {
    this.response.req.socket.destroy()
  }

  reportDenied(op: string, error: LogloomError): void {
    reportDenied(this.context, this, op, error)
  }
}

/** Reserves for the text of a response instead of its bytes. */
function forText(memory: ResponseBudget): ResponseBudget {
  return {
    reserve: (call, bytes) => memory.reserve(call, bytes * textFactor),
    release: (call, needed = 0) => memory.release(call, needed * textFactor),
    hasCapacity: bytes => memory.hasCapacity(bytes * textFactor),
  }
}
