// Authentication: tries invalid tokens with each authentication method, tokens in URLs, and foreign origins. Then it
// searches the broker's logs and responses for leaked tokens. The ACL matrix (test/broker/core/security/) covers
// authorization.

import { WebSocket } from 'ws'
import { JwtIssuer } from '../../support/broker/core/security/jwt-issuer.ts'
import { SecureBroker } from '../../support/broker/core/security/secure-broker.ts'
import { wrongTokens } from '../../support/broker/core/security/wrong-tokens.ts'
import { RawClient } from '../../support/broker/gateway/raw-client.ts'
import { type Suite, type SuiteResult, suiteMain } from './suite.ts'

/** Whether the client was accepted, and the response that it received. */
interface Outcome {
  readonly letIn: boolean
  readonly response: string
}

const foreignOrigins = [
  'https://evil.example',
  'null',
  'http://localhost.evil.example',
  'file://',
  'https://127.0.0.1.evil.example',
]
const queries = (token: string): readonly string[] => [
  `/?token=${token}`,
  `/?access_token=${token}`,
  `/?a=b&api_key=${token}`,
  `/metrics?authorization=${token}`,
]

export const run: Suite = async ({ form, seed }): Promise<SuiteResult> => {
  const startedMs = performance.now()
  const issuer = await JwtIssuer.start()
  const broker = await SecureBroker.start({
    jwtJwksUrl: issuer.url,
    jwtIssuer: issuer.name,
    jwtAudience: [issuer.audience],
    jwtClockToleranceMs: 0,
  })
  const counts = { attempted: 0, refused: 0, letIn: 0, leaks: 0 }
  const responses: string[] = []
  const secrets = new Set([broker.adminToken])
  const note = ({ letIn, response: text }: Outcome): void => {
    counts.attempted++
    counts[letIn ? 'letIn' : 'refused']++
    responses.push(text)
  }
  const wrong = wrongTokens(issuer, async () => (await broker.connect()).admin())
  for (let round = 0; round < (form === 'short' ? 1 : 10); round++) {
    const attempts = wrong.map(async ({ make }) => {
      const token = await make()
      secrets.add(token)
      const methods = [byHello, bySubprotocol, byHttp].map(async method =>
        note(await method(broker, token)),
      )
      await Promise.all(methods)
    })
    await Promise.all(attempts)
    for (const origin of foreignOrigins) note(await byOrigin(broker, origin))
    for (const path of queries(broker.adminToken)) note(await byUrl(broker, path))
    note(await byHello(broker, undefined))
    note(await byAuthenticate(broker, await issuer.token({ subject: 'mallory' })))
  }
  // Positive control: a suite that cannot authenticate even with a valid token proves nothing.
  const valid = [await byHello(broker, broker.adminToken), await byHttp(broker, broker.adminToken)]
  const everything = [...responses, ...broker.logged].join('\n')
  for (const secret of secrets)
    if (secret.length > 20 && everything.includes(secret)) counts.leaks++
  await broker.close()
  await issuer.close()
  const canGetIn = valid.every(({ letIn }) => letIn)
  return {
    name: 'authentication',
    command: `node dist/test/chaos/reliability/authentication.js --seed ${seed}`,
    seconds: Math.round((performance.now() - startedMs) / 1000),
    counts: {
      ...counts,
      kinds: wrong.length,
      rightLetIn: valid.filter(({ letIn }) => letIn).length,
    },
    figures: {},
    passed: counts.letIn === 0 && counts.leaks === 0 && counts.attempted > 60 && canGetIn,
  }
}

async function byHello({ url }: SecureBroker, token: string | undefined): Promise<Outcome> {
  const client = await RawClient.dial(url)
  return sendHello(client, token === undefined ? {} : { auth: { token } })
}

async function bySubprotocol({ url }: SecureBroker, token: string): Promise<Outcome> {
  const encoded = Buffer.from(token).toString('base64url')
  const ws = new WebSocket(url, ['logloom', `logloom.auth.${encoded}`])
  const opened = new Promise<boolean>(resolve => {
    ws.once('open', () => resolve(true))
    ws.once('error', () => resolve(false))
  })
  if (!(await opened)) return { letIn: false, response: '' }
  const client = RawClient.over(ws)
  const { letIn, response } = await sendHello(client, {})
  return { letIn, response: `${ws.protocol} ${response}` }
}

async function sendHello(client: RawClient, fields: Record<string, unknown>): Promise<Outcome> {
  const reply = await client
    .request('hello', { protocol: 1, client: 'stranger', ...fields })
    .catch((error: Error) => ({ error: error.message }))
  const letIn = reply['error'] === undefined
  if (letIn) await client.close()
  return { letIn, response: JSON.stringify([reply, letIn ? '' : await client.closed]) }
}

async function byAuthenticate({ url, adminToken }: SecureBroker, token: string): Promise<Outcome> {
  const client = await RawClient.dial(url)
  await client.call('hello', { protocol: 1, client: 'stranger', auth: { token: adminToken } })
  const reply = await client.request('authenticate', { auth: { token } })
  await client.close()
  return { letIn: reply['error'] === undefined, response: JSON.stringify(reply) }
}

function byHttp(broker: SecureBroker, token: string): Promise<Outcome> {
  return byUrl(broker, '/metrics', { authorization: `Bearer ${token}` })
}

async function byUrl(
  { httpUrl }: SecureBroker,
  path: string,
  headers: Record<string, string> = {},
): Promise<Outcome> {
  const response = await fetch(httpUrl + path, { headers })
  const text = `${JSON.stringify([...response.headers])} ${await response.text()}`
  return { letIn: response.status === 200, response: text }
}

async function byOrigin({ url, adminToken }: SecureBroker, origin: string): Promise<Outcome> {
  try {
    const client = await RawClient.dial(url, { origin })
    return await sendHello(client, { auth: { token: adminToken } })
  } catch (error) {
    return { letIn: false, response: String(error) }
  }
}

await suiteMain(import.meta.url, run)
