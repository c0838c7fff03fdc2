// The conditions under which the models run a client. Each lasts less than the default `deliveryTimeoutMs`.

import type { Settings } from '../../../../broker/core/config/settings.ts'
import type { Client } from '../../../../client/index.ts'
import { check } from '../../service/checks.ts'
import type { ClientProcess } from '../client-process.ts'
import type { Simulation } from '../simulation.ts'

export interface Subject {
  readonly simulation: Simulation
  readonly process: ClientProcess
  readonly client: Client
}

/** Below a lease's TTL, above it, and above one and three request timeouts. */
const outagesMs = [2000, 12_000, 35_000, 35_000, 100_000]
/** The closing handshake of the socket follows the deadline. */
const closeSlackMs = 1100

/** Each resolves when the condition is over. */
export const conditions = {
  outage: ({ simulation }) => simulation.outage(simulation.rng.pick(outagesMs)),
  // Shorter than the session timeout, so that a consumer keeps its partitions.
  stall: async ({ process, simulation }) => {
    const ms = simulation.rng.pick([2000, 8000, 35_000])
    process.stall(ms)
    await simulation.sleep(ms)
  },
  close,
  'close in an outage': async subject => {
    const { simulation } = subject
    await Promise.all([
      simulation.outage(50_000),
      simulation.sleep(simulation.rng.int(15_000)).then(() => close(subject)),
    ])
  },
  quota: upload,
  'slow link': subject => {
    Object.assign(subject.process.network, { latencyMs: 300, uploadRate: 30, downloadRate: 30 })
    return upload(subject)
  },
} satisfies Record<string, (subject: Subject) => Promise<void>>

export type Condition = keyof typeof conditions
export const conditionNames = Object.keys(conditions) as readonly Condition[]

export function settingsFor(condition: Condition): Partial<Settings> {
  return condition === 'quota' ? { quotaProducerByteRate: 30_000 } : {}
}

async function close({ client, simulation }: Subject): Promise<void> {
  const timeoutMs = simulation.rng.pick([undefined, undefined, 0, 2000])
  const startedAt = simulation.now
  await client.close(timeoutMs === undefined ? {} : { timeoutMs })
  const ms = simulation.now - startedAt
  check(
    ms <= (timeoutMs ?? 30_000) + closeSlackMs,
    `a close with the timeout ${timeoutMs} took ${ms} ms`,
  )
}

/** The client's own writes, which take about 45 s at 30 kB/s. */
async function upload({ client }: Subject): Promise<void> {
  const producer = client.producer({ compressionType: 'none' })
  const value = new Uint8Array(45_000)
  await Promise.all(Array.from({ length: 30 }, () => producer.send('bulk', { value })))
}
