// A client's end of a connection to a simulated gateway. Frames are encoded, and arrive in order after a delay.

import { Connection } from '../../../broker/gateway/connection.ts'
import { LogloomError, type WireError } from '../../../wire/errors.ts'
import { type Frame, packFrame, unpackFrame } from '../../../wire/frames/frame.ts'
import { FakeSocket } from '../../support/fuzz/fake-socket.ts'
import type { Process } from '../world.ts'
import { check } from './checks.ts'
import type { Response } from './responses.ts'
import type { ServiceCluster } from './service-cluster.ts'
import type { ServiceNode } from './service-node.ts'

const delayMsMax = 1
const abnormalClose = 1006

export class SimConnection {
  readonly node: ServiceNode
  /** The pushes that the workload has not removed yet. */
  readonly pushes: Frame[] = []
  closeCode: number | undefined
  private readonly socket: FakeSocket
  private readonly toBroker: (deliver: () => void) => void
  private readonly pending = new Map<unknown, (response: Frame) => void>()
  private lastId = 0

  constructor(cluster: Pick<ServiceCluster, 'world' | 'clock'>, node: ServiceNode) {
    this.node = node
    this.toBroker = orderedChannel(cluster, node.process)
    const toClient = orderedChannel(cluster, cluster.clock)
    const socket = new FakeSocket(bytes => {
      const frame = unpackFrame(new Uint8Array(bytes))
      if (node.process.alive) toClient(() => this.receive(frame))
    })
    this.socket = socket
    socket.ping = () => this.toBroker(() => socket.onPong())
    const { register, unregister } = node.gateway.registry
    const operations = new Map(Object.entries(node.services.operations))
    this.toBroker(() => {
      register(new Connection(node.context, operations, socket, unregister))
      const { onClose } = socket
      socket.onClose = (code, reason) => {
        onClose(code, reason)
        toClient(() => this.close(code))
      }
    })
    void node.died.then(() => this.close())
  }

  get isOpen(): boolean {
    return this.closeCode === undefined
  }

  /** @throws the broker's error, or CONNECTION_CLOSED */
  async request<Op extends string>(op: Op, fields: Frame): Promise<Response<Op>> {
    if (!this.isOpen) throw closedError()
    const id = ++this.lastId
    this.send({ op, id, ...fields })
    const response = await new Promise<Frame>(resolve => this.pending.set(id, resolve))
    if (response['error'] === undefined) return response as Response<Op>
    throw LogloomError.fromWire(response['error'] as WireError)
  }

  send(frame: Frame): void {
    const bytes = new Uint8Array(packFrame(frame))
    this.toBroker(() => {
      if (!this.socket.isClosed) this.socket.onMessage(bytes)
    })
  }

  /** The broker still receives the frames that were sent before. */
  close(code = abnormalClose): void {
    if (!this.isOpen) return
    this.closeCode = code
    this.toBroker(() => this.socket.terminate())
    for (const resolve of this.pending.values()) resolve({ error: closedError().toWire() })
  }

  private receive(frame: Frame): void {
    if (!this.isOpen) return
    const { id, op } = frame
    if (op !== undefined) {
      this.pushes.push(frame)
      return
    }
    // An error without an id precedes a close, and applies to all requests.
    for (const each of id === null ? [...this.pending.keys()] : [id]) {
      const resolve = this.pending.get(each)
      check(resolve !== undefined, `a response without a request: ${JSON.stringify(frame)}`)
      this.pending.delete(each)
      resolve(frame)
    }
  }
}

const closedError = (): LogloomError =>
  new LogloomError('CONNECTION_CLOSED', 'the connection has closed')

function orderedChannel(
  { world }: Pick<ServiceCluster, 'world'>,
  receiver: Process,
): (deliver: () => void) => void {
  const queue: (() => void)[] = []
  return deliver => {
    queue.push(deliver)
    world.at(world.rng.next() * delayMsMax, () => receiver.enter(() => queue.shift()?.()))
  }
}
