// Connections and single requests to the gateways of simulated machines.

import { runAfter } from '../../../loglets/ports/timers.ts'
import { LogloomError } from '../../../wire/errors.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import type { Response } from '../service/responses.ts'
import type { ServiceNode } from '../service/service-node.ts'
import { SimConnection } from '../service/sim-connection.ts'
import type { Process, World } from '../world.ts'

export interface ClientOptions {
  readonly world: World
  readonly clock: Process
  readonly requestTimeoutMs: number
  /** Undefined while the machine accepts no clients. */
  readonly nodeOf: (name: string) => ServiceNode | undefined
  readonly print: (line: string) => void
}

export class SimClient {
  private readonly options: ClientOptions

  constructor(options: ClientOptions) {
    this.options = options
  }

  /** @throws CONNECTION_CLOSED */
  readonly connect = async (name: string): Promise<SimConnection> => {
    await this.options.clock.latency(1)
    const node = this.options.nodeOf(name)
    if (node === undefined) throw new LogloomError('CONNECTION_CLOSED', `${name} does not listen`)
    const connection = new SimConnection(this.options, node)
    await connection.request('hello', { protocol: 1, client: 'simulation' })
    return connection
  }

  /** One request on a connection of its own. */
  readonly request = async <Op extends string>(
    via: string,
    op: Op,
    fields: Frame,
  ): Promise<Response<Op>> => {
    const { clock, print, requestTimeoutMs } = this.options
    const connection = await this.connect(via)
    runAfter(clock, requestTimeoutMs, () => connection.close())
    try {
      return await connection.request(op, fields)
    } catch (error) {
      print(`${op} on ${via}: ${(error as Error).message}`)
      throw error
    } finally {
      connection.close()
    }
  }
}
