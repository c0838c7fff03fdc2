// A lossless in-process Net: every call reaches its handler asynchronously. Nodes can be disconnected and reconnected.

import {
  type CallOptions,
  type Handler,
  type Message,
  type Net,
  NetError,
  type NodeId,
  RemoteError,
  type Stream,
  type StreamHandler,
  type StreamListener,
} from '../../../loglets/ports/net.ts'
import { SimStream, type StreamSide } from '../../simulation/sim-stream.ts'

export class LocalNet {
  /** Awaited before each request is delivered. */
  latency: (() => Promise<void>) | undefined
  /** False sends each verb as a call, as while a node is not connected. */
  hasStreams = true
  private readonly streamHandlers = new Map<string, StreamHandler>()
  private readonly handlers = new Map<NodeId, Map<string, Handler>>()
  private readonly down = new Set<NodeId>()
  private readonly hung = new Set<NodeId>()

  /** Calls to and from this node fail. */
  cut(node: NodeId): void {
    this.down.add(node)
  }

  /** Calls to this node are accepted but get no response. */
  hang(node: NodeId): void {
    this.hung.add(node)
  }

  isConnected(from: NodeId, to: NodeId): boolean {
    return from === to || !(this.down.has(from) || this.down.has(to))
  }

  heal(node: NodeId): void {
    this.down.delete(node)
  }

  endpoint(self: NodeId): Net {
    const own = new Map<string, Handler>()
    this.handlers.set(self, own)
    return {
      self,
      call: (to, verb, request, options) => this.call(self, to, verb, request, options),
      handle: (verb, handler) => {
        own.set(verb, handler)
        return () => {
          if (own.get(verb) === handler) own.delete(verb)
        }
      },
      openStream: (to, verb, request, listener) =>
        this.openStream(self, to, verb, request, listener),
      handleStream: (verb, handler) => {
        const key = `${self} ${verb}`
        this.streamHandlers.set(key, handler)
        return () => {
          if (this.streamHandlers.get(key) === handler) this.streamHandlers.delete(key)
        }
      },
    }
  }

  private openStream(
    from: NodeId,
    to: NodeId,
    verb: string,
    request: Message,
    listener: StreamListener,
  ): Stream | undefined {
    const isCut = (): boolean => this.down.has(from) || this.down.has(to)
    const handler = this.streamHandlers.get(`${to} ${verb}`)
    if (!this.hasStreams || from === to || isCut() || handler === undefined) return undefined
    const sideOf = (node: NodeId): StreamSide => {
      let last: Promise<unknown> = Promise.resolve()
      const deliver = (arrive: () => void): void => {
        last = Promise.all([last, node === to ? this.latency?.() : undefined]).then(() => {
          // A handler that was replaced belongs to a process that has ended.
          if (isCut() || this.streamHandlers.get(`${to} ${verb}`) !== handler) {
            stream.dialer.end()
            stream.acceptor.end()
          } else if (!this.hung.has(to)) arrive()
        })
      }
      return { node, deliver }
    }
    const stream: SimStream = new SimStream({
      dialer: sideOf(from),
      acceptor: sideOf(to),
      request,
      listener,
      findHandler: () => handler,
      onInternalError: error => {
        throw error
      },
    })
    return stream.dialer
  }

  private async call(
    from: NodeId,
    to: NodeId,
    verb: string,
    request: Message,
    { signal }: CallOptions,
  ): Promise<Message> {
    await this.latency?.()
    signal?.throwIfAborted()
    const handler = this.handlers.get(to)?.get(verb)
    if (handler === undefined || (from !== to && (this.down.has(to) || this.down.has(from))))
      throw new NetError('UNREACHABLE', `${to} does not serve ${verb}`)
    if (from !== to && this.hung.has(to)) return new Promise(() => {})
    const reply = handler(from, request).catch(error => {
      const { code = 'INTERNAL', message } = error as { code?: string; message: string }
      throw new RemoteError(to, code, message)
    })
    if (signal === undefined) return reply
    return new Promise((resolve, reject) => {
      const stop = (): void => reject(signal.reason as Error)
      signal.addEventListener('abort', stop, { once: true })
      reply.then(resolve, reject).finally(() => signal.removeEventListener('abort', stop))
    })
  }
}
