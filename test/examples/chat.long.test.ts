// examples/chat in Chromium, against three broker processes with authentication. Ann is the moderator, Bob becomes a
// member of her rooms, and the user "an", whose name is a prefix of hers, is the one who tries what is forbidden.
//
// Areas: client/react

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Page } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { type Client, connect, type LogloomError } from '../../client/index.ts'
import { rootDirectory } from '../repo/sources.ts'
import { seriousViolations } from '../support/browser/axe.ts'
import { type Browser, hasChromium, openBrowser } from '../support/browser/chromium.ts'
import { ClusterOfProcesses } from '../support/cluster.ts'
import { createDirectory } from '../support/temp-directory.ts'
import { suiteDirectory } from '../support/test-directory.ts'
import { until } from '../support/until.ts'

const isSkipped = !hasChromium && process.env['CI'] !== 'true'
const denied = 'AUTHORIZATION_FAILED'

let browser: Browser
const directory = suiteDirectory()

beforeAll(async () => {
  if (!isSkipped) browser = await openBrowser()
})

afterAll(() => browser?.close())

describe.skipIf(isSkipped)('the chat on three nodes', () => {
  const cleanUps: (() => unknown)[] = []
  const modelEvents: unknown[] = []
  let cluster: ClusterOfProcesses
  let adminToken: string
  let admin: Client
  let backend: ChildProcess
  let url: string
  let ann: Page
  let bob: Page
  let an: Page

  beforeAll(async () => {
    adminToken = `lla_${'chat-test-'.repeat(5)}`
    const tokenFile = join(directory, 'admin.token')
    await writeFile(tokenFile, adminToken, { mode: 0o600 })
    const args = ['--authentication', 'required', '--admin-token-file', tokenFile]
    cluster = await ClusterOfProcesses.start(join(directory, 'cluster'), 3, { args })
    cleanUps.push(() => cluster.close())
    await until(() => cluster.isHealthy())
    admin = await connect(cluster.urls, { token: adminToken })
    cleanUps.push(() => admin.close())
    // The backend has only the permissions that the guide lists.
    const principal = 'User:chat'
    const { token } = await admin.admin().createToken({ principal })
    const acl = { principal, resource: 'topic', pattern: 'prefixed' } as const
    const acls = (['create', 'read', 'write', 'alter'] as const).flatMap(operation =>
      ['chat.', '/chat/'].map(name => ({ ...acl, name, operation })),
    )
    await admin.admin().createAcls(acls)
    for (const url of cluster.urls) {
      const client = await connect(url, { token: adminToken })
      await until(async () => (await client.admin().listAcls()).length === acls.length)
      await client.close()
    }
    backend = spawn(process.execPath, ['examples/chat/start.js'], {
      cwd: rootDirectory,
      stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
      env: {
        ...process.env,
        CHAT_PORT: '0',
        CHAT_BROKERS: cluster.urls.join(),
        CHAT_TOKEN: token,
        CHAT_MODEL: 'test/examples/chat-model.mjs',
      },
    })
    cleanUps.push(() => backend.kill('SIGKILL'))
    backend.on('message', message => modelEvents.push(message))
    url = await printedUrl(backend)
    ann = await signIn(url, 'ann')
    bob = await signIn(url, 'bob')
    an = await signIn(url, 'an')
  })

  afterAll(async () => {
    for (const page of [ann, bob, an]) await page?.context().close()
    for (const cleanUp of cleanUps.reverse()) await cleanUp()
  })

  /** Calls the backend with the page's cookie. */
  const post = (page: Page, action: string, data: object, origin = new URL(url).origin) =>
    page.request.post(`${url}api/${action}`, { data, headers: { origin } })
  const status = async (...args: Parameters<typeof post>) => (await post(...args)).status()
  const tokenFor = async (page: Page, room?: string): Promise<string> =>
    ((await (await post(page, 'token', { room })).json()) as { token: string }).token
  const connectWith = async (token: string): Promise<Client> => {
    const client = await connect(cluster.urls, { token })
    onTestFinished(() => client.close())
    return client
  }
  const httpUrl = (): string => (cluster.urls[0] as string).replace('ws', 'http')

  /** Ann asks, and the model waits for chunks. @returns the name of the reply's stream */
  async function ask(room: string, prompt: string): Promise<string> {
    await submit(ann, 'Message', prompt, 'Ask the assistant')
    await until(() => modelEvents.includes(`started ${prompt}`))
    for await (const { stream } of admin.admin().listStreams(`chat/${room}/`)) return stream
    throw new Error('the reply has no stream')
  }

  /** The node that has the connection with this client id, which must be Ann's or the backend's. */
  const findNode = (clientId: string): Promise<number> =>
    until(async () => {
      for (const [node, url] of cluster.urls.entries()) {
        const client = await connect(url, { token: adminToken })
        const { connections } = await client.admin().listConnections()
        await client.close()
        const isOurs = connections.some(
          ({ client, subject = 'ann' }) => client === clientId && subject === 'ann',
        )
        if (isOurs) return node
      }
      return undefined
    })

  it('shows the exact reply after a reload, kill -9 of its brokers, and the deletion of its stream', async () => {
    const room = await createRoom(ann, 'Failover')
    const stream = await ask(room, 'count')
    let text = ''
    const emit = (): void => {
      const chunk = `${text.length} é🧵 `
      text += chunk
      backend.send(chunk)
    }
    /** Keeps chunks in flight during a fault. The stream is still open, so the page's text comes from it. */
    const during = async (fault: () => Promise<unknown>): Promise<void> => {
      const shown = text
      const timer = setInterval(emit, 5)
      try {
        await until(async () => ((await reply(ann).textContent()) ?? '').length > shown.length)
        await fault()
      } finally {
        clearInterval(timer)
      }
      emit()
      await expect.poll(() => reply(ann).textContent()).toBe(text)
      expect(await reply(ann).getAttribute('aria-busy')).toBe('true')
    }
    await during(() => ann.reload())
    for (const clientId of ['chat-room', 'chat-backend']) {
      const node = await findNode(clientId)
      await during(async () => expect(await cluster.kill(node)).toBe('SIGKILL'))
      await cluster.startNode(node)
      await until(() => cluster.isHealthy())
    }
    backend.send(true)
    // The question, the pointer to the stream, and the final text.
    for await (const _ of admin.read(`chat.room.${room}`, { from: 2, limit: 1 }));
    await admin.stream(stream).delete()
    await ann.reload()
    await expect.poll(() => texts(ann)).toEqual(['count', text])
    expect(await ann.locator('.reply small').count()).toBe(0)
  })

  it('stops the model with the stop button', async () => {
    const room = await createRoom(ann, 'Stop')
    const stream = await ask(room, 'ramble')
    backend.send('Well,')
    await expect.poll(() => reply(ann).textContent()).toBe('Well,')
    for (const colorScheme of ['dark', 'light'] as const) {
      await ann.emulateMedia({ colorScheme })
      expect(await seriousViolations(ann)).toEqual([])
    }
    await ann.getByRole('button', { name: 'Stop' }).click()
    await until(() => modelEvents.includes('aborted ramble'))
    await ann.getByText('Reply stopped').waitFor()
    expect(await texts(ann)).toEqual(['ramble', 'Well,'])
    expect(await admin.stream(stream).describe()).toMatchObject({ state: 'ended', endOffset: 1 })
  })

  it('keeps the text of a reply whose model fails, and hides the error', async () => {
    await ask(await createRoom(ann, 'Failure'), 'fail')
    backend.send('So far')
    await expect.poll(() => reply(ann).textContent()).toBe('So far')
    backend.send(false)
    await expect
      .poll(() => ann.locator('.reply > :not(time)').allTextContents())
      .toEqual(['@assistant', 'So far', 'Reply failed'])
  })

  it('shows a reply as interrupted if its stream expired before its text was stored', async () => {
    const room = await createRoom(ann, 'Crash')
    const value = { stream: `chat/${room}/ann/expired`, user: 'ann' }
    await admin.producer().send(`chat.room.${room}`, { key: '@assistant', value })
    await expect.poll(() => ann.locator('.reply small').textContent()).toBe('Reply interrupted')
  })

  it('lets no other user read a private room, or forge a message or a reply', async () => {
    const room = await createRoom(ann, 'Private')
    const topic = `chat.room.${room}`
    const stream = await ask(room, 'secret')
    backend.send('Only')
    await expect.poll(() => reply(ann).textContent()).toBe('Only')
    const http = async (token: string, path: string, init: RequestInit = {}): Promise<number> => {
      const headers = { authorization: `Bearer ${token}`, ...(init.headers as object) }
      return (await fetch(`${httpUrl()}${path}`, { ...init, headers })).status
    }
    const streamPath = `/v1/stream/${stream}`
    const expectNoWrites = async (token: string, keys: readonly (string | null)[]) => {
      const client = await connectWith(token)
      for (const key of keys) {
        const record = { key, value: 'forged' }
        expect(await outcome(client.producer().send(topic, record))).toBe(denied)
        expect(await outcome(client.transaction(tx => tx.send(topic, record)))).toBe(denied)
        const init = { method: 'POST', body: JSON.stringify(record) }
        expect(await http(token, `/topics/${topic}/records`, init)).toBe(403)
      }
      expect(await outcome(client.stream(stream).append('forged'))).toBe(denied)
      expect(await outcome(client.stream(`${stream}x`).create())).toBe(denied)
      expect(await outcome(client.table('chat.members').put(`an/${room}`, 'x'))).toBe(denied)
      for (const headers of [{}, { 'stream-closed': 'true' }]) {
        expect(await http(token, streamPath, { method: 'POST', body: 'forged', headers })).toBe(403)
      }
      expect(await http(token, streamPath, { method: 'DELETE' })).toBe(403)
      return client
    }

    // Not a member.
    for (const action of ['token', 'invite', 'reply']) {
      expect(await status(an, action, { room, name: 'an', prompt: 'x' })).toBe(403)
    }
    for (const token of [await tokenFor(an), await tokenFor(an, await createRoom(an, 'Own'))]) {
      const client = await expectNoWrites(token, ['ann', 'an'])
      expect(await outcome(client.read(topic).opened())).toBe(denied)
      expect(await outcome(client.stream(stream).read().opened())).toBe(denied)
      expect(await outcome(client.table('chat.members').get(`ann/${room}`))).toBe(denied)
      expect(await outcome(client.table('chat.users').get('an'))).toBe(denied)
      expect(await http(token, streamPath)).toBe(403)
    }

    // A member.
    expect(await status(ann, 'invite', { room, name: 'an' })).toBe(200)
    const token = await tokenFor(an, room)
    expect(await http(token, streamPath)).toBe(200)
    const member = await expectNoWrites(token, ['ann', '@assistant', null])
    expect(await outcome(member.stream(stream).close())).toBe(denied)
    expect(await outcome(member.table('chat.presence').put(`${room}/ann`, ''))).toBe(denied)
    const pointer = JSON.stringify({ stream, user: 'ann', text: 'forged', outcome: 'complete' })
    const markup = '<img src=x onerror=alert(1)>'
    for (const value of [null, Uint8Array.of(255), pointer, markup]) {
      await member.producer().send(topic, { key: 'an', value })
    }

    // The user who asked may stop the reply, but not write it.
    await expectNoWrites(await tokenFor(ann, room), ['an', '@assistant'])

    backend.send(' mine')
    await expect.poll(() => texts(ann)).toEqual(['secret', 'Only mine', pointer, markup])
    const senders = await ann.locator('article b').allTextContents()
    expect(senders).toEqual(['ann', '@assistant', 'an', 'an'])
    backend.send(true)
  })

  it("keeps the input on a phone's screen, whatever a member sends", async () => {
    const phone = await signIn(url, 'cleo')
    onTestFinished(() => phone.context().close())
    await phone.setViewportSize({ width: 360, height: 640 })
    const room = await createRoom(phone, 'Phone')
    const anyTime = { 'message.timestamp.after.max.ms': String(Number.MAX_SAFE_INTEGER) }
    await admin.admin().alterTopic(`chat.room.${room}`, anyTime)
    const producer = (await connectWith(await tokenFor(phone, room))).producer()
    const values = ['x'.repeat(900_000), '\n'.repeat(2000), 'late']
    const timestamps = [0, Date.now(), Number.MAX_SAFE_INTEGER]
    for (const [i, value] of values.entries())
      await producer.send(`chat.room.${room}`, {
        key: 'cleo',
        value,
        timestamp: timestamps[i] ?? 0,
      })
    await expect.poll(() => texts(phone)).toEqual(values.map(value => value.slice(0, 2000)))
    expect(await phone.locator('article time').count()).toBe(2)
    const size = '[document.documentElement.scrollWidth, document.documentElement.scrollHeight]'
    expect(await phone.evaluate(size)).toEqual([360, 640])
    await submit(phone, 'Message', 'Hello', 'Send')
    await expect.poll(async () => (await texts(phone)).at(-1)).toBe('Hello')
    await phone.getByRole('link', { name: 'Rooms' }).click()
    await phone.getByRole('link', { name: 'Phone' }).waitFor()
  })

  it('rejects unsafe names, wrong passwords, other origins, and bans by other users', async () => {
    for (const name of ['@assistant', 'ann/', 'ann*', 'ann\n', '', ['ann']]) {
      expect(await status(an, 'signIn', { name, password: 'long enough' })).toBe(400)
    }
    expect(await status(an, 'signIn', { name: 'ann', password: 'not her password' })).toBe(401)
    expect(await status(ann, 'ban', { name: 'bob' }, httpUrl())).toBe(403)
    expect(await status(an, 'ban', { name: 'bob' })).toBe(403)
    expect(await status(bob, 'me', {})).toBe(200)
    expect(await ann.context().cookies()).toMatchObject([{ httpOnly: true, sameSite: 'Strict' }])
  })

  it('shows an invited user the room, its history in pages, and who is online', async () => {
    const room = await createRoom(ann, 'History')
    const history = Array.from({ length: 70 }, (_, i) => `message ${i}`)
    const producer = (await connectWith(await tokenFor(ann, room))).producer()
    const records = history.map(value => ({ topic: `chat.room.${room}`, key: 'ann', value }))
    await producer.sendBatch(records)
    await online(ann).toEqual(['ann'])
    await submit(ann, 'Invite a user', 'bob', 'Invite')
    await bob.getByRole('link', { name: 'History' }).click()
    for (const page of [ann, bob]) await online(page).toEqual(['ann', 'bob'])

    const older = bob.getByRole('button', { name: 'Older messages' })
    for (const count of [30, 60]) {
      await expect.poll(() => texts(bob)).toEqual(history.slice(-count))
      await older.click()
    }
    await expect.poll(() => texts(bob)).toEqual(history)
    await older.waitFor({ state: 'detached' })
    await submit(bob, 'Message', 'Hello', 'Send')
    await expect
      .poll(() => ann.locator('article').last().textContent())
      .toMatch(/^bob.*\d:\d\d.*Hello$/)

    await bob.goto('about:blank')
    await online(ann).toEqual(['ann'])
  })

  it('disconnects a banned user, tells them, and gives them no new token', async () => {
    const room = await createRoom(ann, 'Ban')
    expect(await status(ann, 'invite', { room, name: 'an' })).toBe(200)
    await an.getByRole('link', { name: 'Ban' }).click()
    await online(ann).toEqual(['an', 'ann'])
    const token = await tokenFor(an, room)
    const client = await connectWith(token)
    await submit(ann, 'Ban a user', 'an', 'Ban')
    await an.getByText('You are banned.').waitFor()
    expect(await seriousViolations(an)).toEqual([])
    await until(() => client.currentStatus.type === 'closed')
    for (const url of cluster.urls) {
      const connecting = () => connect(url, { token }).then(client => client.close())
      await expect.poll(() => outcome(connecting())).toBe('AUTHENTICATION_FAILED')
    }
    expect(await status(an, 'token', {})).toBe(403)
    expect(await status(an, 'token', { room })).toBe(403)
    expect(await status(an, 'signIn', { name: 'an', password: 'password of an' })).toBe(403)
  })

  it("does not run a stream's content on the broker's origin", async () => {
    const script = "localStorage.ran = 'yes'"
    const contents = { 'text/html': `<script>${script}</script>`, 'text/javascript': script }
    const page = await newPage()
    onTestFinished(() => page.context().close())
    // Unlike the console, this document has no Content-Security-Policy that would block the content anyway.
    const host = `${httpUrl()}/host`
    await page.route(host, route => route.fulfill({ contentType: 'text/html', body: '<body>' }))
    await page.goto(host)
    const headers = JSON.stringify({ authorization: `Bearer ${adminToken}` })
    await page.evaluate(`fetch('/session', { method: 'POST', headers: ${headers} })`)
    for (const [contentType, content] of Object.entries(contents)) {
      const stream = admin.stream(contentType)
      await stream.create({ contentType })
      await stream.pipeFrom([content])
      const path = `/v1/stream/${contentType}`
      // The cookie does grant access.
      await expect.poll(() => page.evaluate(`fetch('${path}').then(r => r.text())`)).toBe(content)
      for (const tag of ['script', 'iframe']) {
        const response = page.waitForResponse(`**${path}`)
        await page.evaluate(`new Promise(done => document.body.append(Object.assign(
          document.createElement('${tag}'), { src: '${path}', onload: done, onerror: done })))`)
        expect((await response).status()).toBe(403)
      }
      const download = page.waitForEvent('download')
      await page.evaluate(`location.assign('${path}')`)
      expect((await download).url()).toBe(`${httpUrl()}${path}`)
      expect(await page.evaluate('localStorage.ran')).toBeUndefined()
    }
  })
})

it.skipIf(isSkipped)('starts with one command, and cleans up after Ctrl-C', async () => {
  const temporary = createDirectory(directory)
  const env = { ...process.env, CHAT_PORT: '0', TMPDIR: temporary }
  const npm = spawn('npm', ['run', 'example:chat'], { cwd: rootDirectory, env, detached: true })
  const closed = once(npm, 'close')
  const dataDirectories = async () =>
    (await readdir(temporary)).filter(name => name.startsWith('logloom'))
  try {
    const page = await signIn(await printedUrl(npm), 'ann')
    onTestFinished(() => page.context().close())
    await createRoom(page, 'Lobby')
    await submit(page, 'Message', 'Who are you?', 'Ask the assistant')
    await expect.poll(() => reply(page).textContent()).toMatch(/^You asked: "Who are you\?" I/)
    expect(await dataDirectories()).toHaveLength(1)
  } finally {
    // A terminal signals the whole process group.
    if (npm.exitCode === null) process.kill(-(npm.pid as number), 'SIGINT')
    await closed
  }
  expect(await dataDirectories()).toEqual([])
})

function printedUrl(child: ChildProcess): Promise<string> {
  let output = ''
  for (const pipe of [child.stdout, child.stderr])
    pipe?.on('data', data => (output += String(data)))
  return until(() => {
    if (child.exitCode !== null) throw new Error(`the chat has exited: ${output}`)
    return /The chat is at (\S+) /.exec(output)?.[1]
  })
}

/** A page with its own cookies. */
async function newPage(): Promise<Page> {
  const page = await browser.page.context().browser()?.newPage()
  if (page === undefined) throw new Error('the browser has closed')
  page.setDefaultTimeout(120_000)
  return page
}

async function signIn(url: string, name: string): Promise<Page> {
  const page = await newPage()
  await page.goto(url)
  await page.getByLabel('Name').fill(name)
  await submit(page, 'Password', `password of ${name}`, 'Sign in')
  await page.getByText(`Signed in as ${name}`).waitFor()
  return page
}

async function submit(page: Page, label: string, text: string, button: string): Promise<void> {
  await page.getByLabel(label, { exact: true }).fill(text)
  await page.getByRole('button', { name: button, exact: true }).click()
}

/** @returns the room's id */
async function createRoom(page: Page, title: string): Promise<string> {
  await submit(page, 'New room', title, 'Create')
  await page.getByRole('heading', { name: title }).waitFor()
  return new URL(page.url()).hash.slice(1)
}

const reply = (page: Page) => page.locator('.reply > p')
const texts = (page: Page) => page.locator('article > p').allTextContents()
const online = (page: Page) =>
  expect.poll(() => page.getByLabel('Online').getByRole('listitem').allTextContents())
const outcome = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => 'ok',
    (error: LogloomError) => error.code,
  )
