// The state that feature level 18 adds to a fixture, and how a broker reports it.

import { connected } from '../../support/broker/core/snapshot/dump.ts'
import { withSide } from '../../support/broker/kafka/side-of.ts'
import { groupConfigOf, setGroupConfig } from '../../support/kafka/share-steps.ts'

const principal = 'User:carol'
const group = 'orders – Zürich/1'

export async function writeKafkaState(url: string): Promise<void> {
  await connected(url, async connection => {
    const offsets = [{ topic: 'orders', partition: 0, offset: 2 }]
    await connection.call('commitOffsets', { group, offsets })
    const bindings = [
      { principal, resource: 'group', name: group, operation: 'read', host: '192.0.2.7' },
      { principal, resource: 'topic', name: 'orders', operation: 'alterConfigs' },
      { principal, resource: 'transactionalId', name: 'carol', operation: 'write' },
    ]
    await connection.call('createAcls', { bindings })
    const entity = { principal, clientId: 'importer' }
    await connection.call('setClientQuota', { entity, quota: { producerByteRate: 50_000 } })
    await connection.call('setScramCredential', {
      principal,
      mechanism: 'SCRAM-SHA-256',
      password: {
        iterations: 4096,
        salt: Buffer.alloc(16, 1),
        saltedPassword: Buffer.alloc(32, 2),
      },
    })
  })
  const config = { 'share.auto.offset.reset': 'earliest' }
  const errorCode = await withSide(url, side => setGroupConfig(side, 'configured', config))
  if (errorCode !== 0) throw new Error(`setting a group config failed with error code ${errorCode}`)
}

/** What `contentsOf` does not report, since earlier releases do not have it. */
export function kafkaStateOf(url: string): Promise<unknown> {
  return connected(url, async connection => ({
    clientQuotas: (await connection.call('listClientQuotas'))['quotas'],
    scramCredentials: (await connection.call('listScramCredentials'))['credentials'],
    groupConfig: await withSide(url, side => groupConfigOf(side, 'configured')),
  }))
}
