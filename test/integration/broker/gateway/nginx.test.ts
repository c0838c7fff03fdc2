// Runs the nginx configuration of docs/reference/operations.md, with only ports and files changed, in front of a broker
// started as documented.

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { request } from 'node:https'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { freePort } from '../../../../bench/free-port.ts'
import { type RunningBroker, startBroker } from '../../../../broker/index.ts'
import { connect } from '../../../../client/index.ts'
import { TestCa } from '../../../support/broker/security/certificates.ts'

const page = readFileSync(
  new URL('../../../../docs/reference/operations.md', import.meta.url),
  'utf8',
)
const configuration = /```nginx\n([^]*?)```/.exec(page)?.[1] ?? ''
const nginx = ['/usr/sbin/nginx', '/usr/bin/nginx', '/usr/local/bin/nginx'].find(existsSync)
if (nginx === undefined && process.env['CI'] === 'true') throw new Error('nginx is missing')

describe.skipIf(nginx === undefined)('a broker behind nginx (needs nginx)', () => {
  const authority = new TestCa()
  let directory: string
  let broker: RunningBroker
  let proxy: ChildProcess
  let port: number
  let token: string

  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), 'logloom-nginx-'))
    port = await freePort()
    broker = await startBroker({
      data: join(directory, 'data'),
      port: 0,
      authentication: 'required',
      tlsTerminatedUpstream: true,
      allowedHosts: ['example.com'],
    })
    token = readFileSync(join(directory, 'data', 'admin.token'), 'utf8').trim()
    const { cert, key } = authority.issue({ names: ['localhost', 'example.com'] })
    writeFileSync(join(directory, 'tls.crt'), cert)
    writeFileSync(join(directory, 'tls.key'), key)
    mkdirSync(join(directory, 'temporary'))
    const server = configuration
      .replace('listen 443 ssl', `listen 127.0.0.1:${port} ssl`)
      .replace('/etc/ssl/example.com.crt', join(directory, 'tls.crt'))
      .replace('/etc/ssl/example.com.key', join(directory, 'tls.key'))
      .replace('127.0.0.1:5640', `127.0.0.1:${broker.port}`)
    const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
      name => `${name}_temp_path ${directory}/temporary/${name};`,
    )
    writeFileSync(
      join(directory, 'nginx.conf'),
      `daemon off; pid ${directory}/nginx.pid; error_log stderr crit; worker_processes 1;
      events {} http { access_log off; ${paths.join(' ')} ${server} }`,
    )
    proxy = spawn(nginx as string, ['-p', directory, '-c', join(directory, 'nginx.conf')], {
      stdio: ['ignore', 'ignore', 'inherit'],
    })
    while ((await get('/stream/health').catch(() => undefined)) === undefined);
  })

  afterAll(async () => {
    if (proxy?.exitCode === null) {
      proxy.kill('SIGTERM')
      await once(proxy, 'exit')
    }
    await broker?.close()
    rmSync(directory, { recursive: true, force: true })
  })

  function get(path: string): Promise<{ status: number | undefined; body: string }> {
    return new Promise((resolve, reject) => {
      const headers = { host: 'example.com' }
      request({
        port,
        host: '127.0.0.1',
        path,
        ca: authority.cert,
        servername: 'example.com',
        headers,
      })
        .on('error', reject)
        .on('response', response => {
          let body = ''
          response.on('data', chunk => {
            body += String(chunk)
          })
          response.on('end', () => resolve({ status: response.statusCode, body }))
        })
        .end()
    })
  }

  it('serves the console and health under the proxy path', async () => {
    expect(await get('/stream/health')).toEqual({ status: 200, body: '{"status":"ok"}' })
    const console = await get('/stream/console/')
    expect(console.status).toBe(200)
    const [, script = ''] = /<script[^>]* src="([^"]+)"/.exec(console.body) ?? []
    expect(await get(new URL(script, 'https://x/stream/console/').pathname)).toMatchObject({
      status: 200,
    })
  })

  it('accepts clients at the proxy path, with the same record size limit as without a proxy', async () => {
    const client = await connect(`wss://localhost:${port}/stream/`, {
      token,
      tls: { ca: authority.cert },
    })
    const value = 'x'.repeat(900_000)
    await client.producer().send('t', { value })
    for await (const record of client.read('t', { from: 'beginning', until: 'end' }))
      expect(record.value).toBe(value)
    await client.close()
  })
})
