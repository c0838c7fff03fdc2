// A broker with an application's backend, which mints tokens for its end users.

import { onTestFinished } from 'vitest'
import type { StartBrokerOptions } from '../../../../../broker/index.ts'
import type { Admin, ScopeGrant } from '../../../../../client/index.ts'
import { RawClient } from '../../gateway/raw-client.ts'
import { type SecureCluster, secureCluster } from '../../kafka/secure-cluster.ts'

export interface Application extends SecureCluster {
  /** Authenticated as `User:app`, which may do anything with topics and groups. */
  readonly backend: Admin
  readonly key: string
  readonly mint: (subject: string, grants?: readonly ScopeGrant[]) => Promise<string>
  /** @throws the error of `hello` */
  readonly dial: (token: string) => Promise<RawClient>
}

export const denied = { code: 'AUTHORIZATION_FAILED' }
export const rejected = { code: 'AUTHENTICATION_FAILED' }

export const chat = (name = 't'): ScopeGrant => ({
  resource: 'topic',
  pattern: 'literal',
  name,
  operations: ['read', 'write'],
})

/** Everything is closed when the test finishes. The topic `t` exists. */
export async function application(options: StartBrokerOptions = {}): Promise<Application> {
  const cluster = await secureCluster(options)
  const { admin, broker, tokenOf } = cluster
  await admin.createAcls([
    ...(['read', 'write', 'create'] as const).map(
      operation => ({ principal: 'User:*', resource: 'topic', name: '*', operation }) as const,
    ),
    { principal: 'User:*', resource: 'group', name: '*', operation: 'read' },
  ])
  const key = await tokenOf('app')
  const backend = (await broker.connect(key)).admin()
  return {
    ...cluster,
    backend,
    key,
    mint: async (subject, grants = [chat()]) =>
      (await backend.mintToken({ subject, grants })).token,
    dial: async token => {
      const raw = await RawClient.dial(broker.url)
      onTestFinished(() => raw.ws.terminate())
      const { error } = await raw.request('hello', { protocol: 1, client: 't', auth: { token } })
      if (error !== undefined) throw Object.assign(new Error('hello failed'), error)
      return raw
    },
  }
}
