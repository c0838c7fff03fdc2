// A broker that requires authentication, with raw Kafka connections for any principal.

import { expect, onTestFinished } from 'vitest'
import type { StartBrokerOptions } from '../../../../broker/index.ts'
import type { Connection } from '../../../../client/connection/connection.ts'
import { openConnection } from '../../../../client/connection/open-connection.ts'
import type { Admin } from '../../../../client/index.ts'
import { saslAuthenticate, saslHandshake } from '../../../../wire/kafka/messages/security.ts'
import type { Side } from '../../kafka/side.ts'
import { SecureBroker } from '../core/security/secure-broker.ts'
import { sideOf } from './side-of.ts'

export interface SecureCluster {
  readonly broker: SecureBroker
  readonly port: number
  readonly admin: Admin
  /** Authenticated with the admin token. */
  readonly root: Side
  readonly tokenOf: (user: string) => Promise<string>
  readonly login: (token: string) => Promise<Side>
}

/** Everything is closed when the test finishes. The topic `t` exists. */
export async function secureCluster(options: StartBrokerOptions = {}): Promise<SecureCluster> {
  const broker = await SecureBroker.start({ drainMs: 0, ...options })
  onTestFinished(() => broker.close())
  const port = broker.running?.port ?? 0
  const admin = (await broker.connect()).admin()
  await admin.createTopic('t', { partitions: 1 })
  const login = async (token: string): Promise<Side> => {
    const side = sideOf({ broker: { port } })
    onTestFinished(() => side.close())
    await side.request(saslHandshake, { mechanism: 'PLAIN' }, 1)
    const authBytes = Buffer.from(`\0token\0${token}`)
    expect(await side.request(saslAuthenticate, { authBytes }, 2)).toMatchObject({ errorCode: 0 })
    return side
  }
  const tokenOf = async (user: string): Promise<string> =>
    (await admin.createToken({ principal: `User:${user}` })).token
  return { broker, port, admin, root: await login(broker.adminToken), tokenOf, login }
}

/** A raw connection of the native protocol, which is closed when the test finishes. */
export async function connectionTo(
  broker: SecureBroker,
  token = broker.adminToken,
): Promise<Connection> {
  const connection = await openConnection(broker.url, { token })
  onTestFinished(() => connection.close())
  return connection
}
