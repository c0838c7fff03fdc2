// Warmed-up clients that send records at a fixed rate.

import { setTimeout as sleep } from 'node:timers/promises'
import { OpenLoad } from '../../broker/cli/bench/bench-load.ts'
import { type Client, connect } from '../../client/index.ts'
import type { BenchContext } from '../context.ts'

export interface WarmClients {
  readonly clients: readonly Client[]
  readonly admin: ReturnType<Client['admin']>
  /** Starts a load over all clients. */
  readonly newLoad: () => OpenLoad
}

interface Rate {
  /** Records per second over all clients. */
  readonly rate: number
  readonly bytes: number
  /** Warm-up seconds. */
  readonly warm: number
}

/** Connects one client per address and creates a topic with one partition per client. */
export async function warmClients(
  context: BenchContext,
  addresses: readonly Parameters<typeof connect>[0][],
  { rate, bytes, warm }: Rate,
): Promise<WarmClients> {
  const clients = await Promise.all(addresses.map(address => connect(address, { balance: false })))
  context.defer(async () => {
    await Promise.all(clients.map(client => client.close()))
  })
  const admin = (clients[0] as Client).admin()
  await admin.createTopic({ topic: 'load', partitions: clients.length })
  const newLoad = (): OpenLoad => new OpenLoad(clients, { topic: 'load', bytes, rate })
  const first = newLoad()
  await sleep(warm * 1000)
  await first.stop()
  return { clients, admin, newLoad }
}
