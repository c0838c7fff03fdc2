// A protocol client that resends a request until it has a result. It often changes brokers, to meet ones that lag.
//
// Reads and writes each have a list of temporary errors, and a call lists the rejections that it may get. Any other
// error fails the seed. After the heal there are no timeouts, so a request without a response fails the seed too.

import { runAfter } from '../../../loglets/ports/timers.ts'
import { backoffMs } from '../../../wire/async/backoff.ts'
import { type ErrorCode, LogloomError } from '../../../wire/errors.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { check } from './checks.ts'
import type { Response } from './responses.ts'
import type { ServiceCluster } from './service-cluster.ts'
import { adminToken, type ServiceNode } from './service-node.ts'
import { SimConnection } from './sim-connection.ts'

type Codes = readonly ErrorCode[]

export const readErrors: Codes = ['CONNECTION_CLOSED', 'LOG_UNAVAILABLE']
export const writeErrors: Codes = [...readErrors, 'STORAGE_FULL', 'THROTTLED']
/** The handshake times out if the broker cannot read the latest API keys in time. The SDK then reconnects. */
export const helloErrors: Codes = ['CONNECTION_CLOSED', 'HELLO_REQUIRED']
const backoff = { baseMs: 10, maxMs: 300 }

export interface ClientOptions {
  readonly name?: string
  readonly token?: string
  /** Keeps its connection until that fails. */
  readonly isSticky?: boolean
  /**
   * Resends a request only after its broker has restarted. Otherwise an abandoned attempt may take effect after later
   * requests, which only a producer's sequence numbers prevent.
   */
  readonly waitsForOutcome?: boolean
}

export class ServiceClient {
  private readonly cluster: ServiceCluster
  private readonly options: ClientOptions
  private current: SimConnection | undefined
  private producer: Response<'initProducer'> | undefined
  private sequence = 0

  constructor(cluster: ServiceCluster, options: ClientOptions = {}) {
    this.cluster = cluster
    this.options = options
  }

  /** Opens a new connection, with one attempt. @throws the error of `hello` */
  async open(node: ServiceNode): Promise<SimConnection> {
    const { name = 'simulation', token = adminToken } = this.options
    const connection = new SimConnection(this.cluster, node)
    await this.send(connection, 'hello', { protocol: 1, client: name, auth: { token } })
    return connection
  }

  /** The current connection, or a new one. */
  async connect(): Promise<SimConnection> {
    const { cluster } = this
    if (this.options.isSticky !== true && cluster.rng.chance(0.3)) this.current?.close()
    while (this.current?.isOpen !== true) {
      const node = await cluster.pick()
      this.current = await cluster.strict.call('hello', helloErrors, () => this.open(node))
    }
    return this.current
  }

  /** One attempt. Returns undefined after one of the errors. */
  once<Op extends string>(
    connection: SimConnection,
    op: Op,
    fields: Frame,
    errors: Codes,
  ): Promise<Response<Op> | undefined> {
    return this.cluster.strict.call(op, errors, () => this.send(connection, op, fields))
  }

  read<Op extends string>(op: Op, fields: Frame = {}): Promise<Response<Op>> {
    return this.retry(op, fields, readErrors, [])
  }

  /** Returns undefined after one of the rejections. */
  tryRead<Op extends string>(
    op: Op,
    fields: Frame,
    rejections: Codes,
  ): Promise<Response<Op> | undefined> {
    return this.cluster.strict.call(op, rejections, () =>
      this.retry(op, fields, readErrors, rejections),
    )
  }

  /** `alsoRetried` lists further temporary errors. */
  write<Op extends string>(
    op: Op,
    fields: Frame = {},
    alsoRetried: Codes = [],
  ): Promise<Response<Op>> {
    return this.retry(op, fields, [...writeErrors, ...alsoRetried], [])
  }

  /** Returns undefined after one of the rejections. */
  tryWrite<Op extends string>(
    op: Op,
    fields: Frame,
    rejections: Codes,
  ): Promise<Response<Op> | undefined> {
    return this.cluster.strict.call(op, rejections, () =>
      this.retry(op, fields, writeErrors, rejections),
    )
  }

  /** @throws one of the rejections */
  writeOrThrow<Op extends string>(op: Op, fields: Frame, rejections: Codes): Promise<Response<Op>> {
    return this.retry(op, fields, writeErrors, rejections)
  }

  /** A write on the command lane, which takes effect exactly once. @throws one of the rejections */
  async command<Op extends string>(
    op: Op,
    fields: Frame,
    rejections: Codes = [],
  ): Promise<Response<Op>> {
    const { producerId: id, producerEpoch: epoch } = await this.identity()
    const producer = { id, epoch, sequence: this.sequence++ }
    try {
      return await this.retry(op, { ...fields, producer }, writeErrors, rejections)
    } catch (error) {
      if (error instanceof LogloomError && error.details['decided'] !== true) this.sequence--
      throw error
    }
  }

  /** Returns undefined after one of the rejections. */
  tryCommand<Op extends string>(
    op: Op,
    fields: Frame,
    rejections: Codes,
  ): Promise<Response<Op> | undefined> {
    return this.cluster.strict.call(op, rejections, () => this.command(op, fields, rejections))
  }

  async expectRejection(op: string, fields: Frame, code: ErrorCode): Promise<void> {
    const response = await this.tryWrite(op, fields, [code])
    check(response === undefined, `${op} ${JSON.stringify(fields)} succeeded, expected ${code}`)
  }

  async identity(): Promise<Response<'initProducer'>> {
    this.producer ??= await this.write('initProducer')
    return this.producer
  }

  /** One attempt, which may time out or lose its connection. @throws the broker's error, or CONNECTION_CLOSED */
  async send<Op extends string>(
    connection: SimConnection,
    op: Op,
    fields: Frame,
  ): Promise<Response<Op>> {
    const { clock, count, isHealed, rng } = this.cluster
    const mayTimeOut = !isHealed && (op === 'hello' || this.options.waitsForOutcome !== true)
    const timeoutMs = rng.chance(0.03) ? rng.next() * 5 : 1000
    const cancel = mayTimeOut ? runAfter(clock, timeoutMs, () => connection.close()) : undefined
    const response = await connection.request(op, fields).finally(cancel)
    count(`${op} ok`)
    return response
  }

  private async retry<Op extends string>(
    op: Op,
    fields: Frame,
    temporary: Codes,
    rejections: Codes,
  ): Promise<Response<Op>> {
    const { clock, strict } = this.cluster
    for (let attempt = 0; ; attempt++) {
      const connection = await this.connect()
      try {
        return await this.send(connection, op, fields)
      } catch (error) {
        if (error instanceof LogloomError && rejections.some(code => code === error.code))
          throw error
        strict.expect(op, temporary, error)
      }
      const { name } = connection.node
      do await clock.sleep(backoffMs(backoff, attempt))
      while (this.options.waitsForOutcome && !this.cluster.nodes.some(node => node.name === name))
    }
  }
}

/** Repeats `step` with random pauses. The last run starts after the heal. */
export async function repeat(
  cluster: ServiceCluster,
  pauseMsMax: number,
  step: () => Promise<void>,
): Promise<void> {
  for (let isLast = false; !isLast; ) {
    await cluster.clock.latency(pauseMsMax)
    isLast = cluster.isHealed
    await step()
  }
}
