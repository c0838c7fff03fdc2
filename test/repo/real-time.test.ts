// Above the engine, timers and time readings go through `Clock`, so that the simulation controls them. The stricter
// rule for the log, the engine and the state is in imports.test.ts.

import { describe, expect, it } from 'vitest'
import { codeOf, sourceFiles } from './sources.ts'

const folders = ['service', 'gateway', 'core/load', 'core/security', 'kafka', 'applications']

/** Files and folders of broker/ that use real time, and why. */
const exceptions: Readonly<Record<string, string>> = {
  'core/load/bottleneck/usage-meter.ts':
    'measures the CPU time and the event loop of the real process',
  'applications/sql/duckdb/': 'runs in a child process',
  'applications/sql/http.ts': "the idle timeout of a socket, which only Node's I/O can restart",
  'applications/sql/session/': 'a protocol client that also runs in the CLI',
  'core/load/request-scheduler.ts':
    'yields to the event loop, which all brokers of a process share',
  'core/security/certificate.ts': 'TLS checks certificates against the system clock',
  'core/security/jwks.ts': 'the timeout of an HTTP request to the identity provider',
}

const realTime = [
  /\b(Date\.now|performance\.(now|timeOrigin)|process\.(hrtime|uptime)|AbortSignal\.timeout)\b/,
  /\b(setTimeout|setInterval|setImmediate|nodeClock)\b/,
  /new Date\(\)|node:timers/,
]

describe('real time', () => {
  const users = folders
    .flatMap(folder => sourceFiles(`broker/${folder}`))
    .filter(file => realTime.some(pattern => pattern.test(codeOf(file))))
  const paths = Object.keys(exceptions).map(path => `broker/${path}`)

  it('is used above the engine only by the listed exceptions', () => {
    expect(users.filter(file => !paths.some(path => file.startsWith(path)))).toEqual([])
  })

  it('is used by each listed exception', () => {
    expect(paths.filter(path => !users.some(file => file.startsWith(path)))).toEqual([])
  })
})
