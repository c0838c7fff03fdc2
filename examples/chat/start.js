// Starts the chat: a broker unless CHAT_BROKERS names a cluster, the backend, and a web server on loopback.

import { once } from 'node:events'
import { mkdtemp, readFile, rm } from 'node:fs/promises'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { build } from 'esbuild'
import { startBroker } from 'logloom'
import { connect } from 'logloom/client'
import { HttpError, openBackend } from './backend.js'

const path = name => fileURLToPath(new URL(name, import.meta.url))
const { CHAT_PORT = '8000', CHAT_MODEL = path('model.js') } = process.env
const bodyBytesMax = 16_384

const interrupted = new Promise(resolve => process.on('SIGINT', resolve).on('SIGTERM', resolve))
const cleanUps = []
try {
  const { brokers, token } = await findBrokers()
  const client = await connect(brokers, { token, clientId: 'chat-backend' })
  cleanUps.push(() => client.close())
  const { generateReply } = await import(pathToFileURL(CHAT_MODEL).href)
  const backend = await openBackend(client, generateReply)
  cleanUps.push(() => backend.close())
  const files = await bundlePage(brokers)
  const server = createServer((request, response) => void serve(request, response, files, backend))
  await once(server.listen(Number(CHAT_PORT), '127.0.0.1'), 'listening')
  cleanUps.push(() => server.close().closeAllConnections())
  const { port } = /** @type {import('node:net').AddressInfo} */ (server.address())
  console.log(`The chat is at http://127.0.0.1:${port}/ (Ctrl-C stops it)`)
  await interrupted
} finally {
  for (const cleanUp of cleanUps.reverse()) await cleanUp()
}

async function findBrokers() {
  const { CHAT_BROKERS: brokers, CHAT_TOKEN: token } = process.env
  if (brokers && token) return { brokers, token }
  if (brokers || token) throw new Error('set both CHAT_BROKERS and CHAT_TOKEN, or neither')
  const data = await mkdtemp(join(tmpdir(), 'logloom-chat-'))
  cleanUps.push(() => rm(data, { recursive: true }))
  const broker = await startBroker({ data, port: 0, authentication: 'required' })
  cleanUps.push(() => broker.close())
  return { brokers: broker.url, token: await readFile(join(data, 'admin.token'), 'utf8') }
}

async function bundlePage(brokers) {
  const { outputFiles } = await build({
    entryPoints: [path('page.jsx')],
    define: { BROKERS: JSON.stringify(brokers) },
    bundle: true,
    minify: true,
    write: false,
  })
  return new Map([
    ['/', ['text/html', await readFile(path('index.html'), 'utf8')]],
    ['/page.js', ['text/javascript', outputFiles[0].text]],
  ])
}

async function serve(request, response, files, backend) {
  const send = (status, type, body) =>
    response
      .writeHead(status, {
        'content-type': `${type}; charset=utf-8`,
        'content-security-policy': "script-src 'self'; frame-ancestors 'none'",
      })
      .end(body)
  if (files.has(request.url)) {
    send(200, ...files.get(request.url))
    return
  }
  try {
    send(200, 'application/json', JSON.stringify((await callApi(request, response, backend)) ?? {}))
  } catch (error) {
    if (!(error instanceof HttpError)) console.error(error)
    const { status, message } =
      error instanceof HttpError ? error : { status: 500, message: 'The server has failed.' }
    send(status, 'text/plain', message)
  }
}

/** Handles `POST /api/ACTION` with a JSON body. */
async function callApi(request, response, backend) {
  const { method, url, headers, socket } = request
  const action = /^\/api\/(\w+)$/.exec(url)?.[1] ?? ''
  const isKnown = ['signIn', 'me', ...Object.keys(backend.actions)].includes(action)
  if (method !== 'POST' || !isKnown) throw new HttpError(404, 'Not found.')
  // SameSite does not keep out pages on other ports of this host.
  const origins = ['127.0.0.1', 'localhost'].map(host => `http://${host}:${socket.localPort}`)
  if (!origins.includes(headers.origin)) throw new HttpError(403, 'Wrong origin.')
  if (!(Number(headers['content-length']) <= bodyBytesMax)) throw new HttpError(413, 'Too large.')
  const body = await json(request).then(Object, () => {
    throw new HttpError(400, 'Invalid JSON.')
  })
  if (action === 'signIn') {
    const session = await backend.signIn(body)
    response.setHeader('set-cookie', `chat=${session}; HttpOnly; SameSite=Strict; Path=/api`)
    return {}
  }
  const caller = await backend.authenticate(/(?:^|; )chat=(\w+)/.exec(headers.cookie)?.[1] ?? '')
  if (action === 'me') return { user: caller.user, isModerator: caller.isModerator }
  return backend.actions[action](caller, body)
}
