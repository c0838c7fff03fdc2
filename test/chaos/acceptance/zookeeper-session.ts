// A ZooKeeper session that fails over as the Java client does: after a connection loss it tries the next server,
// resumes the session there and sets its watches again.

import {
  type Response,
  ZooKeeperClient,
} from '../../support/broker/applications/zookeeper/client.ts'
import {
  op,
  type Request,
  type Stat,
} from '../../support/broker/applications/zookeeper/requests.ts'
import { until } from '../../support/until.ts'

/** The default of Kafka's brokers. */
const timeoutMs = 18_000
const reconnectMsMax = 180_000

export class FailoverSession {
  /** The port of the current or last connection. */
  port: number
  /** Connections that ended without a call of `move` or `close`. */
  connectionLosses = 0
  private readonly ports: () => readonly number[]
  private client: ZooKeeperClient
  private connecting: Promise<ZooKeeperClient> | undefined
  private isClosed = false
  private readonly watches = new Map<string, () => void>()

  /** `ports` returns the servers to try. */
  static async open(ports: () => readonly number[], port: number): Promise<FailoverSession> {
    return new FailoverSession(ports, port, await ZooKeeperClient.connect({ port, timeoutMs }))
  }

  private constructor(ports: () => readonly number[], port: number, client: ZooKeeperClient) {
    this.ports = ports
    this.port = port
    this.client = this.adopt(client)
  }

  get id(): bigint {
    return this.client.session.id
  }

  /** The current connection, after any failover. @throws if the session has expired or is closed */
  connection(): Promise<ZooKeeperClient> {
    // Retries on a closed connection would never yield to the event loop.
    if (this.isClosed) return Promise.reject(new Error('the session is closed'))
    return this.connecting ?? Promise.resolve(this.client)
  }

  async send<T>(request: Request<T>): Promise<Response<T>> {
    const client = await this.connection()
    client.received.length = 0
    return client.send(request)
  }

  /** Retries after connection losses. `repeated` is the error that means that an earlier attempt took effect. */
  async call<T>(request: Request<T>, repeated?: string): Promise<T> {
    for (let attempt = 0; ; attempt++) {
      const { error, value } = await this.send(request)
      if (error === 'Ok' || (attempt > 0 && error === repeated)) return value as T
      if (!isLost(error)) throw new Error(`operation ${request.type} failed with ${error}`)
    }
  }

  /** Sets a data watch. @returns undefined if the node does not exist */
  async watch(path: string): Promise<{ stat: Stat; fired: Promise<void> } | undefined> {
    for (;;) {
      const client = await this.connection()
      let fired = Promise.resolve()
      const request = op.getData(path, true)
      const { error, value } = await client.send({
        ...request,
        // Registers the watch while decoding the response, because its event may be the next frame.
        read: reader => {
          fired = new Promise(resolve => this.watches.set(path, resolve))
          return request.read(reader)
        },
      })
      if (value !== undefined) return { stat: value.stat, fired }
      if (error === 'NoNode') return undefined
      if (!isLost(error)) throw new Error(`getData ${path} failed with ${error}`)
    }
  }

  /** Drops the connection, whatever is in flight, and resumes the session on `port`, by default on the next server. */
  async move(port?: number): Promise<void> {
    while (this.connecting !== undefined) await this.connecting
    await this.reconnect(port)
  }

  async close(): Promise<void> {
    this.isClosed = true
    await this.client.disconnect()
  }

  private adopt(client: ZooKeeperClient): ZooKeeperClient {
    client.onEvent = ({ path }) => {
      this.watches.get(path)?.()
      this.watches.delete(path)
    }
    client.socket.prependOnceListener('close', () => {
      if (this.isClosed || this.connecting !== undefined || client !== this.client) return
      this.connectionLosses++
      // A failure stays in `connecting`, where the next request finds it.
      this.reconnect().catch(() => {})
    })
    return client
  }

  private reconnect(preferred?: number): Promise<ZooKeeperClient> {
    this.connecting = (async () => {
      await this.client.disconnect()
      let attempts = 0
      return until(() => {
        if (this.isClosed) throw new Error('the session is closed')
        const ports = this.ports()
        const next = ports[(ports.indexOf(this.port) + 1) % ports.length] as number
        this.port = attempts++ === 0 ? (preferred ?? next) : next
        return this.resume()
      }, reconnectMsMax)
    })()
    return this.connecting
  }

  private async resume(): Promise<ZooKeeperClient | undefined> {
    const { session, lastZxid } = this.client
    try {
      const options = { port: this.port, timeoutMs, session, lastZxid }
      this.client = this.adopt(await ZooKeeperClient.connect(options))
      await this.client.call(op.setWatches(lastZxid, { data: [...this.watches.keys()] }))
    } catch (error) {
      if (!isLost((error as { code?: string }).code)) throw error
      await this.client.disconnect()
    }
    if (this.isClosed) await this.client.disconnect()
    if (this.client.isClosed) return undefined
    this.connecting = undefined
    return this.client
  }
}

/** Whether the request may or may not have taken effect. */
export function isLost(error: string | undefined): boolean {
  return error === 'ConnectionLoss'
}
