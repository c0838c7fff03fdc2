// Registers the tests of a production build of Next.js without configuration, served by nginx beside the broker.

import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import type { Client } from '../../../client/index.ts'
import { freePort } from '../../harness/free-port.ts'
import { until } from '../../support/until.ts'
import type { Tab } from './browsers.ts'
import {
  createProject,
  type Deployment,
  exercised,
  type PackageName,
  removeProject,
  siteHost,
  startDeployment,
  webTools,
} from './deployment.ts'

const next = join(webTools, 'node_modules/next/dist/bin/next')

/** Call it inside `describe`. `flags` are those of `next build`. */
export function testNextApp(
  name: PackageName,
  flags: readonly string[],
  browsers: Readonly<Record<string, () => Promise<Tab>>>,
): void {
  const cleanUps: (() => unknown)[] = []
  let deployment: Deployment
  let client: Client
  let buildOutput: string
  let serverErrors = ''

  beforeAll(async () => {
    const port = await freePort()
    deployment = await startDeployment(
      `location / { proxy_pass http://127.0.0.1:${port}; proxy_http_version 1.1; }`,
    )
    cleanUps.push(() => deployment.close())
    client = await deployment.broker.connect()
    const cwd = await createProject(name)
    cleanUps.push(() => removeProject(cwd))
    const env = {
      ...deployment.env,
      NODE_ENV: 'production',
      NEXT_TELEMETRY_DISABLED: '1',
      NEXT_IGNORE_INCORRECT_LOCKFILE: '1',
      NEXT_PUBLIC_LOGLOOM_URL: deployment.urls.browser,
    }
    const built = await promisify(execFile)(process.execPath, [next, 'build', ...flags], {
      cwd,
      env,
    }).catch((error: Error & { stdout: string }) => {
      throw new Error(`${error.message}\n${error.stdout}`)
    })
    buildOutput = built.stdout + built.stderr
    const server = spawn(process.execPath, [next, 'start', '-H', '127.0.0.1', '-p', String(port)], {
      cwd,
      env: {
        ...env,
        LOGLOOM_URL: deployment.urls.server,
        LOGLOOM_TOKEN: await createBackendToken(client),
      },
      stdio: ['ignore', 'ignore', 'pipe'],
    })
    server.stderr.on('data', text => (serverErrors += String(text)))
    const exited = once(server, 'exit')
    cleanUps.push(() => server.kill('SIGKILL') && exited)
    await until(async () => (await request('/')).ok)
  })

  afterAll(async () => {
    for (const cleanUp of cleanUps.reverse()) await cleanUp()
  })

  const request = (path: string, init?: RequestInit): Promise<Response> =>
    fetch(`http://127.0.0.1:${deployment.nginx.plainPort}${path}`, init)

  it('builds without a warning about the package', () => {
    expect(buildOutput).not.toMatch(/node_modules\/|with warnings|encountered \d+ warning/)
  })

  describe.each([
    ['node', '/api/replies'],
    ['edge', '/edge-replies'],
  ])('a route handler in the %s runtime', (runtime, replies) => {
    it('writes and reads with each codec and chunk', async () => {
      const { urls, broker } = deployment
      const body = JSON.stringify({ url: urls.server, token: broker.adminToken, name: runtime })
      const response = await request(`/exercise/${runtime}`, { method: 'POST', body })
      expect(response.status, serverErrors).toBe(200)
      expect(await response.json()).toEqual(exercised)
    })

    it('returns a stream while it is being written, only to its user', async () => {
      const stream = client.stream(`replies/ann/${runtime}`)
      await stream.create()
      await stream.append('Hello')
      const get = (user: string, id: string): Promise<Response> =>
        request(`${replies}/${id}`, { headers: { cookie: `user=${user}` } })
      const { body } = await get('ann', runtime)
      let text = ''
      for await (const chunk of body?.pipeThrough(new TextDecoderStream()) ?? []) {
        text += chunk
        if (text === 'Hello') await stream.pipeFrom([', é'])
      }
      expect(text, serverErrors).toBe('Hello, é')
      const failed = client.stream(`replies/ann/failed-${runtime}`)
      await failed.create()
      await failed.fail('why')
      expect((await get('ann', `failed-${runtime}`)).status).toBe(500)
      expect((await get('bob', runtime)).status).toBe(404)
      expect((await get('bob', `..%2Fann%2F${runtime}`)).status).toBe(400)
    })
  })

  it.each(Object.entries(browsers))(
    'renders, hydrates and stays live in %s',
    async (user, open) => {
      const tab = await open()
      onTestFinished(() => tab.close())
      const expectText = (id: string, text: string): Promise<void> =>
        expect.poll(() => tab.evaluate(`document.getElementById('${id}').textContent`)).toBe(text)
      await client.producer().send('app.chat', { value: `before ${user}` })
      const reply = client.stream(`replies/${user}/page`)
      await reply.create()
      await reply.append('Hello')

      const site = `https://${siteHost}:${deployment.nginx.port}/`
      await tab.goto(site)
      await expectText('server', 'signed out')
      await tab.evaluate(`document.cookie = 'user=${user}'`)
      await tab.goto(site)
      await expectText('server', `before ${user}`)
      await expectText('status', 'open')
      await expectText('chat', `before ${user}`)
      await expectText('reply', 'Hello (open)')
      await reply.pipeFrom([', é'])
      await expectText('reply', 'Hello, é (ended)')
      await tab.evaluate("document.querySelector('button').click()")
      await expectText('chat', `from ${user}`)

      const given = {
        url: deployment.urls.browser,
        token: deployment.broker.adminToken,
        name: user,
      }
      expect(await tab.evaluate(`exercise(${JSON.stringify(given)})`)).toEqual(exercised)
      expect(
        await tab.evaluate("performance.getEntriesByType('navigation')[0].nextHopProtocol"),
      ).toBe('h2')
      expect(tab.errors).toEqual([])
    },
  )
}

/** An API key with the permissions that the guide lists. */
async function createBackendToken(client: Client): Promise<string> {
  const acl = { principal: 'User:backend', resource: 'topic', pattern: 'prefixed' } as const
  await client
    .admin()
    .createAcls(
      (['create', 'read', 'write'] as const).flatMap(operation =>
        ['app.', '/replies/'].map(name => ({ ...acl, name, operation })),
      ),
    )
  return (await client.admin().createToken({ principal: acl.principal })).token
}
