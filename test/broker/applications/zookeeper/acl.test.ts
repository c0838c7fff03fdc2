import { expect, it } from 'vitest'
import { type Acl, allows } from '../../../../broker/applications/zookeeper/state/acl.ts'
import { perms } from '../../../support/broker/applications/zookeeper/requests.ts'

it('evaluates each ACL once for a multi that alternates between nodes, and again for another client', () => {
  let reads = 0
  const aclOf = (id: string): Acl => [
    {
      perms: perms.read,
      scheme: 'ip',
      get id() {
        reads++
        return id
      },
    },
  ]
  const acls = [aclOf('10.0.0.0/8'), aclOf('192.168.0.1')]
  const check = (identities: readonly string[]): boolean[] =>
    acls.map(acl => allows(acl, perms.read, identities))
  const identities = ['ip:10.1.2.3']
  expect(check(identities)).toEqual([true, false])
  reads = 0
  expect(check(identities)).toEqual([true, false])
  expect(reads).toBe(0)
  expect(check(['ip:192.168.0.1'])).toEqual([false, true])
})
