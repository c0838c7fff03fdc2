// The ACL matrix (acl-rows.ts) has every operation, and listings show only what may be described.
// test/chaos/reliability/acl-matrix.ts tries each cell.

import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { applications } from '../../../../broker/applications/index.ts'
import { resolveSettings } from '../../../../broker/applications/settings.ts'
import { GatewayStats } from '../../../../broker/core/stats/stats.ts'
import { startApplications } from '../../../../broker/gateway/application.ts'
import { startBroker } from '../../../../broker/index.ts'
import type { ServiceContext } from '../../../../broker/service/context.ts'
import { AclMatrix } from '../../../support/broker/core/security/acl-matrix.ts'
import { alice, elsewhere, rows } from '../../../support/broker/core/security/acl-rows.ts'
import type { Frame } from '../../../support/broker/gateway/raw-client.ts'

let matrix: AclMatrix

beforeAll(async () => {
  matrix = await AclMatrix.start()
})

afterAll(() => matrix.close())

describe('the matrix', () => {
  it('has every operation', async () => {
    const other = await startBroker({ loglet: 'memory', port: 0 })
    await other.close()
    const context = {
      broker: other.broker,
      stats: new GatewayStats(1),
      settings: resolveSettings({}),
    } as unknown as ServiceContext
    const known = Object.keys(startApplications(applications, context).operations).sort()
    const listings = ['listTopics', 'listTables', 'listGroups']
    // `sql` rejects all scoped tokens, whatever their grants: see test/broker/applications/sql/server.test.ts.
    expect([...new Set([...rows.map(({ op }) => op), ...listings, 'sql'])].sort()).toEqual(known)
  })
})

describe('listings', () => {
  const visible = { topic: 'shown', group: 'seen' }
  /** Bindings that do or do not allow describing the listed resource. */
  const columns: readonly (readonly [string, boolean, readonly Frame[]])[] = [
    ['allowed exactly', true, [{}]],
    ['allowed by prefix', true, [{ pattern: 'prefixed', prefix: true }]],
    ['allowed by *', true, [{ name: '*' }]],
    ['allowed for all principals', true, [{ principal: 'User:*' }]],
    ['implied by read', true, [{ operation: 'read' }]],
    ['no rule', false, []],
    ['wrong resource', false, [{ name: 'other' }]],
    ['denied', false, [{}, { permission: 'deny' }]],
    ['denied by *', false, [{}, { permission: 'deny', name: '*' }]],
  ]
  it.each([
    ['listTopics', 'topics', 'topic', 'topic'],
    ['listTables', 'tables', 'topic', 'table'],
    ['describeJobs', 'queues', 'topic', 'topic'],
    ['listGroups', 'groups', 'group', 'group'],
  ] as const)('%s: what may be described', async (op, list, resource, field) => {
    await matrix.admin.call('createTable', { table: 'shown', ifNotExists: true })
    const offsets = [{ topic: 'shown', partition: 0, offset: 0 }]
    await matrix.admin.call('commitOffsets', { group: 'seen', offsets })
    await matrix.admin.call('openJobs', { topic: 'queue' })
    const name = op === 'describeJobs' ? 'queue' : visible[resource]
    const listed = async (): Promise<boolean> =>
      ((await matrix.alice.call(op))[list] as Frame[]).some(each => each[field] === name)
    for (const [column, shown, rules] of columns) {
      const bindings = rules.map(({ prefix, ...more }) => ({
        principal: alice,
        resource,
        name: prefix === true ? name.slice(0, 2) : name,
        operation: 'describe',
        ...more,
      }))
      if (bindings.length > 0) await matrix.admin.call('createAcls', { bindings })
      expect(await listed(), `${op}, ${column}`).toBe(shown)
      for (const principal of [alice, 'User:*'])
        await matrix.admin.call('deleteAcls', { filter: { principal } })
    }
    await matrix.admin.call('createAcls', {
      bindings: [{ principal: alice, resource, name, operation: 'describe' }],
    })
    await matrix.narrow(matrix.alice, [elsewhere])
    expect(await listed(), `${op}, scope too narrow`).toBe(false)
    await matrix.alice.call('authenticate', { auth: { token: matrix.aliceKey } })
    await matrix.admin.call('deleteAcls', { filter: { principal: alice } })
  })
})
