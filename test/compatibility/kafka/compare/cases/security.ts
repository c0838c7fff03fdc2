// ACLs, quotas, SCRAM credentials, and SASL on a listener without authentication.

import { setTimeout as sleep } from 'node:timers/promises'
import type { RequestOf } from '../../../../../wire/kafka/codec/api.ts'
import {
  alterClientQuotas,
  alterUserScramCredentials,
  createAcls,
  deleteAcls,
  describeAcls,
  describeClientQuotas,
  describeUserScramCredentials,
  saslAuthenticate,
  saslHandshake,
} from '../../../../../wire/kafka/messages/security.ts'
import type { Loose, Side } from '../../../../support/kafka/side.ts'
import { type Case, suite } from '../suite.ts'

type Acl = RequestOf<typeof createAcls>['acls'][number]

const any = 1

function aclOf(side: Side, change: Partial<Acl> = {}): Acl {
  return {
    resourceType: 2,
    resourceName: `${side.own}-topic`,
    patternType: 3,
    principal: `User:${side.own}`,
    host: '*',
    operation: 3,
    permissionType: 3,
    ...change,
  }
}

/** A filter for all ACLs of the case. */
const own = (side: Side, change: Loose<RequestOf<typeof describeAcls>> = {}) => ({
  resourceType: any,
  resourceName: null,
  patternType: any,
  principal: `User:${side.own}`,
  host: null,
  operation: any,
  permissionType: any,
  ...change,
})

/** Creates ACLs and waits until Kafka has propagated them. They propagate in order, so it waits for the last one. */
async function create(side: Side, acls: readonly Acl[], isCompared: boolean): Promise<void> {
  if (isCompared) await side.request(createAcls, { acls })
  else await side.prepare(createAcls, { acls }, 3)
  await propagated(side)
}

async function propagated(side: Side): Promise<void> {
  const principal = `User:${side.own}-last-${side.steps.length}`
  await side.prepare(createAcls, { acls: [aclOf(side, { principal })] }, 3)
  for (let tries = 0; tries < 200; tries++) {
    const { resources } = await side.prepare(describeAcls, own(side, { principal }), 3)
    if (resources.length > 0) break
    await sleep(10)
  }
}

function allowed(...changes: readonly Partial<Acl>[]): Case {
  return async side => {
    const acls = changes.map(change => aclOf(side, change))
    await create(side, acls, true)
    await side.request(describeAcls, own(side), 3)
  }
}

export const createAclsSuite = suite(createAcls, {
  'an entry': allowed({}),
  none: allowed(),
  'an entry twice': allowed({}, {}),
  'a prefix': allowed({ patternType: 4 }),
  'a group': allowed({ resourceType: 3 }),
  'the cluster': allowed({ resourceType: 4, resourceName: 'kafka-cluster', operation: 5 }),
  'a cluster of another name': allowed({ resourceType: 4, operation: 5 }),
  'a transactional id': allowed({ resourceType: 5, operation: 4 }),
  'all operations': allowed({ operation: 2 }),
  'a host': allowed({ host: '10.0.0.1' }),
  'an operation that the resource does not have': allowed({ resourceType: 3, operation: 4 }),
  'any operation': allowed({ operation: any }),
  'any resource': allowed({ resourceType: any }),
  'a filter-only pattern type': allowed({ patternType: 2 }),
  'no name': allowed({ resourceName: '' }),
  'a principal without a type': allowed({ principal: 'somebody' }),
  'a denial': allowed({ permissionType: 2 }),
  'a range of hosts': allowed({ host: '10.0.0.0/8' }, { host: '2001:db8::/32' }),
  'a host name': allowed({ host: 'app.example' }),
  'each operation': allowed(...Array.from({ length: 14 }, (_, i) => ({ operation: 2 + i }))),
  'a delegation token': allowed({ resourceType: 6, operation: 8 }),
  'a user': allowed({ resourceType: 7, operation: 13 }),
  'a name that no topic can have': allowed({ resourceName: 'orders *' }),
})

const found =
  (change: Loose<RequestOf<typeof describeAcls>>): Case =>
  async side => {
    const acls = [aclOf(side), aclOf(side, { operation: 4 }), aclOf(side, { patternType: 4 })]
    await create(side, acls, false)
    await side.request(describeAcls, own(side, change))
    await side.request(deleteAcls, { filters: [own(side, change)] }, 3)
  }

export const describeAclsSuite = suite(describeAcls, {
  'all of a principal': found({}),
  'one operation': found({ operation: 4 }),
  'one pattern': found({ patternType: 4 }),
  'ACLs that match a name': async side =>
    found({ resourceType: 2, resourceName: `${side.own}-topic-7`, patternType: 2 })(side),
  denials: found({ permissionType: 2 }),
  'an unknown principal': found({ principal: 'User:nobody-at-all' }),
  'a type that does not exist': found({ resourceType: 99 }),
  'an operation that does not exist': found({ operation: 99 }),
})

export const deleteAclsSuite = suite(deleteAcls, {
  'all of a principal': async side => {
    await create(side, [aclOf(side)], false)
    await side.request(deleteAcls, { filters: [own(side)] })
    await side.request(deleteAcls, { filters: [own(side)] })
  },
  'no filters': side => side.request(deleteAcls, { filters: [] }),
  'a type that does not exist': side =>
    side.request(deleteAcls, { filters: [own(side, { resourceType: 99 })] }),
})

interface Limit {
  readonly key?: string
  readonly value?: number
  readonly remove?: boolean
}

function limited(limit: Limit, entityType = 'user', validateOnly = false): Case {
  return async side => {
    const entity = [{ entityType, entityName: `${side.own}-user` }]
    const value = { key: 'producer_byte_rate', value: 5000, remove: false, ...limit }
    const entries = [{ entity, values: [value] }]
    const response = await side.request(alterClientQuotas, { entries, validateOnly })
    const isSet = response.entries[0]?.errorCode === 0 && !validateOnly && !value.remove
    const components = [{ entityType, matchType: 0, match: `${side.own}-user` }]
    await side.requestUntil(
      describeClientQuotas,
      { components, strict: false },
      1,
      ({ entries }) => (entries?.length ?? 0) === (isSet ? 1 : 0),
    )
    const values = [{ ...value, value: 0, remove: true }]
    await side.prepare(alterClientQuotas, { entries: [{ entity, values }], validateOnly }, 1)
  }
}

export const alterClientQuotasSuite = suite(alterClientQuotas, {
  'a rate for a user': limited({}),
  'a rate, validate only': limited({}, 'user', true),
  'removing a rate': limited({ remove: true }),
  'a rate for a client id': limited({}, 'client-id'),
  'a rate for another entity type': limited({}, 'dog'),
  'an unknown rate': limited({ key: 'dogs_per_second' }),
  'a request percentage': limited({ key: 'request_percentage', value: 50 }),
  'a rate of 0': limited({ value: 0 }),
  'a rate below 0': limited({ value: -1 }),
  'a mutation rate': limited({ key: 'controller_mutation_rate', value: 0.5 }, 'client-id'),
  'a connection rate for a user': limited({ key: 'connection_creation_rate' }),
  'combined entities': async side => {
    const user = { entityType: 'user', entityName: `${side.own}-user` }
    const entities = [[user], [user, { entityType: 'client-id', entityName: null }]]
    const entriesOf = (remove: boolean) =>
      entities.map(entity => ({
        entity,
        values: [{ key: 'consumer_byte_rate', value: 7000, remove }],
      }))
    await side.prepare(alterClientQuotas, { entries: entriesOf(false), validateOnly: false }, 1)
    const components = [{ entityType: 'user', matchType: 0, match: user.entityName }]
    // The entries of the other response have no defined order.
    const only = { components, strict: true }
    await side.requestUntil(describeClientQuotas, only, 1, ({ entries }) => entries?.length === 1)
    const { entries } = await side.prepare(describeClientQuotas, { components, strict: false }, 1)
    side.note('DescribeClientQuotas', { entries: entries?.length })
    await side.prepare(alterClientQuotas, { entries: entriesOf(true), validateOnly: false }, 1)
  },
  'no entries': side => side.request(alterClientQuotas, { entries: [], validateOnly: false }),
})

const quotasOf =
  (entityType: string, matchType: number, match: string | null): Case =>
  side =>
    side.request(describeClientQuotas, {
      components: [{ entityType, matchType, match }],
      strict: false,
    })

export const describeClientQuotasSuite = suite(describeClientQuotas, {
  'an unknown user': quotasOf('user', 0, 'nobody-at-all'),
  'the default': quotasOf('user', 1, null),
  'a type that does not exist': quotasOf('dog', 0, 'bello'),
  'a match that does not exist': quotasOf('user', 9, null),
  'a user without a name': quotasOf('user', 0, null),
})

export const describeUserScramCredentialsSuite = suite(describeUserScramCredentials, {
  'an unknown user': side =>
    side.request(describeUserScramCredentials, { users: [{ name: 'nobody-at-all' }] }),
  'a user twice': side =>
    side.request(describeUserScramCredentials, { users: [{ name: 'nobody' }, { name: 'nobody' }] }),
  'all users': side => side.request(describeUserScramCredentials, { users: null }),
})

type Upsertion = RequestOf<typeof alterUserScramCredentials>['upsertions'][number]

function upserted(...changes: readonly Partial<Upsertion>[]): Case {
  return async side => {
    const name = `${side.own}-user`
    const password = {
      iterations: 4096,
      salt: Buffer.alloc(16, 1),
      saltedPassword: Buffer.alloc(32, 2),
    }
    const upsertions = changes.map(change => ({ name, mechanism: 1, ...password, ...change }))
    const { users } = await side.request(alterUserScramCredentials, { deletions: [], upsertions })
    if (users[0]?.errorCode !== 0) return
    await side.requestUntil(
      describeUserScramCredentials,
      { users: [{ name }] },
      0,
      each => each.users[0]?.errorCode === 0,
    )
    await side.request(alterUserScramCredentials, {
      deletions: [{ name, mechanism: 1 }],
      upsertions: [],
    })
  }
}

export const alterUserScramCredentialsSuite = suite(alterUserScramCredentials, {
  'a password': upserted({}),
  'the most iterations': upserted({ iterations: 16_384 }),
  'too many iterations': upserted({ iterations: 16_385 }),
  'too few iterations': upserted({ iterations: 4095 }),
  'no name': upserted({ name: '' }),
  'an unknown mechanism': upserted({ mechanism: 9 }),
  'both mechanisms': upserted({}, { mechanism: 2 }),
  'a password that does not exist': side =>
    side.request(alterUserScramCredentials, {
      deletions: [{ name: 'nobody', mechanism: 1 }],
      upsertions: [],
    }),
  none: side => side.request(alterUserScramCredentials, { deletions: [], upsertions: [] }),
})

export const saslHandshakeSuite = suite(saslHandshake, {
  'on a listener without SASL': side => side.request(saslHandshake, { mechanism: 'PLAIN' }),
})

export const saslAuthenticateSuite = suite(saslAuthenticate, {
  'on a listener without SASL': side =>
    side.request(saslAuthenticate, { authBytes: Buffer.from('\0user\0password') }),
})
