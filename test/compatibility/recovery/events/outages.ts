// Events that interrupt the clients, but lose nothing.

import { setTimeout as sleep } from 'node:timers/promises'
import type { RecoveryEvent } from '../types.ts'

/** Longer than the SDK's default `requestTimeoutMs` and `sessionTimeoutMs`. */
const longOutageMs = 50_000

const lossless = { sizes: [1, 3], loses: 'nothing', offsets: 'continue' } as const

export const outages: readonly RecoveryEvent[] = [
  {
    ...lossless,
    name: 'restart',
    isGraceful: true,
    prepare: async deployment => async () => {
      await deployment.stop('SIGTERM')
      await deployment.start()
    },
  },
  {
    ...lossless,
    name: 'crash',
    prepare: async deployment => async () => {
      await deployment.stop()
      await deployment.start()
    },
  },
  {
    ...lossless,
    name: 'switch',
    isGraceful: true,
    prepare: async deployment => () =>
      deployment.command('log', 'switch', `striped:2:${deployment.loglet}`),
  },
  {
    ...lossless,
    name: 'failover',
    sizes: [3],
    prepare: async deployment => {
      // Each node then has a sequencer.
      await deployment.command('log', 'switch', 'striped:auto:native')
      return () => deployment.destroy([deployment.nodes[0]])
    },
  },
  {
    ...lossless,
    name: 'long-outage',
    isLong: true,
    prepare: async deployment => async () => {
      await deployment.stop()
      await sleep(longOutageMs)
      await deployment.start()
    },
  },
]
