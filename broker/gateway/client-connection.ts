// The protocol-independent view of a connection, which the gateway uses to check, list, drain and close connections.

import type { Frame } from '../../wire/frames/frame.ts'
import type { OpenConnection } from '../service/context.ts'

let lastConnectionId = 0

/** A number that is unique among the connections of this process. */
export function nextConnectionId(): number {
  return ++lastConnectionId
}

export interface ClientConnection extends OpenConnection {
  readonly output: { readonly bytes: number }
  readonly address: string
  readonly isAuthenticated: boolean
  /** True if the client looks for another broker by itself when this one is unavailable. */
  readonly failsOver?: boolean
  /** True if no request is in flight. */
  readonly idle: boolean
  /** Sends a server-initiated frame, if the protocol has them. */
  push(frame: Frame): void
  /** Called by the gateway's periodic checks, like the next three methods. */
  ping(): void
  /** @returns why the connection must be closed to free its memory, if it must */
  checkMemory(now: number): string | undefined
  checkOutput(now: number): void
  checkCredential(): void
  /** Called when permissions may have changed. Ends whatever is no longer authorized. */
  reauthorize(): void
  /** Called on graceful shutdown. Completes long polls immediately. */
  goAway(): void
  close(code: number, reason: string): void
  terminate(): void
}
