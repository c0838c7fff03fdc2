// The model of CallTable: the calls that wait for a connection or for a reply.

import {
  type CallOptions,
  type Message,
  type MessageValue,
  NetError,
  type NodeId,
} from '../../../loglets/ports/net.ts'

export interface SimCall {
  readonly verb: string
  readonly request: Message
  readonly deadline: number
  isSent: boolean
  /** Only the first outcome counts. */
  readonly settle: (outcome: Message | Error) => void
}

export class SimCalls {
  readonly pending = new Set<SimCall>()
  private readonly to: NodeId

  constructor(to: NodeId) {
    this.to = to
  }

  add(
    verb: string,
    request: Message,
    now: number,
    { signal, timeoutMs }: CallOptions,
    begin: (call: SimCall) => void,
  ): Promise<Message> {
    return new Promise((resolve, reject) => {
      signal?.throwIfAborted()
      const abort = (): void => {
        this.pending.delete(call)
        reject(signal?.reason as Error)
      }
      const settle = (outcome: Message | Error): void => {
        if (!this.pending.delete(call)) return
        signal?.removeEventListener('abort', abort)
        if (outcome instanceof Error) reject(outcome)
        else resolve(outcome)
      }
      const call = { verb, request, deadline: now + timeoutMs, isSent: false, settle }
      signal?.addEventListener('abort', abort)
      this.pending.add(call)
      begin(call)
    })
  }

  sweep(now: number): void {
    if (this.pending.size === 0) return
    for (const { deadline, isSent, settle, verb } of this.pending) {
      if (deadline > now) continue
      if (isSent) settle(new NetError('TIMEOUT', `no reply from ${this.to} to ${verb}`))
      else settle(new NetError('UNREACHABLE', `no connection to ${this.to} for ${verb}`))
    }
  }

  failAll(code: NetError['code'], message: string): void {
    for (const { settle } of this.pending) settle(new NetError(code, message))
  }
}

/** About the size of the value in MessagePack. */
export function estimateBytes(value: Message | MessageValue | undefined): number {
  if (typeof value === 'string' || value instanceof Uint8Array) return 2 + value.length
  if (typeof value !== 'object' || value === null) return 3
  let bytes = 1
  if (Array.isArray(value)) for (const item of value) bytes += estimateBytes(item as MessageValue)
  else for (const key in value) bytes += 1 + key.length + estimateBytes((value as Message)[key])
  return bytes
}
