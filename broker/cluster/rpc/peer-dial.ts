// One attempt to connect to a node (protocol.md 9.1): turns a URL into authenticated connections or an error.
//
//   data      open ── handshake ─┬─ MTU probe ─┐
//   control                      └─ open ──────┴─ handshake          from peer protocol 3 on
//
// Each step takes one round trip and has its own timeout, so a distant node can connect, and a silent one still fails
// early. The other side may send only `handshakeBytesMax` before it is authenticated.

import type { NodeId } from '../../../loglets/ports/net.ts'
import type { LogloomError } from '../../../wire/errors.ts'
import { type Frame, packFrame, unpackFrame } from '../../../wire/frames/frame.ts'
import { dialError, type dialPeer, type SocketStep } from '../../../wire/transport/peer-socket.ts'
import type { ServerSocket } from '../../../wire/transport/server.ts'
import { ConnectionPair } from './connection-pair.ts'
import { type Channel, checkWelcome, helloFrame, newNonce, readChallenge } from './handshake.ts'
import { PeerConnection } from './peer-connection.ts'
import {
  handshakeBytesMax,
  handshakeMsMax,
  messageChunksMax,
  peerFrameBytesMax,
} from './peer-limits.ts'
import type { PeerListenerOptions } from './peer-listener.ts'

export interface PeerDialOptions
  extends Pick<PeerListenerOptions, 'me' | 'certificate' | 'peerTimeoutMs' | 'now'> {
  readonly to: NodeId
  readonly url: string
  readonly dialSocket: typeof dialPeer
}

/** One of the two is called once, asynchronously, unless the dial is canceled. */
export interface DialListener {
  readonly onOpen: (pair: ConnectionPair) => void
  readonly onFailure: (error: Error) => void
}

type DialStep = SocketStep | 'peer handshake' | 'MTU probe'

export class PeerDial {
  readonly startedAt: number
  private readonly options: PeerDialOptions
  private readonly listener: DialListener
  private readonly socketClosers: (() => void)[] = []
  private step: DialStep = 'TCP connect'
  private stepStartedAt: number
  private isDone = false

  private constructor(options: PeerDialOptions, listener: DialListener) {
    this.options = options
    this.listener = listener
    this.startedAt = options.now()
    this.stepStartedAt = this.startedAt
  }

  static start(options: PeerDialOptions, listener: DialListener): PeerDial {
    const dial = new PeerDial(options, listener)
    void dial.connect().then(
      pair => dial.succeed(pair),
      (error: Error) => dial.fail(error),
    )
    return dial
  }

  /** Whether the node has not responded to the first packet yet. */
  get isUnanswered(): boolean {
    return this.step === 'TCP connect' && this.socketClosers.length === 1
  }

  tick(now: number, stalledMs: number): void {
    this.stepStartedAt = Math.min(now, this.stepStartedAt + stalledMs)
    if (now - this.stepStartedAt < handshakeMsMax) return
    this.fail(this.stepError(`no response within ${handshakeMsMax} ms (handshakeMsMax)`))
  }

  cancel(): void {
    this.isDone = true
    for (const close of this.socketClosers) close()
  }

  private async connect(): Promise<ConnectionPair> {
    const data = await this.authenticate(await this.openSocket(), 'data')
    const pair = new ConnectionPair(data, this.options.peerTimeoutMs)
    pair.onEnd = reason => this.fail(this.stepError(reason))
    const probed = data.probe()
    const socket = await this.openSocket()
    this.begin('MTU probe')
    await probed
    pair.add(await this.authenticate(socket, 'control'))
    return pair
  }

  private openSocket(): Promise<ServerSocket> {
    const { to, url, certificate, dialSocket } = this.options
    const options = {
      frameBytesMax: peerFrameBytesMax,
      messageChunksMax,
      tls: certificate && { context: certificate.context, name: to },
      onStep: (step: SocketStep) => this.begin(step),
    }
    return new Promise((resolve, reject) => {
      if (this.isDone) reject(this.stepError('the attempt was canceled'))
      else this.socketClosers.push(dialSocket(url, options, resolve, reject))
    })
  }

  private authenticate(socket: ServerSocket, channel: Channel): Promise<PeerConnection> {
    const { me, to, peerTimeoutMs, now } = this.options
    const nonce = newNonce()
    let challenge: string | undefined
    this.begin('peer handshake')
    return new Promise(resolve => {
      this.readFrames(socket, frame => {
        if (challenge === undefined) {
          challenge = readChallenge(frame)
          socket.send(packFrame(helloFrame(me, to, nonce, challenge, channel)))
        } else {
          const peer = checkWelcome(me, frame, to, nonce, challenge)
          resolve(new PeerConnection(socket, peer, peerTimeoutMs, now))
        }
      })
    })
  }

  /** Reads an unauthenticated socket, until a connection replaces its handlers. Any error fails the dial. */
  private readFrames(socket: ServerSocket, onFrame: (frame: Frame) => void): void {
    const fail = (reason: string): void => this.fail(this.stepError(reason))
    let bytes = 0
    socket.watchBytes(count => {
      bytes += count
      if (bytes <= handshakeBytesMax) return
      fail(`it sent ${bytes} bytes, the limit is ${handshakeBytesMax} (handshakeBytesMax)`)
    })
    socket.onClose = (code, reason) => fail(`closed with ${code} ${reason}`.trimEnd())
    socket.onText = () => fail('it sent text')
    socket.onMessage = message => {
      try {
        if (!this.isDone) onFrame(unpackFrame(message))
      } catch (error) {
        this.fail(error as Error)
      }
    }
    socket.resume()
  }

  private begin(step: DialStep): void {
    this.step = step
    this.stepStartedAt = this.options.now()
  }

  private stepError(reason: string): LogloomError {
    return dialError(this.options.url, this.step, reason)
  }

  private succeed(pair: ConnectionPair): void {
    if (this.isDone) return
    this.isDone = true
    this.listener.onOpen(pair)
  }

  private fail(error: Error): void {
    if (this.isDone) return
    this.cancel()
    this.listener.onFailure(error)
  }
}
