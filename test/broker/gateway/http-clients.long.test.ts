// The HTTP clients of other languages with their default settings, without and with TLS.
//
// Each program sends the requests of a plan, prints their statuses and copies the responses to files as they arrive.
// A plan has one request per line: mode, URL, file with the body, file for the response; separated by tabs.

import { execFile, execFileSync, spawnSync } from 'node:child_process'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { createConnection } from 'node:net'
import { join } from 'node:path'
import { text as readText } from 'node:stream/consumers'
import { pipeline } from 'node:stream/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { describe, expect, it, onTestFinished } from 'vitest'
import { startBroker } from '../../../broker/index.ts'
import { connect } from '../../../client/index.ts'
import { TestCa, writeCertificate } from '../../support/broker/core/security/certificates.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'
import { until } from '../../support/until.ts'

type Mode = 'sized' | 'chunked' | 'expect' | 'get' | 'events'
type Step = readonly [mode: Mode, path: string, body: string, status: number, response: string]
type Plan = readonly (readonly [mode: Mode, url: string, source: string, target: string])[]

const small = '{"value":"small"}'
const large = `{"value":"${'x'.repeat(900_000)}"}`
const tooLarge = `{"value":"${'x'.repeat(20 << 20)}"}`
const lines = '{"value":"line"}\n'.repeat(20_000)
const records = '/topics/t/records'
const steps: readonly Step[] = [
  ['sized', records, small, 200, '"offset":0}'],
  ['sized', records, large, 200, '"offset":1}'],
  ['chunked', records, large, 200, '"offset":2}'],
  ['expect', records, large, 200, '"offset":3}'],
  ['chunked', '/topics/lines/records?atomic=false', lines, 200, '{"lines":20000,'],
  ['get', `${records}?from=2&max=1`, '', 200, large.slice(1)],
  ['get', '/health', '', 200, '"status":'],
  ['get', '/metrics', '', 200, '# TYPE logloom_'],
  ['get', '/topics/none', '', 404, 'UNKNOWN_TOPIC'],
  ['sized', '/topics/events/records', small, 200, '"offset":0}'],
  ['events', '/topics/events/records?from=beginning', '', 200, '"value":"small"}\n\n'],
  // Last, because it ends the connection.
  ['sized', records, tooLarge, 413, 'MESSAGE_TOO_LARGE'],
]

const program = (name: string): string =>
  fileURLToPath(new URL(`http-clients/${name}`, import.meta.url))
const works = (...[command = '', ...args]: string[]): boolean =>
  spawnSync(command, args).status === 0
/** Debian's package of requests is only for Debian's Python. */
const python = ['python3', '/usr/bin/python3'].find(each => works(each, '-c', 'import requests'))

const curlFlags: Readonly<Record<Mode, (source: string) => readonly string[]>> = {
  sized: source => ['--data-binary', `@${source}`],
  chunked: source => ['--data-binary', `@${source}`, '-H', 'Transfer-Encoding: chunked'],
  expect: source => ['--data-binary', `@${source}`, '-H', 'Expect: 100-continue'],
  get: () => [],
  events: () => ['-N', '-H', 'Accept: text/event-stream'],
}

interface HttpClient {
  readonly name: string
  readonly isInstalled: boolean
  readonly connections: number
  command(planFile: string, plan: Plan, caFile: string): readonly string[]
}

const clients: readonly HttpClient[] = [
  {
    name: "Java's HttpClient",
    isInstalled: works('javac', '-version'),
    connections: 1,
    command: (planFile, _, caFile) => {
      const store = `${caFile}.p12`
      const flags = ['-noprompt', '-file', caFile, '-keystore', store, '-storepass', 'password']
      execFileSync('keytool', ['-importcert', ...flags], { stdio: 'pipe' })
      const trust = [`trustStore=${store}`, 'trustStorePassword=password']
      return [
        'java',
        ...trust.map(each => `-Djavax.net.ssl.${each}`),
        program('Requests.java'),
        planFile,
      ]
    },
  },
  {
    name: "Go's net/http",
    isInstalled: works('go', 'version'),
    connections: 1,
    command: planFile => ['go', 'run', program('requests.go'), planFile],
  },
  {
    name: "Python's urllib",
    isInstalled: works('python3', '--version'),
    connections: steps.length,
    command: planFile => ['python3', program('send_requests.py'), 'urllib', planFile],
  },
  {
    name: "Python's requests",
    isInstalled: python !== undefined,
    connections: 1,
    command: planFile => [python ?? 'python3', program('send_requests.py'), 'requests', planFile],
  },
  {
    name: 'curl --http2',
    isInstalled: works('curl', '--version'),
    connections: 1,
    command: (_, plan) => [
      'curl',
      ...plan.flatMap(([mode, url, source, target], i) => [
        ...(i === 0 ? [] : ['--next']),
        '--http2',
        '-sS',
        '-w',
        '%{http_code}\\n',
        '-o',
        target,
        url,
        ...curlFlags[mode](source),
      ]),
    ],
  },
]

/** The client ports of the requests that servers of this process get during the test. */
function watchPorts(): ReadonlySet<unknown> {
  const ports = new Set<unknown>()
  const add = (event: unknown): void =>
    void ports.add((event as { request: IncomingMessage }).request.socket.remotePort)
  subscribe('http.server.request.start', add)
  onTestFinished(() => void unsubscribe('http.server.request.start', add))
  return ports
}

describe.each(clients)('$name', client => {
  it.skipIf(!client.isInstalled && process.env['CI'] !== 'true').each(['http', 'https'])(
    'writes, reads and follows events over %s',
    async scheme => {
      const directory = temporaryDirectory()
      const file = (name: string, content: string): string => {
        writeFileSync(join(directory, name), content)
        return join(directory, name)
      }
      const authority = new TestCa()
      const caFile = file('ca.pem', authority.cert)
      const issued = writeCertificate(directory, 'own', authority.issue({ names: ['127.0.0.1'] }))
      const tls = scheme === 'https' && { tlsCertFile: issued.certFile, tlsKeyFile: issued.keyFile }
      const broker = await startBroker({ loglet: 'memory', port: 0, ...tls })
      onTestFinished(() => broker.close())
      const sdk = await connect(broker.url, tls ? { tls: { ca: authority.cert } } : {})
      onTestFinished(() => sdk.close())
      const ports = watchPorts()
      const plan: Plan = steps.map(([mode, path, body], i) => [
        mode,
        `${scheme}://127.0.0.1:${broker.port}${path}`,
        file(`${i}.in`, body),
        join(directory, `${i}.out`),
      ])
      const planFile = file('plan', plan.map(fields => fields.join('\t')).join('\n'))
      const [command = '', ...args] = client.command(planFile, plan, caFile)
      const trust = { SSL_CERT_FILE: caFile, REQUESTS_CA_BUNDLE: caFile, CURL_CA_BUNDLE: caFile }
      const env = { ...process.env, ...trust, no_proxy: '127.0.0.1', NO_PROXY: '127.0.0.1' }
      const running = promisify(execFile)(command, args, { env })
      onTestFinished(() => void running.child.kill())
      const hasResponse = (i: number): boolean => {
        const target = plan[i]?.[3] ?? ''
        return existsSync(target) && readFileSync(target, 'utf8').includes(steps[i]?.[4] ?? '')
      }
      // The event arrives while the stream is open; deleting the topic ends the stream.
      const stream = steps.findIndex(([mode]) => mode === 'events')
      await Promise.race([running, until(() => hasResponse(stream), 240_000)])
      await sdk.admin().deleteTopic('events')
      const { stdout } = await running
      expect(stdout.trim().split('\n').map(Number)).toEqual(steps.map(step => step[3]))
      expect(steps.filter((_, i) => !hasResponse(i)).map(step => step.slice(0, 2))).toEqual([])
      expect(ports.size).toBe(client.connections)
    },
  )
})

it('responds with 413 to a slow client that reads only after it has sent its body', async () => {
  const broker = await startBroker({ loglet: 'memory', port: 0 })
  onTestFinished(() => broker.close())
  const [chunk, count] = [Buffer.alloc(1 << 20, 'x'), 60]
  const socket = createConnection(broker.port, '127.0.0.1').pause()
  async function* request(): AsyncGenerator<string | Buffer> {
    yield `POST ${records} HTTP/1.1\r\nhost: localhost\r\ncontent-length: ${count * chunk.length}\r\n\r\n`
    // A link of 10 MiB/s.
    for (let i = 0; i < count; i++) yield await sleep(100, chunk)
  }
  await pipeline(request, socket, { end: false })
  expect(await readText(socket)).toMatch(/^HTTP\/1.1 413 .*MESSAGE_TOO_LARGE/s)
})
