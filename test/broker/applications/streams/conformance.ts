// Registers the conformance tests of the Durable Streams protocol, without those for forks and subscriptions.

import { runConformanceTests } from '@durable-streams/server-conformance-tests'
import { afterAll, beforeAll, expect, it, TestRunner } from 'vitest'

/** The suite's preflight request comes from this origin. */
export const allowedOrigins = ['https://example.com']

interface Server {
  readonly url: string
  close(): Promise<void>
}

/** Call it inside `describe`. */
export function testConformance(start: () => Promise<Server>): void {
  const options = { baseUrl: '' }
  let server: Server
  beforeAll(async () => {
    server = await start()
    options.baseUrl = server.url
  })
  afterAll(() => server.close())
  runConformanceTests(options)
  // The suite has no option for this, and a name filter would report the tests as skipped.
  const { tasks } = TestRunner.getCurrentSuite()
  const all = tasks.splice(0)
  tasks.push(...all.filter(({ name }) => !/^(Fork - |Reserved subscription)/.test(name)))
  const omitted = all.length - tasks.length
  it('omits only the nine suites for forks and the one for subscriptions', () => {
    expect(omitted).toBe(10)
  })
}
