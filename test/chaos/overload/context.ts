// What an overload runs with, and the steps that several overloads share.

import { setTimeout as sleep } from 'node:timers/promises'
import { forEachConcurrent } from '../../../wire/async/map-concurrent.ts'
import type { Connection } from './connection.ts'
import type { Operation, Protocol, Target } from './protocol.ts'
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

/** The broker may reject connections under load, as long as the well-behaved clients can still log in. */
export async function openMany(
  context: Context,
  step: Step,
  count: number,
  onOpen: (connection: Connection) => void = () => {},
): Promise<readonly Connection[]> {
  const connections: Connection[] = []
  let rejection: unknown
  const { authenticatedConnectionsMax: max = count } = context.protocol
  await forEachConcurrent(
    Array(context.isAuthenticated ? Math.min(count, max) : count).fill(0),
    100,
    async () => {
      try {
        const connection = await open(context, step)
        connections.push(connection)
        onOpen(connection)
      } catch (error) {
        rejection = error
      }
    },
  )
  if (connections.length === 0) throw rejection
  return connections
}

/** Waits until a count has not changed for `quietMs`, such as the bytes that subscriptions have delivered. */
export async function awaitQuiet(count: () => number, quietMs = 100): Promise<void> {
  for (let before = Number.NaN; count() !== before; await sleep(quietMs)) before = count()
}
