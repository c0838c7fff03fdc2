// The dialer's side of the handshake (protocol.md 9.1): turns a URL into an authenticated connection or an error. One
// timeout covers the whole handshake, and the other side may send only `handshakeBytesMax` before it is authenticated.

import type { NodeId } from '../../../loglets/ports/net.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { type Frame, packFrame, unpackFrame } from '../../../wire/frames/frame.ts'
import { dialPeer } from '../../../wire/transport/peer-socket.ts'
import type { ServerSocket } from '../../../wire/transport/server.ts'
import { checkWelcome, helloFrame, newNonce, readChallenge } from './handshake.ts'
import { PeerConnection } from './peer-connection.ts'
import {
  handshakeBytesMax,
  handshakeMsMax,
  messageChunksMax,
  peerFrameBytesMax,
} from './peer-limits.ts'
import type { PeerListenerOptions } from './peer-listener.ts'

export interface PeerDialOptions extends Omit<PeerListenerOptions, 'admit' | 'onRejection'> {
  readonly to: NodeId
  readonly url: string
  readonly onFailure: (error: Error) => void
}

/** Dials once, and calls one of the two callbacks once. The returned function cancels the attempt. */
export function dial(options: PeerDialOptions): () => void {
  const { me, to, url, certificate, onConnection, onFailure } = options
  let opened: ServerSocket | undefined
  let isDone = false
  const stop = (): void => {
    isDone = true
    clearTimeout(timer)
    cancel()
    opened?.terminate()
  }
  const fail = (error: Error): void => {
    if (isDone) return
    stop()
    onFailure(error)
  }
  const timer = setTimeout(
    () =>
      fail(
        connectionError(`no handshake with ${url} within ${handshakeMsMax} ms (handshakeMsMax)`),
      ),
    handshakeMsMax,
  )
  const cancel = dialPeer(
    url,
    {
      frameBytesMax: peerFrameBytesMax,
      messageChunksMax,
      timeoutMs: handshakeMsMax,
      tls: certificate && { context: certificate.context, name: to },
    },
    socket => {
      opened = socket
      const dialerNonce = newNonce()
      let challenge: string | undefined
      const receive = (frame: Frame): void => {
        if (challenge === undefined) {
          challenge = readChallenge(frame)
          socket.send(packFrame(helloFrame(me, to, dialerNonce, challenge)))
          return
        }
        const peer = checkWelcome(me, frame, to, dialerNonce, challenge)
        isDone = true
        clearTimeout(timer)
        onConnection(new PeerConnection(socket, peer, options.peerTimeoutMs, options.now))
      }
      let bytes = 0
      socket.watchBytes(count => {
        bytes += count
        if (bytes > handshakeBytesMax)
          fail(
            connectionError(
              `${url} sent ${bytes} bytes before authentication, the limit is ${handshakeBytesMax} (handshakeBytesMax)`,
            ),
          )
      })
      socket.onClose = (code, reason) =>
        fail(connectionError(`${url} closed with ${code} ${reason} during the handshake`))
      socket.onText = () => fail(connectionError(`${url} sent text`))
      socket.onMessage = message => {
        if (isDone) return
        try {
          receive(unpackFrame(message))
        } catch (error) {
          fail(error as Error)
        }
      }
      socket.resume()
    },
    fail,
  )
  return stop
}

function connectionError(message: string): LogloomError {
  return new LogloomError('CONNECTION_CLOSED', message)
}
