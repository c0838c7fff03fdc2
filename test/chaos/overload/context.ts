// What an overload runs with, and the steps that several overloads share.

import { setTimeout as sleep } from 'node:timers/promises'
import { SerialQueue } from '../../../wire/async/serial-queue.ts'
import type { Connection } from './connection.ts'
import type { Operation, Protocol, Target } from './protocol.ts'
import { http, httpRequest } from './protocols/http.ts'
import type { Step, Trial } from './trial.ts'

export interface Context {
  readonly trial: Trial
  readonly protocol: Protocol
  readonly isAuthenticated: boolean
  readonly operations: readonly Operation[]
}

export type Overload = (context: Context) => Promise<void>

export function targetOf({ isAuthenticated }: Context, step: Step): Target {
  return isAuthenticated ? step.target : { ...step.target, token: undefined }
}

export function open(context: Context, step: Step): Promise<Connection> {
  return step.open(context.protocol, targetOf(context, step))
}

/** Fewer than the listener's accept queue holds, because the kernel drops or resets the connections beyond that. */
const connectsAtOnce = 100
const connecting = new SerialQueue()

/**
 * The broker may reject connections under load, as long as the well-behaved clients can still log in.
 * @throws if it rejects all connections that have a token
 */
export async function openMany(
  context: Context,
  step: Step,
  wanted: number,
  onOpen: (connection: Connection) => void = () => {},
): Promise<readonly Connection[]> {
  const { protocol, isAuthenticated } = context
  const count = Math.min(
    wanted,
    (isAuthenticated && protocol.authenticatedConnectionsMax) || wanted,
  )
  const connections: Connection[] = []
  const openOne = async (): Promise<void> => {
    const connection = await open(context, step)
    connections.push(connection)
    onOpen(connection)
  }
  const results: PromiseSettledResult<void>[] = []
  while (results.length < count) {
    const length = Math.min(connectsAtOnce, count - results.length)
    await connecting.run(async () => {
      results.push(...(await Promise.allSettled(Array.from({ length }, openOne))))
      if (length > 1) await awaitAccepted(step)
    })
  }
  const [first] = results
  if (isAuthenticated && connections.length === 0 && first?.status === 'rejected')
    throw first.reason
  return connections
}

/** Some protocols have no handshake. Any response on a later connection shows that theirs have been accepted. */
async function awaitAccepted({ target }: Step): Promise<void> {
  const connection = await http.open(target)
  await connection.request(httpRequest('GET', '/ready', undefined))
  connection.close()
}

/** Waits until a count has not changed for `quietMs`, such as the bytes that subscriptions have delivered. */
export async function awaitQuiet(count: () => number, quietMs = 100): Promise<void> {
  for (let before = Number.NaN; count() !== before; await sleep(quietMs)) before = count()
}
