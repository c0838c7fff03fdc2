// A manually driven dialer, which can send frames that a real node never sends and stop at any step.

import {
  checkWelcome,
  helloFrame,
  type Identity,
  newNonce,
  protocolRange,
  readChallenge,
} from '../../../../broker/cluster/rpc/handshake.ts'
import { type Frame, packFrame, unpackFrame } from '../../../../wire/index.ts'
import { dialPeer } from '../../../../wire/transport/peer-socket.ts'
import type { ServerSocket } from '../../../../wire/transport/server.ts'
import { clusterSecret } from '../nodes.ts'

export class RawPeer {
  readonly socket: ServerSocket
  readonly closed: Promise<{ readonly code: number; readonly reason: string }>
  private readonly frames: Frame[] = []
  private wake: () => void = () => {}

  private constructor(socket: ServerSocket) {
    this.socket = socket
    this.closed = new Promise(resolve => {
      socket.onClose = (code, reason) => resolve({ code, reason })
    })
    socket.onMessage = bytes => {
      this.frames.push(unpackFrame(bytes))
      this.wake()
    }
    socket.resume()
  }

  static open(url: string): Promise<RawPeer> {
    const options = { frameBytesMax: 1 << 25, messageChunksMax: 1 << 16 }
    return new Promise((resolve, reject) => {
      dialPeer(url, options, socket => resolve(new RawPeer(socket)), reject)
    })
  }

  /** The next received frame. */
  async next(): Promise<Frame> {
    while (this.frames.length === 0)
      await new Promise<void>(resolve => {
        this.wake = resolve
      })
    return this.frames.shift() as Frame
  }

  /** Responds to the challenge and returns the next frame: a welcome or a rejection. */
  async handshake(to: string, who: Partial<Identity> = {}): Promise<Frame> {
    const me = identity(who)
    const challenge = readChallenge(await this.next())
    const nonce = newNonce()
    this.socket.send(packFrame(helloFrame(me, to, nonce, challenge)))
    const response = await this.next()
    if (response.op === 'peer-welcome') checkWelcome(me, response, to, nonce, challenge)
    return response
  }
}

export function identity(who: Partial<Identity> = {}): Identity {
  return {
    clusterId: 'cluster-1',
    secret: clusterSecret,
    node: 'raw',
    incarnation: 'raw-1',
    protocols: protocolRange,
    version: '1',
    birth: () => undefined,
    ...who,
  }
}
