// Accepts Kafka connections, on the shared port and on `kafkaPort` if set. The Kafka adapter is loaded lazily: for the
// first client, or when this broker coordinates a group whose sessions must be timed out.

import type { Server, Socket } from 'node:net'
import { runAtTick } from '../../loglets/ports/ticks.ts'
import { count } from '../../wire/count.ts'
import { deferRequest } from '../core/load/request-scheduler.ts'
import { type Certificate } from '../core/security/certificate.ts'
import type { ServiceContext } from '../service/context.ts'
import type { ClientConnection } from './client-connection.ts'
import { createProtocolServer, listenOn } from './listen-on.ts'
import type { SharedPort } from './protocol-detection.ts'

/** Serves a protocol over raw sockets. */
export interface ProtocolAdapter {
  accept(socket: Socket, onDisconnect: (connection: ClientConnection) => void): ClientConnection
  close(): void
}

export interface KafkaListenerOptions extends Omit<SharedPort, 'startTls'> {
  readonly context: ServiceContext
  readonly open: (context: ServiceContext) => Promise<ProtocolAdapter>
  readonly certificate: Certificate | undefined
}

/** How often to check for groups to coordinate, until the adapter is loaded. */
const groupCheckMs = 1000

export class KafkaListener {
  private readonly options: KafkaListenerOptions
  private adapter: Promise<ProtocolAdapter> | undefined
  private server: Server | undefined
  private isClosing = false

  constructor(options: KafkaListenerOptions) {
    this.options = options
  }

  /** Opens `kafkaPort`, if it is set. @throws PORT_IN_USE, INVALID_CONFIG */
  async listen(): Promise<void> {
    const { certificate, context } = this.options
    const { host, kafkaPort } = context.settings
    this.watchGroups()
    if (kafkaPort === 0) return
    const limiter = context.load.connectionLimiter
    this.server = createProtocolServer(certificate, limiter, socket => this.accept(socket))
    await listenOn(this.server, kafkaPort, host, 'kafka-port')
  }

  accept(socket: Socket): void {
    if (this.rejectIfUnavailable(socket)) return
    // Prevents an unhandled 'error' event until the adapter adds its own listener.
    socket.on('error', () => {})
    socket.pause()
    this.open().then(
      // Low priority, because hundreds of clients may connect at once.
      adapter => deferRequest(() => this.admit(adapter, socket)),
      error => {
        this.options.context.onInternalError(error, 'kafka')
        socket.destroy()
      },
    )
  }

  private admit(adapter: ProtocolAdapter, socket: Socket): void {
    if (socket.destroyed || this.rejectIfUnavailable(socket)) return
    this.options.register(adapter.accept(socket, closed => this.options.unregister(closed)))
    socket.resume()
  }

  private rejectIfUnavailable(socket: Socket): boolean {
    const rejection = this.options.checkCapacity()
    if (rejection === undefined) return false
    count(this.options.context.stats.rejected, rejection.code)
    socket.destroy()
    return true
  }

  /** Accepts no more connections. */
  stop(): void {
    this.isClosing = true
    this.server?.close()
  }

  /** Closes the adapter, if it was loaded. */
  async close(): Promise<void> {
    ;(await this.adapter?.catch(() => undefined))?.close()
  }

  private open(): Promise<ProtocolAdapter> {
    this.adapter ??= this.options.open(this.options.context)
    return this.adapter
  }

  /**
   * Loads the adapter if this broker coordinates a Kafka group, for example after a restart or failover. Sessions of
   * dead members must expire even if no Kafka client connects here.
   */
  private watchGroups(): void {
    const { broker, onInternalError } = this.options.context
    if (this.adapter !== undefined || this.isClosing) return
    for (const { name } of broker.classicGroups())
      if (broker.coordinator(name)?.isSelf === true) {
        this.open().catch(error => onInternalError(error, 'kafka'))
        return
      }
    runAtTick(broker.clock, groupCheckMs, () => this.watchGroups(), { unref: true })
  }
}
