// The model of PeerLink and of the handshake: an outgoing connection, which is dialed at the first call and whenever it
// breaks. Calls wait while it is dialed, and fail immediately during a backoff.

import {
  dialPauseMsMax,
  dialPauseMsMin,
  handshakeMsMax,
} from '../../../broker/cluster/rpc/peer-limits.ts'
import {
  type CallOptions,
  type Message,
  NetError,
  type NodeId,
  type Stream,
  type StreamListener,
} from '../../../loglets/ports/net.ts'
import { backoffMs } from '../../../wire/async/backoff.ts'
import { copyMessage } from '../sim-net.ts'
import { SimStream, type StreamSide } from '../sim-stream.ts'
import { Process } from '../world.ts'
import { estimateBytes, type SimCall, SimCalls } from './sim-calls.ts'
import { SimPeerConnection } from './sim-peer-connection.ts'
import type { Channel, SimPeerNet } from './sim-peer-net.ts'
import { SimSocket } from './sim-socket.ts'

interface Open {
  readonly kind: 'open'
  readonly connection: SimPeerConnection
  readonly peer: SimPeerNet
  /** The other end of the connection. */
  readonly session: SimPeerConnection
}

type State =
  | { readonly kind: 'idle' | 'closed' }
  | { readonly kind: 'dialing'; readonly socket: SimSocket; readonly until: number }
  | Open
  | { readonly kind: 'backoff'; readonly until: number; readonly why: string }

/** The sizes of SYN, SYN-ACK, the two TLS hellos, the upgrade, the challenge and the hello. The welcome follows. */
const handshakeBytes = [1, 1, 300, 1500, 1500, 200, 200]
const frameHeaderBytes = 30
const stableConnectionMs = 1000

export class SimPeerLink {
  private readonly net: SimPeerNet
  private readonly to: NodeId
  private readonly channel: Channel
  private readonly onChange: (error?: string) => void
  private readonly calls: SimCalls
  private state: State = { kind: 'idle' }
  private failures = 0

  constructor(net: SimPeerNet, to: NodeId, channel: Channel, onChange: (error?: string) => void) {
    this.net = net
    this.to = to
    this.channel = channel
    this.onChange = onChange
    this.calls = new SimCalls(to)
  }

  get connection(): SimPeerConnection | undefined {
    return this.state.kind === 'open' ? this.state.connection : undefined
  }

  call(verb: string, request: Message, options: CallOptions): Promise<Message> {
    const { process } = this.net
    return this.calls.add(verb, copyMessage(request), process.now(), options, call => {
      const { state } = this
      if (state.kind === 'open') this.send(state, call)
      if (state.kind === 'idle') this.dial()
      if (state.kind !== 'backoff') return
      const error = new NetError('UNREACHABLE', `node ${this.to} cannot be reached: ${state.why}`)
      process.defer(() => call.settle(error))
    })
  }

  openStream(verb: string, request: Message, listener: StreamListener): Stream | undefined {
    if (this.state.kind !== 'open') return undefined
    const { connection, peer, session } = this.state
    const sideOf = (node: NodeId, { socket }: SimPeerConnection): StreamSide => ({
      node,
      deliver: (arrive, bytes = 0) => socket.remote.send(frameHeaderBytes + bytes, arrive),
    })
    const { dialer, acceptor } = new SimStream({
      dialer: sideOf(this.net.self, connection),
      acceptor: sideOf(this.to, session),
      request: copyMessage(request),
      listener,
      findHandler: () => peer.streamHandlers.get(verb),
      onInternalError: error => this.net.links.world.fail(error),
    })
    connection.endListeners.add(() => dialer.end())
    session.endListeners.add(() => acceptor.end())
    return dialer
  }

  tick(now: number, stalledMs: number): void {
    const { state } = this
    // After a stall, timers run before sockets are read.
    this.calls.sweep(now)
    if (state.kind === 'open') state.connection.tick(now, stalledMs)
    if (state.kind === 'backoff' && now >= state.until) this.dial()
    if (state.kind === 'dialing' && now >= state.until) this.failDial('no handshake in time')
  }

  peerSeen(): void {
    if (this.state.kind === 'backoff') this.dial()
  }

  close(reason: string): void {
    const { state } = this
    this.state = { kind: 'closed' }
    this.calls.failAll(state.kind === 'open' ? 'BROKEN' : 'UNREACHABLE', reason)
    if (state.kind === 'dialing') state.socket.close()
    if (state.kind === 'open') state.connection.end(reason)
  }

  private send({ connection, peer }: Open, call: SimCall): void {
    const { socket } = connection
    const reply = (outcome: Message | Error): void => {
      const bytes = estimateBytes(outcome instanceof Error ? outcome.message : outcome)
      socket.remote.send(frameHeaderBytes + bytes, () => call.settle(outcome))
    }
    call.isSent = true
    socket.send(frameHeaderBytes + estimateBytes(call.request), () =>
      peer.serve(this.net.self, call, reply),
    )
  }

  private dial(): void {
    const { net, to } = this
    const { links, process, self } = net
    const isRejected = links.path(self, to).filters.includes('reject SYN')
    const peer = isRejected ? undefined : net.findListener(to)
    // Without a listener, the kernel responds.
    const acceptor = { node: to, process: peer?.process ?? new Process(links.world) }
    const socket = new SimSocket(links, { node: self, process }, acceptor)
    socket.onClose = () => this.failDial('the connection was refused')
    this.state = { kind: 'dialing', socket, until: process.now() + handshakeMsMax }
    net.adopt(socket)
    peer?.adopt(socket.remote)
    if (peer === undefined) socket.send(1, () => socket.remote.close())
    else exchange(socket, handshakeBytes, () => this.sendWelcome(peer, socket))
  }

  /** Runs in the process of `peer`. */
  private sendWelcome(peer: SimPeerNet, socket: SimSocket): void {
    const { net } = this
    if (!peer.admits(net)) return socket.remote.close()
    const session = new SimPeerConnection(socket.remote, net.incarnation, peer.process.now())
    socket.remote.send(frameHeaderBytes, () => this.open(peer, session))
    peer.accept(net.self, this.channel, session)
  }

  private open(peer: SimPeerNet, session: SimPeerConnection): void {
    if (!this.net.admits(peer)) return this.failDial('another incarnation is connected')
    const now = this.net.process.now()
    const connection = new SimPeerConnection(session.socket.remote, peer.incarnation, now)
    connection.endListeners.add(reason => this.onBroken(connection, reason))
    this.state = { kind: 'open', connection, peer, session }
    for (const call of this.calls.pending) this.send(this.state, call)
    this.onChange()
  }

  private failDial(why: string): void {
    if (this.state.kind !== 'dialing') return
    this.state.socket.close()
    this.backOff(why)
    this.calls.failAll('UNREACHABLE', `node ${this.to} cannot be reached: ${why}`)
    this.onChange(why)
  }

  private onBroken({ openedAt }: SimPeerConnection, reason: string): void {
    if (this.state.kind === 'open') {
      if (this.net.process.now() - openedAt >= stableConnectionMs) {
        this.failures = 0
        this.dial()
      } else this.backOff(`the connection broke: ${reason}`)
    }
    this.calls.failAll('BROKEN', `the connection to node ${this.to} broke: ${reason}`)
    this.onChange(reason)
  }

  private backOff(why: string): void {
    const { now, rng } = this.net.links.world
    const longestMs = backoffMs({ baseMs: dialPauseMsMin, maxMs: dialPauseMsMax }, this.failures++)
    this.state = { kind: 'backoff', until: now + longestMs * (0.5 + rng.next() / 2), why }
  }
}

/** The two ends send messages of these sizes alternately, each in response to the one before. */
function exchange(socket: SimSocket, [bytes, ...rest]: readonly number[], done: () => void): void {
  if (bytes === undefined) done()
  else socket.send(bytes, () => exchange(socket.remote, rest, done))
}
