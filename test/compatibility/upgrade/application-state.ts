// What feature level 20 stores, as plain values: ZooKeeper's nodes, and the tree of the verifiable topic `audit`.

import { createPrivateKey } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { ZooKeeperClient } from '../../support/broker/applications/zookeeper/client.ts'
import { dumpTree } from '../../support/broker/applications/zookeeper/dump-tree.ts'
import { connected } from '../../support/broker/core/snapshot/dump.ts'

export interface ApplicationState {
  /** See `dumpTree`, with longs as strings. */
  readonly nodes: Readonly<Record<string, unknown>>
  /** The size and the root hash. The origin is left out, because a copy of the data gets a new one. */
  readonly tree: readonly string[]
}

/** Written by write-application-fixtures.ts. */
export interface ApplicationFixture {
  readonly snapshot: ApplicationState
  readonly killed: ApplicationState
  /** The session that owns the ephemeral node, with its password in hexadecimal. */
  readonly session: { readonly id: string; readonly password: string }
}

export async function applicationStateOf(
  url: string,
  zk: ZooKeeperClient,
): Promise<ApplicationState> {
  const { checkpoint } = await connected(url, connection =>
    connection.call('fetchCheckpoint', { topic: 'audit', partition: 0 }),
  )
  const text = JSON.stringify(await dumpTree(zk), (_, value: unknown) =>
    typeof value === 'bigint' ? String(value) : value,
  )
  return { nodes: JSON.parse(text), tree: String(checkpoint).split('\n').slice(1, 3) }
}

/** Writes the Ed25519 key whose seed is all zeros. @returns its path */
export function writeFixtureKey(directory: string): string {
  const pkcs8Prefix = Buffer.from('302e020100300506032b657004220420', 'hex')
  const key = Buffer.concat([pkcs8Prefix, Buffer.alloc(32)])
  const privateKey = createPrivateKey({ key, format: 'der', type: 'pkcs8' })
  const path = join(directory, 'fixture.key')
  writeFileSync(path, privateKey.export({ type: 'pkcs8', format: 'pem' }), { mode: 0o600 })
  return path
}
