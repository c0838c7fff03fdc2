// An application process that uses the SDK in virtual time. It has its own clock, event loop and network.

import type { ClientClock } from '../../../client/base/clock.ts'
import { type Client, type ClientOptions, connect } from '../../../client/index.ts'
import { LogloomError } from '../../../wire/errors.ts'
import type { FrameSocket, OpenSocketOptions } from '../../../wire/transport/socket.ts'
import type { World } from '../world.ts'
import type { BrokerProcess } from './broker-process.ts'
import type { Network, SocketPair } from './socket-pair.ts'
import { EventLoop } from './virtual-time.ts'

export class ClientProcess extends EventLoop {
  /** Each process knows the broker by another host name, which identifies it when it connects. */
  readonly host: string
  readonly network: Network = {
    latencyMs: 0.5,
    stalledUntil: 0,
    uploadRate: Infinity,
    downloadRate: Infinity,
    isBrowser: false,
    bytesToBroker: 0,
    bytesToClient: 0,
  }
  readonly clock: ClientClock
  /** All that it has opened, oldest first. */
  readonly sockets: SocketPair[] = []
  readonly #unbroken: SocketPair[] = []
  readonly #broker: BrokerProcess

  constructor(world: World, broker: BrokerProcess, host: string) {
    super(world)
    this.host = host
    this.#broker = broker
    this.clock = {
      wallMs: () => this.wall(),
      nowMs: () => this.now(),
      // Like Node's timers.
      schedule: (delayMs, run) => this.schedule(Math.max(1, delayMs), run),
      random: () => world.rng.next(),
    }
  }

  /** The number of sockets that it has opened, other than control connections. */
  get connections(): number {
    return this.sockets.filter(({ hello }) => hello?.['control'] !== true).length
  }

  /** The client connects in the background, so this works during an outage. */
  async connect(options: ClientOptions = {}): Promise<Client> {
    await this.sleep(0)
    return connect(`ws://${this.host}`, { lazy: true, ...options, clock: this.clock })
  }

  /** Delays all traffic, and new connections. */
  stall(ms: number): void {
    this.network.stalledUntil = Math.max(this.network.stalledUntil, this.now() + ms)
  }

  resetConnections(): void {
    for (const socket of this.#unbroken.splice(0)) socket.reset()
  }

  /** Like a change of networks: the open connections deliver nothing more, and neither end is told. */
  severConnections(): void {
    for (const socket of this.#unbroken.splice(0)) socket.sever()
  }

  /** Like SIGKILL. Promise callbacks may still run, so handlers must check `alive`. They cannot reach the broker. */
  override kill(): void {
    this.resetConnections()
    super.kill()
  }

  /** Implements `#socket`. */
  async openSocket({ signal, timeoutMs = 10_000 }: OpenSocketOptions = {}): Promise<FrameSocket> {
    const { latencyMs, stalledUntil } = this.network
    const waitMs = Math.max(0, stalledUntil - this.now()) + 4 * latencyMs
    await this.sleep(Math.min(waitMs, timeoutMs), signal)
    const pair = waitMs > timeoutMs ? undefined : this.#broker.accept(this, this.network)
    if (pair === undefined) {
      throw new LogloomError('CONNECTION_CLOSED', `cannot connect to ${this.host}`)
    }
    this.sockets.push(pair)
    this.#unbroken.push(pair)
    return pair.client
  }
}
