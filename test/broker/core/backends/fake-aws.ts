// AWS's credential services on one loopback port: STS, the SSO portal, the container endpoint and EC2's IMDSv2. Each
// requires its proof of identity. The n-th credentials that they issue have the key `TEMP-n` and expire in n hours.

import { createServer, type IncomingMessage, type RequestListener } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import type { Issued } from '../../../support/broker/core/security/certificates.ts'
import type { FakeResponse } from '../../../support/loglets/s3/fake-s3.ts'

export interface FakeAws {
  readonly url: string
  /** The web identity, SSO or container token that is currently valid. */
  token: string
  issued: number
  /** Replaces all responses. */
  failure: FakeResponse | undefined
  close(): Promise<void>
}

export const roleArn = 'arn:aws:iam::123456789012:role/logloom'
/** The key that may assume the role. */
export const baseKeyId = 'BASE-ID'
const imdsRoles = '/latest/meta-data/iam/security-credentials/'
const imdsToken = 'imds-secret'

export async function startFakeAws(tls?: Issued): Promise<FakeAws> {
  const listener: RequestListener = (request, response) =>
    void text(request).then(form => {
      const { status, body } = fake.failure ?? respond(fake, request, new URLSearchParams(form))
      return response.writeHead(status).end(body)
    })
  const server = tls === undefined ? createServer(listener) : createTlsServer(tls, listener)
  await new Promise<void>(resolve => server.listen(0, '127.0.0.1', resolve))
  const fake: FakeAws = {
    url: `${tls === undefined ? 'http' : 'https'}://127.0.0.1:${(server.address() as AddressInfo).port}`,
    token: 'first-secret',
    issued: 0,
    failure: undefined,
    close: async () => {
      server.closeAllConnections()
      await new Promise(resolve => server.close(resolve))
    },
  }
  return fake
}

function respond(fake: FakeAws, request: IncomingMessage, form: URLSearchParams): FakeResponse {
  const { headers, method, url = '' } = request
  const ok = (body: string): FakeResponse => ({ status: 200, body })
  const issue = (): Record<'AccessKeyId' | 'SecretAccessKey' | 'Token' | 'Expiration', string> => ({
    AccessKeyId: `TEMP-${++fake.issued}`,
    SecretAccessKey: 'temporary-secret',
    Token: 'session-secret',
    Expiration: new Date(Date.now() + fake.issued * 3_600_000).toISOString(),
  })
  const action = form.get('Action')
  if (action !== null) {
    const isProven =
      action === 'AssumeRole'
        ? headers.authorization?.includes(`Credential=${baseKeyId}/`)
        : form.get('WebIdentityToken') === fake.token
    if (!isProven || form.get('RoleArn') !== roleArn) {
      const error = `<Code>AccessDenied</Code><Message>Not authorized to perform sts:${action}</Message>`
      return { status: 403, body: `<ErrorResponse><Error>${error}</Error></ErrorResponse>` }
    }
    const { Token, ...rest } = issue()
    const fields = Object.entries({ ...rest, SessionToken: Token })
    const credentials = fields.map(([name, value]) => `<${name}>${value}</${name}>`).join('')
    const result = `<${action}Result><Credentials>${credentials}</Credentials></${action}Result>`
    return ok(`<${action}Response>${result}</${action}Response>`)
  }
  if (url.startsWith('/federation/') && headers['x-amz-sso_bearer_token'] === fake.token) {
    const { AccessKeyId, SecretAccessKey, Token, Expiration } = issue()
    const roleCredentials = {
      accessKeyId: AccessKeyId,
      secretAccessKey: SecretAccessKey,
      sessionToken: Token,
      expiration: Date.parse(Expiration),
    }
    return ok(JSON.stringify({ roleCredentials }))
  }
  if (url === '/container' && headers.authorization === fake.token)
    return ok(JSON.stringify(issue()))
  if (url === '/latest/api/token' && method === 'PUT') return ok(imdsToken)
  if (url.startsWith(imdsRoles) && headers['x-aws-ec2-metadata-token'] === imdsToken)
    return ok(url === imdsRoles ? 'logloom' : JSON.stringify(issue()))
  return { status: 401, body: '{"message":"Unauthorized"}' }
}
