// Counts the frames that the nodes of this process exchange. Calls from a node to itself use no frames.

import { streamIdOf } from '../../../broker/cluster/rpc/messages.ts'
import { PeerConnection } from '../../../broker/cluster/rpc/peer-connection.ts'
import { peerGuardLimits } from '../../../broker/cluster/rpc/peer-limits.ts'
import { entryBytes } from '../../../loglets/entry-size.ts'
import { unpackFrame } from '../../../wire/frames/frame.ts'

export interface PeerTraffic {
  /** Bytes by node. */
  readonly received: ReadonlyMap<string, number>
  readonly sent: ReadonlyMap<string, number>
  /** Requests by verb; the messages of streams, in both directions, count as `stream`. */
  readonly requests: ReadonlyMap<string, number>
}

interface Receiver {
  receive: (this: PeerConnection, chunks: readonly Buffer[]) => void
  send: (this: PeerConnection, bytes: Uint8Array) => void
  sendNow: (this: PeerConnection, chunks: readonly Uint8Array[]) => void
}

/** The traffic while `work` runs. */
export async function measureTraffic(work: () => Promise<void>): Promise<PeerTraffic> {
  const traffic = { received: new Map(), sent: new Map(), requests: new Map() }
  const prototype = PeerConnection.prototype as unknown as Receiver
  const { send, sendNow, receive } = prototype
  // A connection knows only the node at its other end.
  prototype.send = function (bytes) {
    add(traffic.received, this.peer.node, bytes.length)
    send.call(this, bytes)
  }
  prototype.sendNow = function (chunks) {
    add(traffic.received, this.peer.node, entryBytes(chunks))
    sendNow.call(this, chunks)
  }
  prototype.receive = function (chunks) {
    const bytes = Buffer.concat(chunks)
    add(traffic.sent, this.peer.node, bytes.length)
    const { verb } =
      streamIdOf(bytes) === undefined ? unpackFrame(bytes, peerGuardLimits) : { verb: 'stream' }
    if (typeof verb === 'string') add(traffic.requests, verb, 1)
    receive.call(this, chunks)
  }
  try {
    await work()
  } finally {
    Object.assign(prototype, { send, sendNow, receive })
  }
  return traffic
}

function add(counts: Map<string, number>, key: string, amount: number): void {
  counts.set(key, (counts.get(key) ?? 0) + amount)
}
