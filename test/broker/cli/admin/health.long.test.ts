// `logloom health`: requests, output and exit codes.
//
// Areas: broker/core/host/health.ts, broker/core/host/finding-codes.ts

import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { afterEach, describe, expect, it } from 'vitest'
import { freePort } from '../../../harness/free-port.ts'
import { linesOf, run, start, startBroker } from '../../../support/broker/cli/cli-process.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'

const servers: ReturnType<typeof createServer>[] = []

afterEach(() => {
  for (const server of servers.splice(0)) server.close()
})

/** Starts a stub server for `GET /health`. A string body is sent as is. */
async function stubBroker(status: number, body: object | string): Promise<string> {
  const server = createServer((request, reply) => {
    reply.writeHead(request.url?.endsWith('/health') === true ? status : 404)
    reply.end(typeof body === 'string' ? body : JSON.stringify(body))
  })
  servers.push(server)
  await new Promise<void>(done => server.listen(0, '127.0.0.1', done))
  return `ws://127.0.0.1:${(server.address() as AddressInfo).port}`
}

const degraded = { status: 'degraded', problems: ['node n2 is away'] }

describe('logloom health', () => {
  it('exits with 0 and prints the status', async () => {
    const broker = await startBroker()
    const { code, stdout } = await broker.run(['health', '--format', 'json'])
    expect(code).toBe(0)
    expect(JSON.parse(stdout)).toMatchObject({
      status: 'ok',
      loglet: 'striped:auto:file',
      problems: [],
    })
    expect((await broker.run(['health'])).stdout).toContain('STATUS    ok')
  })

  it('exits with 10 if the broker is unreachable', async () => {
    const url = `ws://127.0.0.1:${await freePort()}`
    const { code, stdout } = await run(['health', '--url', url, '--format', 'json'])
    expect(code).toBe(10)
    expect(JSON.parse(stdout)).toMatchObject({ status: 'unreachable' })
  })

  it('exits with 10 if degraded, or 0 with --serving', async () => {
    const url = await stubBroker(200, degraded)
    const plain = await run(['health', '--url', url])
    expect([plain.code, plain.stdout]).toEqual([10, expect.stringContaining('node n2 is away')])
    expect((await run(['health', '--url', url, '--serving'])).code).toBe(0)
    expect((await run(['health', '--url', url, '--serving', '--wait', '30'])).code).toBe(0)
  })

  it('prints the codes of findings, also beside a node that reports none', async () => {
    const broker = await startBroker()
    await broker.run(['log', 'switch', 'file,sync=100ms'])
    expect((await broker.run(['health'])).stdout).toMatch(/^CODES +DURABILITY_REDUCED$/m)
    const url = `${broker.url},${await stubBroker(200, degraded)}`
    expect(linesOf((await run(['health', '--url', url])).stdout)).toEqual([
      expect.stringMatching(/PROBLEMS +CODES$/),
      expect.stringMatching(/ DURABILITY_REDUCED$/),
      expect.stringMatching(/node n2 is away +-$/),
    ])
  })

  it('keeps the path prefix of a proxy', async () => {
    const paths: (string | undefined)[] = []
    const url = await stubBroker(200, { status: 'ok', problems: [] })
    servers.at(-1)?.on('request', ({ url: path }: { url?: string }) => paths.push(path))
    for (const path of ['/stream', '/stream/'])
      expect((await run(['health', '--url', url + path])).code).toBe(0)
    expect(paths).toEqual(['/stream/health', '/stream/health'])
  })

  it('explains why details are missing', async () => {
    const broker = await startBroker({ args: ['--authentication', 'required'] })
    const refused = await broker.run(['health', '--token', 'wrong'])
    expect(refused.stdout).toContain('the token is invalid, expired or revoked')
    expect((await broker.run(['health'])).stdout).toMatch(/STATUS +ok/)
    const url = await stubBroker(200, { status: 'degraded' })
    expect((await run(['health', '--url', url])).stdout).toContain('use --token-file')
  })

  it('exits with 10 if unavailable, even with --serving', async () => {
    const url = await stubBroker(503, { status: 'unavailable', problems: ['full'] })
    for (const args of [[], ['--serving']])
      expect((await run(['health', '--url', url, ...args])).code).toBe(10)
  })

  it('checks every address and exits with the worst status', async () => {
    const broker = await startBroker()
    const away = `ws://127.0.0.1:${await freePort()}`
    const url = `${broker.url}, ${away}`
    const table = await run(['health', '--url', url])
    expect(table.code).toBe(10)
    const lines = linesOf(table.stdout)
    expect(lines).toHaveLength(3)
    expect(lines[1]).toMatch(new RegExp(`^${broker.url} +ok `))
    expect(lines[2]).toMatch(new RegExp(`^${away} +unreachable `))
    const { stdout } = await run(['health', '--url', url, '--format', 'json'])
    expect(linesOf(stdout).map(line => JSON.parse(line) as object)).toMatchObject([
      { url: broker.url, status: 'ok' },
      { url: away, status: 'unreachable' },
    ])
    expect((await run(['health', '--url', `${broker.url},${broker.url}`])).code).toBe(0)
  })

  it('waits for a broker to start', async () => {
    const port = await freePort()
    const waiting = start(['health', '--wait', '50', '--url', `ws://127.0.0.1:${port}`], {
      input: '',
    })
    await startBroker({ port })
    expect((await waiting.exited).code).toBe(0)
  })

  it('waits for the token file and reports if it never appears', async () => {
    const port = await freePort()
    const file = join(temporaryDirectory(), 'admin.token')
    const args = ['health', '--url', `ws://127.0.0.1:${port}`, '--token-file', file, '--wait']
    const waiting = start([...args, '50'], { input: '' })
    const late = await run([...args, '0.2'])
    expect([late.code, late.stderr]).toEqual([2, expect.stringContaining(`cannot read ${file}`)])
    await startBroker({
      port,
      args: ['--authentication', 'required', '--admin-token-file', file],
    })
    expect((await waiting.exited).code).toBe(0)
  })

  it.each([
    ['SIGINT', 130],
    ['SIGTERM', 143],
  ] as const)('ends its wait at %s with %d, telling what it last saw', async (signal, code) => {
    let isAsked: () => void = () => {}
    const asked = new Promise<void>(resolve => {
      isAsked = resolve
    })
    const url = await stubBroker(200, degraded)
    servers.at(-1)?.on('request', () => isAsked())
    const waiting = start(['health', '--wait', '500', '--url', url], { input: '' })
    await asked
    process.kill(waiting.pid, signal)
    const result = await waiting.exited
    expect([result.code, result.stdout]).toEqual([code, expect.stringContaining('STATUS')])
  })

  it('reports a server that is not a broker', async () => {
    const url = await stubBroker(426, 'this port is for the nodes of the cluster\n')
    const { code, stdout } = await run(['health', '--url', url])
    expect(code).toBe(10)
    expect(stdout).toContain('this port is for the nodes of the cluster')
  })
})

describe('an empty environment variable', () => {
  it('counts as unset for clients and the broker', async () => {
    const names = ['URL', 'TOKEN', 'TOKEN_FILE', 'CA_FILE', 'HOST', 'NUM_PARTITIONS', 'LOGLET']
    const env = Object.fromEntries(names.map(name => [`LOGLOOM_${name}`, '']))
    const broker = await startBroker({ env })
    const { code, stderr } = await broker.run(['health'], { env })
    expect([code, stderr]).toEqual([0, ''])
  })
})

describe('--url', () => {
  it('accepts http:// in every command', async () => {
    const broker = await startBroker()
    const url = broker.url.replace('ws:', 'http:')
    for (const args of [['health'], ['topic', 'list'], ['log', 'describe']])
      expect((await run([...args, '--url', url])).code, args.join(' ')).toBe(0)
  })

  it('needs no scheme', async () => {
    const broker = await startBroker()
    const url = broker.url.replace('ws://', '')
    for (const args of [['health'], ['topic', 'list'], ['produce', 't']])
      expect((await run([...args, '--url', url])).code, args.join(' ')).toBe(0)
  })

  it.each(['ftp://localhost', 'ws://', 'ws://a,,ws://b'])(
    'is refused alike by every command when it is no address: %s',
    async url => {
      for (const args of [['health'], ['topic', 'list']]) {
        const { code, stderr } = await run([...args, '--url', url])
        expect(code, args.join(' ')).toBe(2)
        expect(stderr).toContain('use ws://HOST:5640')
      }
    },
  )
})
