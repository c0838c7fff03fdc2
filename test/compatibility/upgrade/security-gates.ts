// What feature level 18 adds to ACLs, quotas and SCRAM, for rolling-upgrade.long.test.ts.

import { expect } from 'vitest'
import type { Frame } from '../../../wire/frames/frame.ts'
import { createAcls, deleteAcls } from '../../../wire/kafka/messages/security.ts'
import { connected } from '../../support/broker/core/snapshot/dump.ts'
import { sideOf } from '../../support/broker/kafka/side-of.ts'

const principal = 'User:gated'
export const read = { principal, resource: 'topic', name: 'in', operation: 'read' }
const password = {
  iterations: 4096,
  salt: Buffer.alloc(16, 1),
  saltedPassword: Buffer.alloc(32, 2),
}

export const gated: readonly (readonly [op: string, Frame])[] = [
  ['createAcls', { bindings: [{ ...read, host: '10.0.0.1' }] }],
  ['createAcls', { bindings: [{ ...read, operation: 'alterConfigs' }] }],
  ['createAcls', { bindings: [{ ...read, resource: 'transactionalId', operation: 'write' }] }],
  ['createAcls', { bindings: [{ ...read, resource: 'group', name: 'a group' }] }],
  ['deleteAcls', { filter: { principal, host: '10.0.0.2' } }],
  ['setClientQuota', { entity: { clientId: 'gated' }, quota: { producerByteRate: 9 } }],
  ['setScramCredential', { principal, mechanism: 'SCRAM-SHA-256', password }],
]

const call = (url: string, op: string, fields: Frame = {}): Promise<Frame> =>
  connected(url, connection => connection.call(op, fields))

/** Creates an ACL as a Kafka client, and deletes it again. @returns the error code, and the number deleted */
async function kafkaAcl(url: string, host: string): Promise<readonly unknown[]> {
  const side = sideOf({ broker: { port: Number(new URL(url).port) } })
  const resource = { resourceType: 2, resourceName: 'sums', patternType: 3 }
  const acls = [{ ...resource, principal, host, operation: 3, permissionType: 3 }]
  try {
    const created = await side.request(createAcls, { acls }, 3)
    const deleted = await side.request(deleteAcls, { filters: acls }, 3)
    return [created.results[0]?.errorCode, deleted.results[0]?.acls.length]
  } finally {
    side.close()
  }
}

export const securityGate = {
  async expectClosed([upgraded = '']: readonly string[]): Promise<void> {
    for (const [op, fields] of gated)
      await expect(call(upgraded, op, fields), op).rejects.toMatchObject({
        code: 'UNSUPPORTED_VERSION',
      })
    expect(await kafkaAcl(upgraded, '*')).toEqual([0, 1])
    expect(await kafkaAcl(upgraded, '10.0.0.1')).toEqual([35, 0])
  },
  async expectOpen([first = '', , last = '']: readonly string[]): Promise<void> {
    for (const [op, fields] of gated) await expect.poll(() => call(first, op, fields)).toBeDefined()
    expect(await kafkaAcl(first, '10.0.0.1')).toEqual([0, 1])
    expect((await call(last, 'listAcls', { filter: { principal } }))['bindings']).toHaveLength(4)
    expect((await call(last, 'listClientQuotas'))['quotas']).toHaveLength(1)
    expect((await call(last, 'listScramCredentials'))['credentials']).toHaveLength(1)
  },
}
