// No single request may block the event loop for long, including applying and storing its changes. Each operation runs
// at its maximum size on a broker with a large state. Limits are relative to a reference workload on this machine.
// `LOGLOOM_EVENT_LOOP=full` uses the largest sizes; measure.ts prints the figures.
//
// Areas: broker/core/state, broker/service, broker/gateway, broker/kafka, broker/applications
// CI: timing

import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { runQuery } from '../../../broker/applications/sql/query.ts'
import { SqlSession } from '../../../broker/applications/sql/session/session.ts'
import { operations } from '../../../broker/gateway/operations.ts'
import {
  deadLetterOperations,
  jobOperations,
  streamOperations,
} from '../../support/fuzz/request-generator.ts'
import { commands } from './commands.ts'
import { type Blocked, longestIteration, sampleMedian } from './loop-probe.ts'
import { measure, measureLoad } from './measure.ts'
import { streamLoads } from './stream-commands.ts'
import { ThreadClient } from './thread-client.ts'
import { largest, type Sizes, World } from './world.ts'

const isFull = process.env['LOGLOOM_EVENT_LOOP'] === 'full'
const size = isFull ? 10_000 : 2000
const sizes: Sizes = {
  topics: size,
  partitions: size,
  groups: size,
  permissions: size,
  streams: isFull ? largest.streams : 10 * size,
}
/**
 * In multiples of the reference workload (0.15 to 0.4 ms), so 9 to 24 ms. Only the cost of a single row or command
 * still depends on the size.
 */
const blockedMax = isFull ? 100 : 60

function expectShort({ ms, relative }: Blocked, name: string): void {
  expect(relative, `${name} (${ms.toFixed(1)} ms)`).toBeLessThan(blockedMax)
}

let world: World
let client: ThreadClient

/** Starts a broker of the size that the limit is for. The cases of a suite add to its state. */
function useWorld(): void {
  beforeAll(async () => {
    world = await World.make(sizes)
    client = await ThreadClient.connect(world.url)
  })
  afterAll(async () => {
    await client.close()
    await world.close()
  })
}

describe('the largest request of each operation', () => {
  useWorld()

  it('has a test case', () => {
    expect(Object.keys(commands).sort()).toEqual(
      [...operations.keys(), ...deadLetterOperations, ...jobOperations, ...streamOperations].sort(),
    )
  })

  it.each(Object.keys(commands))('%s lets others in between', async op => {
    for (const { name, ...blocked } of await measure(world, client, op)) expectShort(blocked, name)
  })
})

describe('work on streams', () => {
  useWorld()

  it.each(Object.entries(streamLoads))('lets others in during %s', async (name, load) => {
    expectShort(await measureLoad(world, load), name)
  })
})

it('lets others in while it scans a long SQL statement', async () => {
  const text = `with a as (select ${'a+'.repeat(isFull ? 1_000_000 : 100_000)}1) from a`
  const session = new SqlSession(async () => ({ position: 0, topics: [] }), {
    run: () => expect.unreachable('the engine was called'),
  })
  const run = () =>
    expect(runQuery(session, { text }, {}).next()).rejects.toThrow('the engine was called')
  expectShort(await sampleMedian(() => longestIteration(run)), 'the scan')
})
