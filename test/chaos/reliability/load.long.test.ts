// Short runs of the load suites, with real processes. Each suite compares measurements from the same run.
//
// Areas: broker/core/load, broker/gateway
// CI: timing

import { describe, expect, it } from 'vitest'
import { run as fairness } from './fairness.ts'
import { run as idleSockets } from './idle-sockets.ts'
import { run as overload } from './overload.ts'
import { run as sigterm } from './sigterm.ts'
import { run as stalledConsumers } from './stalled-consumers.ts'
import type { Suite } from './suite.ts'

const suites: readonly (readonly [string, Suite])[] = [
  ['stalled consumers barely affect other clients, and are disconnected', stalledConsumers],
  ['overload is shed: accepted writes are stored, and refused writes have no effect', overload],
  ['a greedy principal does not starve a light one', fairness],
  ['SIGTERM under load loses nothing and shows no error', sigterm],
  ['idle sockets are closed while other clients connect', idleSockets],
]

describe('a broker under load and attack', () => {
  it.each(suites)('%s', async (_, run) => {
    const result = await run({ form: 'short', seed: 1 })
    expect(result, JSON.stringify(result)).toMatchObject({ passed: true })
  })
})
