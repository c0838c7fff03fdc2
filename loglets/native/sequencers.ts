// The sequencers that run in this process. Each is started at most once, because a dead or restarted sequencer requires
// a reconfiguration (architecture.md 4.4).
//
//   log.sequence   starts a sequencer whose placement names this node and this incarnation
//   log.append     an append from another node; duplicate requests are executed once. With `limit` it is conditional
//                  Also a stream of such appends, which has no duplicates

import { AdaptiveTimeouts } from '../adaptive-timeouts.ts'
import {
  type Conflict,
  type Entry,
  LogletClosedError,
  LogletError,
  LogletRefusedError,
  LogletSealedError,
  LogletUnavailableError,
  type Position,
  position,
} from '../contract.ts'
import type { Message, MessageValue, Net, NodeId, Stream, StreamListener } from '../ports/net.ts'
import type { Clock } from '../ports/ports.ts'
import { segmentIndexOf } from '../registry.ts'
import { RequestDeduplicator } from '../request-deduplicator.ts'
import type { LocalServer } from './log-server.ts'
import {
  countField,
  NativeError,
  nativeErrors,
  parseEntry,
  stringField,
  verbs,
} from './messages.ts'
import { decodePlacement, type LogServerId, type SequencerId } from './placement.ts'
import { Sequencer } from './sequencer.ts'
import { type AppendResult, decodeAppend, encodeResults } from './stream-messages.ts'

export interface SequencersOptions {
  /** The log server in this process. */
  readonly localServer?: LocalServer | undefined
  /** See `SequencerOptions`. */
  readonly onReplicated?: ((ms: number) => void) | undefined
}

interface Running {
  readonly sequencer: Sequencer
  readonly requests: RequestDeduplicator<Position | Conflict>
}

export class Sequencers {
  readonly self: SequencerId
  /** Shared with this process's loglet handles, which call the same servers. */
  readonly timeouts: AdaptiveTimeouts
  readonly localServer: LocalServer | undefined
  private readonly net: Net
  private readonly clock: Clock
  private readonly running = new Map<string, Running>()
  private readonly active = new Set<Sequencer>()
  /** Every id that ran here, from the segment `firstIndex` on: starting one again would assign positions twice. */
  private readonly started = new Set<string>()
  private firstIndex = 0
  private readonly unregisters: readonly (() => void)[]

  private readonly onReplicated: ((ms: number) => void) | undefined

  constructor(net: Net, clock: Clock, incarnation: string, options: SequencersOptions = {}) {
    this.onReplicated = options.onReplicated
    this.localServer = options.localServer
    this.net = net
    this.timeouts = new AdaptiveTimeouts(clock)
    this.clock = clock
    this.self = { node: net.self, incarnation }
    this.unregisters = [
      net.handle(verbs.sequence, async (_, request) => {
        this.start(
          stringField(request, 'id'),
          stringField(request, 'placement'),
          request.options ?? {},
        )
        return {}
      }),
      net.handle(verbs.append, async (from, request) => {
        const result = await this.serve(from, request)
        return typeof result === 'number' ? { position: result } : { next: result.next }
      }),
      net.handle(verbs.committed, async (_, request) => {
        const sequencer = this.find(stringField(request, 'id'))
        sequencer?.onSealed()
        return { knownTail: sequencer?.knownTail ?? null }
      }),
      net.handleStream(verbs.append, (from, request, stream) => {
        const origin = request.origin === undefined ? undefined : stringField(request, 'origin')
        return serveAppends(this.runningFor(request).sequencer, from, origin, stream)
      }),
    ]
  }

  /**
   * Starts the sequencer of a new loglet. Idempotent while it runs.
   * @throws {NativeError} if it is placed on another process, or has already stopped
   */
  start(id: string, placementText: string, options: MessageValue): void {
    if (this.running.has(id)) return
    const placement = decodePlacement(placementText)
    const { node, incarnation } = placement.sequencer
    if (
      node !== this.self.node ||
      incarnation !== this.self.incarnation ||
      this.started.has(id) ||
      segmentIndexOf(id) < this.firstIndex ||
      this.started.size >= startedMax
    )
      throw new NativeError(
        nativeErrors.noSequencer,
        `the sequencer of ${id} cannot run here: it is placed on ${node}@${incarnation}, ` +
          `but this is ${this.self.node}@${this.self.incarnation}`,
      )
    this.started.add(id)
    const { net, clock, timeouts, localServer, onReplicated } = this
    const create = async (server: LogServerId): Promise<void> => {
      const { store } = server
      const request = { id, store, options, placement: placementText }
      await timeouts.call(net, server.node, verbs.create, request, { timeoutMs: createTimeoutMs })
    }
    const sequencer = new Sequencer({
      id,
      placement,
      net,
      clock,
      timeouts,
      localServer,
      create,
      active: this.active,
      onReplicated,
    })
    // Client requests are remembered after the sequencer ends: a duplicate must not be refused when the original may
    // have taken effect.
    this.running.set(id, { sequencer, requests: new RequestDeduplicator() })
  }

  find(id: string): Sequencer | undefined {
    return this.running.get(id)?.sequencer
  }

  /** The loglets whose sequencers can commit, from the segment `firstIndex` on. */
  working(firstIndex: number): readonly string[] {
    return [...this.running].flatMap(([id, { sequencer }]) =>
      sequencer.isWorking && segmentIndexOf(id) >= firstIndex ? id : [],
    )
  }

  /** Stops a sequencer permanently. */
  stop(id: string): void {
    this.running.get(id)?.sequencer.close()
    this.running.delete(id)
  }

  /** Frees the sequencer of a loglet that has ended. A writer with an outdated chain sees a seal. */
  release(id: string): void {
    this.find(id)?.onSealed()
    this.stop(id)
  }

  /** Frees all that is left of the segments before a chain's first index. */
  releaseBefore(firstIndex: number): void {
    if (firstIndex <= this.firstIndex) return
    this.firstIndex = firstIndex
    for (const id of [...this.started].filter(each => segmentIndexOf(each) < firstIndex)) {
      this.release(id)
      this.started.delete(id)
    }
  }

  close(): void {
    for (const stop of this.unregisters) stop()
    for (const id of this.running.keys()) this.stop(id)
  }

  /** @throws {NativeError} */
  private runningFor(request: Message): Running {
    const id = stringField(request, 'id')
    const running = this.running.get(id)
    if (running === undefined || request.incarnation !== this.self.incarnation)
      throw new NativeError(
        nativeErrors.noSequencer,
        `${this.self.node} does not run the sequencer of ${id}`,
      )
    return running
  }

  private async serve(from: NodeId, request: Message): Promise<Position | Conflict> {
    const running = this.runningFor(request)
    const number = countField(request, 'request')
    const numbered = {
      client: stringField(request, 'client'),
      request: number,
      settled: countField(request, 'settled'),
    }
    const limit = request.limit === undefined ? undefined : countField(request, 'limit')
    const endsUnit = request.endsUnit === true
    const origin = { node: from, request: number }
    const append = (entry: Entry) => running.sequencer.append({ entry, limit, endsUnit }, origin)
    const done = running.requests.run(numbered, () =>
      appendForPeer({ append }, parseEntry(request.entry)),
    )
    if (done === undefined)
      throw new NativeError(nativeErrors.refused, `request ${number} was already settled`)
    return done
  }
}

const createTimeoutMs = 3000
/** Most sequencers that one process may start for untrimmed segments; after that it must be restarted. */
const startedMax = 1_000_000

/** The sequencer's end of a `log.append` stream. The results of one commit share a message. */
function serveAppends(
  sequencer: Sequencer,
  from: NodeId,
  incarnation: string | undefined,
  stream: Stream,
): StreamListener {
  let results: AppendResult[] = []
  const flush = (): void => {
    const { knownTail } = sequencer
    if (stream.send(encodeResults({ knownTail, results }))) sequencer.onTailSent(from, knownTail)
    // The client must not get later results without these.
    else stream.close()
    results = []
  }
  const respond = (result: AppendResult): void => {
    if (results.push(result) === 1) queueMicrotask(flush)
  }
  const onChunks = (chunks: readonly Buffer[]): void => {
    const append = decodeAppend(chunks)
    const { request } = append
    const paddedFrom = position(sequencer.next)
    sequencer.append(append, { node: from, incarnation, request }).then(
      result => {
        const isPadded = typeof result === 'number' && result > paddedFrom
        respond({ request, outcome: isPadded ? { paddedFrom } : result })
      },
      (error: LogletError) => respond({ request, outcome: encodeAppendError(error) }),
    )
  }
  return {
    onChunks,
    onMessage: bytes => onChunks([bytes]),
    // The last results may be lost.
    onEnd: () => sequencer.onTailSent(from, 0),
  }
}

/** Appends on behalf of another node, and encodes errors for {@link decodeAppendError}. */
export async function appendForPeer<T>(
  sequencer: { append(entry: Entry): Promise<T> },
  entry: Entry,
): Promise<T> {
  try {
    return await sequencer.append(entry)
  } catch (error) {
    throw error instanceof LogletError ? encodeAppendError(error) : error
  }
}

function encodeAppendError(error: LogletError): NativeError {
  if (error instanceof LogletSealedError && error.outcome === 'refused')
    return new NativeError(sealedBefore, error.message)
  const reason = error instanceof LogletRefusedError ? `:${error.reason}` : ''
  return new NativeError(error.code + reason, error.message)
}

/** The seal came before the append, so the append had no effect. */
const sealedBefore = 'LOGLET_SEALED_BEFORE'

/** The error for an append that another node rejected with this code. */
export function decodeAppendError(code: string, message: string): Error {
  if (code === sealedBefore) return new LogletSealedError(message, 'refused')
  if (code === nativeErrors.sealed) return new LogletSealedError(message, 'unknown')
  const [name, reason] = code.split(':')
  if (name === nativeErrors.refused && (reason === 'backlog' || reason === 'no-space'))
    return new LogletRefusedError(reason, message)
  if (code === 'LOGLET_CLOSED') return new LogletClosedError(message, 'unknown')
  return new LogletUnavailableError(message)
}
