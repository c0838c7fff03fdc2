// A network that drops, delays, reorders and duplicates messages, and whose links can be cut in one or both directions.
// Implements Net for each simulated process. Requests and replies travel independently, so a request may be executed
// although its caller gets no reply. A stream keeps its order, and breaks where a message would be lost.

import {
  type CallOptions,
  type Handler,
  type Message,
  type MessageValue,
  type Net,
  NetError,
  type NodeId,
  RemoteError,
  type StreamHandler,
  type StreamListener,
} from '../../loglets/ports/net.ts'
import { SimStream, type StreamSide } from './sim-stream.ts'
import type { Process, World } from './world.ts'

export interface NetFaults {
  /** Probability that a message is dropped. */
  drop: number
  /** Probability that a message is delivered again later. */
  duplicate: number
  /** Mean of the exponential delay, ms. */
  delayMs: number
  /** Added to that delay, ms. Default 0. */
  readonly hopMs?: number
}

interface Endpoint {
  readonly process: Process
  readonly handlers: Map<string, Handler>
  readonly streamHandlers: Map<string, StreamHandler>
  /** False sends each verb as a call, as while a node is not connected. */
  readonly hasStreams: boolean
}

/** The delay when there are no faults. */
const calmDelayMs = 0.5
const withoutStreamsChance = 0.2
/** The longest that a side takes to notice a cut connection. */
const peerTimeoutMs = 2000

export class SimNet {
  private readonly world: World
  private readonly faults: NetFaults
  private readonly endpoints = new Map<NodeId, Endpoint>()
  /** Cut directions, `from>to`. */
  private readonly cuts = new Set<string>()
  sent = 0
  lost = 0
  repeated = 0

  constructor(world: World, faults: NetFaults) {
    this.world = world
    this.faults = faults
  }

  /** The Net for one incarnation of the node's process; replaces that of an earlier one. */
  endpoint(
    self: NodeId,
    process: Process,
    hasStreams = !this.world.rng.chance(withoutStreamsChance),
  ): Net {
    const own: Endpoint = { process, handlers: new Map(), streamHandlers: new Map(), hasStreams }
    this.endpoints.set(self, own)
    return {
      self,
      call: (to, verb, request, options) => this.call(self, process, to, verb, request, options),
      handle: (verb, handler) => {
        own.handlers.set(verb, handler)
        return () => own.handlers.delete(verb)
      },
      openStream: (to, verb, request, listener) =>
        this.openStream(self, own, to, verb, request, listener)?.dialer,
      handleStream: (verb, handler) => {
        own.streamHandlers.set(verb, handler)
        return () => own.streamHandlers.delete(verb)
      },
    }
  }

  cut(from: NodeId, to: NodeId): void {
    this.cuts.add(`${from}>${to}`)
  }

  mend(from: NodeId, to: NodeId): void {
    this.cuts.delete(`${from}>${to}`)
  }

  isCut(from: NodeId, to: NodeId): boolean {
    return this.cuts.has(`${from}>${to}`) || this.cuts.has(`${to}>${from}`)
  }

  /** Ends all faults. */
  heal(): void {
    this.cuts.clear()
    this.faults.drop = 0
    this.faults.duplicate = 0
    this.faults.delayMs = calmDelayMs
  }

  private call(
    from: NodeId,
    process: Process,
    to: NodeId,
    verb: string,
    request: Message,
    { timeoutMs, signal }: CallOptions,
  ): Promise<Message> {
    return new Promise((resolve, reject) => {
      if (signal?.aborted) {
        reject(signal.reason as Error)
        return
      }
      let open = true
      const settle = (run: () => void): void => {
        if (!open) return
        open = false
        signal?.removeEventListener('abort', stop)
        run()
      }
      const stop = (): void => settle(() => reject(signal?.reason as Error))
      signal?.addEventListener('abort', stop, { once: true })
      const back = (run: () => void): void =>
        this.travel(to, from, () => process.enter(() => settle(run)))
      const at = this.endpoints.get(to)
      if (at === undefined || !at.process.alive) {
        // The connection is refused, unless the link is cut, in which case there is no response at all.
        if (!this.isCut(from, to))
          back(() => reject(new NetError('UNREACHABLE', `${to} does not listen`)))
      } else
        this.travel(from, to, () => {
          const target = this.endpoints.get(to)
          target?.process.enter(() => {
            const handler = target.handlers.get(verb)
            if (handler === undefined) {
              back(() => reject(new RemoteError(to, 'UNKNOWN_OP', `${to} does not serve ${verb}`)))
              return
            }
            handler(from, copy(request)).then(
              reply => {
                const bytes = copy(reply)
                back(() => resolve(bytes))
              },
              error => {
                const { code = 'INTERNAL', message } = error as { code?: string; message: string }
                // The caller would take a bug in the handler for an unavailable node.
                if (code === 'INTERNAL') this.world.fail(error)
                back(() => reject(new RemoteError(to, code, message)))
              },
            )
          })
        })
      this.world.at(timeoutMs, () =>
        process.enter(() =>
          settle(() => reject(new NetError('TIMEOUT', `no reply from ${to} to ${verb}`))),
        ),
      )
    })
  }

  private openStream(
    from: NodeId,
    own: Endpoint,
    to: NodeId,
    verb: string,
    request: Message,
    listener: StreamListener,
  ): SimStream | undefined {
    const { world, faults } = this
    const { rng } = world
    const target = this.endpoints.get(to)
    if (from === to || !own.hasStreams || !target?.hasStreams || !target.process.alive)
      return undefined
    // The connection may not be up yet.
    if (rng.chance(faults.drop)) return undefined
    let isBroken = false
    const breakWithin = (ms: number): void => {
      isBroken = true
      this.lost++
      world.at(rng.next() * ms, () => own.process.enter(() => stream.dialer.end()))
      world.at(rng.next() * ms, () => target.process.enter(() => stream.acceptor.end()))
    }
    const sideOf = (node: NodeId, sender: NodeId, { process }: Endpoint): StreamSide => {
      const queue: (() => void)[] = []
      const arrived: (() => void)[] = []
      const arriveNext = (): void => {
        const arrive = queue.shift() as () => void
        if (isBroken) return
        if (this.cuts.has(`${sender}>${node}`)) return breakWithin(peerTimeoutMs)
        if (!process.alive || rng.chance(faults.drop / 2)) return breakWithin(5 * faults.delayMs)
        // A paused process resumes its events in any order.
        arrived.push(arrive)
        process.enter(() => arrived.shift()?.())
      }
      const deliver = (arrive: () => void): void => {
        this.sent++
        queue.push(arrive)
        world.at(this.drawDelayMs(), arriveNext)
      }
      return { node, deliver, hasRoom: () => !rng.chance(faults.drop / 10) }
    }
    const stream: SimStream = new SimStream({
      dialer: sideOf(from, to, own),
      acceptor: sideOf(to, from, target),
      request: copy(request),
      listener,
      findHandler: () => target.streamHandlers.get(verb),
      onInternalError: error => world.fail(error),
    })
    return stream
  }

  /** Delivers one message. A node's messages to itself are delayed, but never lost. */
  private travel(from: NodeId, to: NodeId, arrive: () => void): void {
    const { rng } = this.world
    this.sent++
    if (from === to) {
      this.world.at(rng.next() * 0.1, arrive)
      return
    }
    const { drop, duplicate, delayMs } = this.faults
    if (rng.chance(duplicate)) {
      this.repeated++
      this.deliver(from, to, 5 * delayMs * rng.next(), arrive)
    }
    if (rng.chance(drop)) {
      this.lost++
      return
    }
    this.deliver(from, to, 0, arrive)
  }

  private deliver(from: NodeId, to: NodeId, extraMs: number, arrive: () => void): void {
    this.world.at(extraMs + this.drawDelayMs(), () => {
      if (this.cuts.has(`${from}>${to}`)) this.lost++
      else arrive()
    })
  }

  private drawDelayMs(): number {
    const { delayMs, hopMs = 0 } = this.faults
    return hopMs - delayMs * Math.log(1 - this.world.rng.next())
  }
}

/** The receiver gets its own copy, as over a real network. */
function copy<T extends Message | MessageValue | undefined>(value: T): T {
  if (value instanceof Uint8Array) return value.slice() as T
  if (Array.isArray(value)) return value.map(part => copy(part as MessageValue)) as unknown as T
  if (typeof value !== 'object' || value === null) return value
  const fields: Record<string, unknown> = {}
  for (const key of Object.keys(value)) {
    const part = (value as Message)[key]
    if (part !== undefined) fields[key] = copy(part)
  }
  return fields as T
}
