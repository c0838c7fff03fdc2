// One ZooKeeper session that moves between brokers, as a client library does: it gives up on a silent connection,
// resumes elsewhere, and sets its watch again. Checks that the session does not expire early, that its view never goes
// back, that a watch fires before the change can be read, and that its previous connection cannot write.

import type { Socket } from 'node:net'
import { runAfter } from '../../../loglets/ports/timers.ts'
import {
  type KeeperError,
  type Response,
  ZooKeeperClient,
} from '../../support/broker/applications/zookeeper/client.ts'
import { op, type Request } from '../../support/broker/applications/zookeeper/requests.ts'
import { InvariantError } from '../log-model.ts'
import type { ServiceCluster } from '../service/service-cluster.ts'
import type { Codes } from '../strict.ts'

export const counterPath = '/counter'
/** The minimum. */
const timeoutMs = 2000
const readTimeoutMs = (timeoutMs * 2) / 3

export class SimSession {
  isExpired = false
  /** Until then, the client may rely on its ephemeral nodes. */
  validUntil = 0
  private readonly cluster: ServiceCluster
  private readonly dial: () => Promise<Socket>
  private client: ZooKeeperClient | undefined
  /** The highest version of the counter that it has read. */
  private version = 0
  private isWatching = false

  constructor(cluster: ServiceCluster, dial: () => Promise<Socket>) {
    this.cluster = cluster
    this.dial = dial
  }

  get id(): bigint | undefined {
    return this.client?.session.id
  }

  /** One attempt, after reconnecting if necessary. Returns undefined if the connection or the session was lost. */
  async send<T>(
    name: string,
    request: Request<T>,
    codes: Codes = [],
  ): Promise<Response<T> | undefined> {
    const { clock, strict, count } = this.cluster
    while (!this.isExpired && this.client?.isClosed !== false) await this.move()
    const { client } = this
    if (this.isExpired || client === undefined) return undefined
    const [sentAt, { lastZxid }] = [clock.now(), client]
    const response = await this.withTimeout(client.socket, client.send(request))
    if (response.error === 'Ok') count(name)
    else strict.expect(name, [...codes, 'ConnectionLoss'], { code: response.error })
    if (response.error === 'ConnectionLoss') return undefined
    if (response.zxid < lastZxid) {
      throw new InvariantError(`the zxid went back from ${lastZxid} to ${response.zxid}`)
    }
    this.validUntil = sentAt + readTimeoutMs
    return response
  }

  /** Reads the counter, and watches it. @returns its version */
  async readCounter(): Promise<number | undefined> {
    const request = op.getData(counterPath, true)
    // Runs as the response is parsed, and so in order with the events.
    const read: Request<number>['read'] = reader => {
      const { version } = request.read(reader).stat
      if (version < this.version) throw new InvariantError(`read ${version} after ${this.version}`)
      if (version > this.version && this.isWatching) {
        throw new InvariantError(`version ${version} was read before its watch event`)
      }
      this.version = version
      this.isWatching = true
      return version
    }
    return (await this.send('getData', { ...request, read }))?.value
  }

  /** One attempt to open or resume the session on a random broker. */
  async move(): Promise<void> {
    const { clock, count, strict } = this.cluster
    const previous = this.client
    const resumed = previous && { session: previous.session, lastZxid: previous.lastZxid }
    const socket = await this.dial()
    let client: ZooKeeperClient
    try {
      const connecting = ZooKeeperClient.handshake(socket, { timeoutMs, pings: false, ...resumed })
      client = await this.withTimeout(socket, connecting)
    } catch (error) {
      const mayExpire = previous !== undefined && clock.now() >= this.validUntil
      strict.expect('connect', ['ConnectionLoss', ...(mayExpire ? ['SessionExpired'] : [])], error)
      this.isExpired = (error as KeeperError).code === 'SessionExpired'
      return clock.latency(100)
    }
    this.client = client
    client.onEvent = ({ event, path }) => {
      if (client !== this.client) return
      if (!this.isWatching || path !== counterPath) {
        this.cluster.world.fail(new InvariantError(`${event} for ${path} without a watch`))
      }
      this.isWatching = false
      count(event)
    }
    if (previous === undefined) return
    count('session moved')
    if (this.isWatching) {
      const setWatches = op.setWatches(previous.lastZxid, { data: [counterPath] })
      const { error } = await this.withTimeout(socket, client.send(setWatches))
      strict.expect('setWatches', ['Ok', 'ConnectionLoss'], { code: error })
    }
    if (previous.isClosed) return
    const { error } = await this.withTimeout(previous.socket, previous.send(op.create('/fenced')))
    strict.expect('a write on the previous connection', ['ConnectionLoss'], { code: error })
  }

  /** Leaves the session open. */
  async disconnect(): Promise<void> {
    await this.client?.disconnect()
  }

  private withTimeout<T>(socket: Socket, response: Promise<T>): Promise<T> {
    return response.finally(runAfter(this.cluster.clock, readTimeoutMs, () => socket.destroy()))
  }
}
