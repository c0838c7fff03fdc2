// What ACLs mean: by default what they did in release 0.6.0, and with `strictAcls` what they do in Kafka.

import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import {
  type AclBinding,
  isLegacyBinding,
  matches,
  operationsOn,
} from '../../../../broker/core/security/acl.ts'
import { type Access, Authorizer } from '../../../../broker/core/security/authorizer.ts'
import { readBinding } from '../../../../broker/core/security/check-binding.ts'
import type { AclOperation } from '../../../../broker/core/security/grant.ts'
import { testSeed } from '../../../support/seed.ts'

const alice = { name: 'User:alice', mechanism: 'api-key', superUser: false } as const

function accessOf(
  bindings: readonly AclBinding[],
  address = '10.0.0.1',
  strictAcls = false,
): Access {
  const authorizer = new Authorizer({ aclVersion: 1, acls: () => bindings }, [], { strictAcls })
  return authorizer.accessOf(alice, address) as Access
}

const rule = (more: Partial<AclBinding> = {}): AclBinding => ({
  principal: alice.name,
  permission: 'allow',
  resource: 'topic',
  pattern: 'literal',
  name: 'a',
  operation: 'read',
  ...more,
})

/** The rules of 0.6.0, which checked `describe` or `alter` where a narrower operation is checked now. */
function allowedBefore(
  bindings: readonly AclBinding[],
  resource: string,
  name: string,
  now: string,
): boolean {
  const operation = now === 'clusterAction' ? 'alter' : now.replace('Configs', '')
  const applying = bindings.filter(
    each =>
      [alice.name, 'User:*'].includes(each.principal) &&
      each.resource === resource &&
      (each.pattern === 'prefixed' ? name.startsWith(each.name) : [name, '*'].includes(each.name)),
  )
  if (applying.some(each => each.permission === 'deny' && each.operation === operation))
    return false
  return applying.some(
    each =>
      each.permission === 'allow' &&
      (each.operation === operation || (operation === 'describe' && each.operation !== 'create')),
  )
}

describe('ACLs of 0.6.0', () => {
  const names = { topic: ['a', 'ab', 'b'], group: ['a', 'ab', 'b'], cluster: ['logloom'] } as const
  const resources = ['topic', 'group', 'cluster'] as const
  const stored = fc
    .constantFrom(...resources)
    .chain(resource =>
      fc.record({
        principal: fc.constantFrom(alice.name, 'User:*', 'User:bob'),
        permission: fc.constantFrom('allow', 'allow', 'deny'),
        resource: fc.constant(resource),
        pattern: fc.constantFrom('literal', resource === 'cluster' ? 'literal' : 'prefixed'),
        name: fc.constantFrom(...names[resource], '*'),
        operation: fc.constantFrom(...operationsOn[resource]),
      }),
    )
    .filter(({ name, pattern }) => name !== '*' || pattern === 'literal')
  const narrower = ['describeConfigs', 'alterConfigs', 'clusterAction'] as const

  it('allow and deny exactly what they did, from any address', async () => {
    const addresses = fc.constantFrom('10.0.0.1', '::1', '')
    await fc.assert(
      fc.property(
        fc.array(stored, { maxLength: 25, size: 'max' }),
        addresses,
        (bindings, address) => {
          const access = accessOf(bindings, address)
          const differences = resources.flatMap(resource =>
            names[resource].flatMap(name =>
              [...operationsOn[resource], ...narrower].filter(
                each =>
                  access.may(resource, name, each) !==
                  allowedBefore(bindings, resource, name, each),
              ),
            ),
          )
          expect(differences).toEqual([])
          expect(access.may('transactionalId', 'a', 'write')).toBe(true)
          expect(bindings.every(isLegacyBinding)).toBe(true)
        },
      ),
      { seed: testSeed, numRuns: 300 },
    )
  })
})

describe('operations on settings', () => {
  const checked = ['alter', 'describe', 'alterConfigs', 'describeConfigs'] as const
  const allowed = (bindings: readonly AclBinding[], isStrict: boolean): string =>
    checked.filter(each => accessOf(bindings, '', isStrict).may('topic', 'a', each)).join(' ')
  const all = operationsOn.topic.map(operation => rule({ operation }))
  const deny = (operation: AclOperation): AclBinding => rule({ operation, permission: 'deny' })

  it.each([
    [
      'alterConfigs',
      [rule({ operation: 'alterConfigs' })],
      'alterConfigs describeConfigs',
      undefined,
    ],
    ['describeConfigs', [rule({ operation: 'describeConfigs' })], 'describeConfigs', undefined],
    ['read', [rule()], 'describe describeConfigs', 'describe'],
    ['alter', [rule({ operation: 'alter' })], checked.join(' '), 'alter describe'],
    ['all', all, checked.join(' '), undefined],
    [
      'six operations',
      all.map(each => rule({ ...each, separate: true })),
      checked.join(' '),
      'alter describe',
    ],
    [
      'all but alterConfigs',
      [...all, deny('alterConfigs')],
      'alter describe describeConfigs',
      undefined,
    ],
    [
      'all but alter',
      [...all, deny('alter')],
      'describe describeConfigs',
      'describe alterConfigs describeConfigs',
    ],
    [
      'a denial of all',
      [rule({ operation: 'alterConfigs' }), ...operationsOn.topic.map(deny)],
      '',
      undefined,
    ],
  ])('follow from %s', (_, bindings, byDefault, ifStrict) => {
    expect(allowed(bindings, false)).toBe(byDefault)
    expect(allowed(bindings, true)).toBe(ifStrict ?? byDefault)
  })
})

it.each([
  ['no rule', [], 'write describe'],
  ['a rule to describe it', [{ operation: 'describe' }], 'describe'],
  ['a rule to write it', [{}], 'write describe'],
  ['a rule to write it from another host', [{ host: '10.0.0.2' }], ''],
  ['a denial', [{ permission: 'deny' }], 'describe'],
  [
    "another's rule to describe it",
    [{ principal: 'User:bob', operation: 'describe' }],
    'write describe',
  ],
  ["another's rule to write it", [{ principal: 'User:bob' }], ''],
  ["another's denial", [{ principal: 'User:bob', permission: 'deny' }], 'write describe'],
] as const)('the permissions on a transactional id follow from %s', (_, rules, expected) => {
  const access = accessOf(
    rules.map(each => rule({ resource: 'transactionalId', operation: 'write', ...each })),
  )
  const allowed = operationsOn.transactionalId.filter(each =>
    access.may('transactionalId', 'a', each),
  )
  expect(allowed.join(' ')).toBe(expected)
})

describe('a host rule', () => {
  it.each([
    ['10.0.0.1', '::ffff:10.0.0.1', true],
    ['::ffff:a00:1', '10.0.0.1', true],
    ['10.0.0.1', '10.0.0.10', false],
    ['0:0:0:0:0:0:0:1', '::1', true],
    ['::1', '0.0.0.1', false],
    ['10.1.0.0/16', '::ffff:10.1.255.3', true],
    ['10.1.0.0/16', '10.2.0.0', false],
    ['0.0.0.0/0', '2001:db8::1', false],
    ['2001:DB8::/32', '2001:db8:1::', true],
    ['fe80::1', 'fe80::1%eth0', true],
  ])('for %s applies to %s: %s', (host, address, applies) => {
    const allowed = accessOf([readBinding({ ...rule({ host, name: '*' }) })], address)
    expect(allowed.may('topic', 'a', 'read')).toBe(applies)
    const denied = accessOf([rule({ name: '*' }), rule({ host, permission: 'deny' })], address)
    expect(denied.may('topic', 'a', 'read')).toBe(!applies)
    const joinByPattern = (): void => denied.requireAll('topic', '', 'read')
    if (applies) expect(joinByPattern).toThrow('may not read')
    else expect(joinByPattern).not.toThrow()
  })

  it('denies, but does not allow, a client whose address is unknown', () => {
    const host = '10.0.0.1'
    expect(accessOf([rule({ host })], '').may('topic', 'a', 'read')).toBe(false)
    expect(
      accessOf([rule(), rule({ host, permission: 'deny' })], '').may('topic', 'a', 'read'),
    ).toBe(false)
  })

  it.each(['app.example', '10.0.0.*', '10.0.0.0/33', '10.0.0.01', '/10.0.0.1', ''])(
    'is rejected for %j',
    host => {
      expect(() => readBinding({ ...rule({ host }) })).toThrow('not an IP address')
    },
  )

  it('is not selected by a filter that names the binding for all hosts', () => {
    const limited = rule({ host: '10.0.0.1' })
    expect([rule(), limited].map(each => matches(rule(), each))).toEqual([true, false])
    expect([rule(), limited].map(each => matches(limited, each))).toEqual([false, true])
    expect(matches({ principal: alice.name }, limited)).toBe(true)
  })
})
