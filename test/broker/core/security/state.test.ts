// API keys, ACLs and quotas in the state machine: identical after a replay, store load or checkpoint, idempotent under
// retries, and bounded.

import { join } from 'node:path'
import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { sweepTokensOnce } from '../../../../broker/core/maintenance/sweeps.ts'
import type { AclBinding } from '../../../../broker/core/security/acl.ts'
import { expiredKeyGraceMs } from '../../../../broker/core/security/api-key.ts'
import { restoreCheckpoint } from '../../../../broker/core/state/checkpoint.ts'
import type { Command, Decision } from '../../../../broker/core/state/commands.ts'
import { parseEntry } from '../../../../broker/core/state/entry/entry.ts'
import type { SecurityCommand } from '../../../../broker/core/state/security/commands.ts'
import { revocationsPerMinterMax } from '../../../../broker/core/state/security/revocation-registry.ts'
import {
  aclBindingsMax,
  quotasMax,
} from '../../../../broker/core/state/security/security-registry.ts'
import { StateMachine } from '../../../../broker/core/state/state-machine.ts'
import { openLmdbStore } from '../../../../broker/core/state/store/lmdb-store.ts'
import { MemoryStore } from '../../../../broker/core/state/store/memory-store.ts'
import { SimDisk } from '../../../simulation/sim-disk.ts'
import { ManualMachine } from '../../../support/broker/core/engine/manual-machine.ts'
import { writeFullCheckpoint } from '../../../support/broker/core/old-formats.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'

const id = (n: number): string => `key${n}`.padEnd(16, '0')
const hash = (n: number): Uint8Array => new Uint8Array(32).fill(n)

const create = (n: number, more: Partial<Command & { type: 'createToken' }> = {}): Command => ({
  type: 'createToken',
  id: id(n),
  principal: 'User:alice',
  hash: hash(n),
  description: 'a key',
  ...more,
})

const binding = (name: string, more: Partial<AclBinding> = {}): AclBinding => ({
  principal: 'User:alice',
  permission: 'allow',
  resource: 'topic',
  pattern: 'literal',
  name,
  operation: 'read',
  ...more,
})

/** All readable security state. */
function content({ security }: StateMachine) {
  const { registry } = security
  return {
    keys: [...registry.apiKeys()]
      .map(key => ({ ...key, hash: Buffer.from(key.hash).toString('hex') }))
      .sort((a, b) => (a.id < b.id ? -1 : 1)),
    acls: [...registry.acls()],
    clientQuotas: new Set(registry.clientQuotas()),
    credentials: new Set(registry.scramCredentials()),
    revocations: new Set(registry.revocations.all()),
    quotas: [...registry.quotas()].sort(([a], [b]) => (a < b ? -1 : 1)),
  }
}

function fed(commands: readonly Command[]): { log: ManualMachine; decisions: Decision[] } {
  const log = new ManualMachine()
  return { log, decisions: commands.map(command => log.propose(command)) }
}

const names = fc.constantFrom('a', 'b', 'orders', 'orders-eu')
const principals = fc.constantFrom('User:alice', 'User:bob', 'User:*', 'User:grüße 日本')
const bindings: fc.Arbitrary<AclBinding> = fc.record({
  principal: principals,
  permission: fc.constantFrom('allow', 'deny'),
  resource: fc.constantFrom('topic', 'group'),
  pattern: fc.constantFrom('literal', 'prefixed'),
  name: names,
  operation: fc.constantFrom('read', 'describe'),
})
const minters = fc.constantFrom('jwt', 'User:grüße 日本')
const keyNumbers = fc.integer({ min: 0, max: 5 })
const commands: fc.Arbitrary<SecurityCommand> = fc.oneof(
  fc
    .record({ n: keyNumbers, expiresAt: fc.option(fc.integer({ min: 1, max: 99 })) })
    .map(
      ({ n, expiresAt }) => create(n, expiresAt === null ? {} : { expiresAt }) as SecurityCommand,
    ),
  bindings.map(
    each =>
      ({
        type: 'createAcls',
        bindings: [
          { ...each, host: '::1' },
          { ...each, separate: true },
        ],
      }) as const,
  ),
  fc.tuple(principals, fc.option(names), keyNumbers).map(([principal, clientId, n]) => ({
    type: 'setClientQuota' as const,
    entity: { principal, clientId },
    ...(n > 1 && { quota: { requestPercentage: n / 4 } }),
  })),
  fc.tuple(principals, keyNumbers).map(([principal, n]) => ({
    type: 'setScramCredential' as const,
    principal,
    mechanism: 'SCRAM-SHA-256' as const,
    ...(n > 1 && {
      verifier: { iterations: 4096, salt: hash(n), storedKey: hash(1), serverKey: hash(2) },
    }),
  })),
  keyNumbers.map(n => ({ type: 'revokeToken', id: id(n) }) as const),
  fc.array(keyNumbers).map(ns => ({ type: 'sweepTokens', ids: ns.map(id) }) as const),
  fc.tuple(minters, names, keyNumbers).map(([minter, subject, n]) => ({
    type: 'revokeSubject' as const,
    minter,
    subject,
    time: n,
    ...(n > 1 && { keepMs: n }),
  })),
  fc
    .array(fc.tuple(minters, names))
    .map(revocations => ({ type: 'sweepTokens', ids: [], revocations }) as const),
  fc
    .array(bindings, { maxLength: 4 })
    .map(some => ({ type: 'createAcls', bindings: some }) as const),
  fc
    .record({ name: fc.option(names, { nil: undefined }), principal: principals })
    .map(({ name, principal }) => ({
      type: 'deleteAcls' as const,
      filter: { principal, ...(name === undefined ? {} : { name }) },
    })),
  fc
    .record({ principal: principals, rate: fc.option(fc.integer({ min: 1, max: 2 ** 40 })) })
    .map(({ principal, rate }) => ({
      type: 'setQuota' as const,
      principal,
      ...(rate === null ? {} : { quota: { producerByteRate: rate } }),
    })),
)

describe('API keys, ACLs and quotas', () => {
  it('are identical after a replay, a load from a partial store, and a checkpoint', async () => {
    await fc.assert(
      fc.property(fc.array(commands, { maxLength: 40 }), fc.nat(), async (list, cut) => {
        const log = new ManualMachine()
        for (const [i, command] of list.entries()) {
          log.stamp = i * expiredKeyGraceMs
          if (i === cut % list.length) await log.commit()
          log.propose(command)
        }
        const replayed = new StateMachine(new MemoryStore())
        for (const [lsn, bytes] of log.entries.entries()) replayed.apply(lsn, parseEntry(bytes))
        const stored = await log.rebuilt()
        for (const machine of [replayed, stored]) {
          expect(machine.digest()).toBe(log.machine.digest())
          expect(content(machine)).toEqual(content(log.machine))
        }
        await log.commit()
        const disk = new SimDisk()
        await writeFullCheckpoint(disk, 'c', log.store, log.machine.applied)
        const store = new MemoryStore()
        await restoreCheckpoint(disk, 'c', store)
        expect(content(new StateMachine(store))).toEqual(content(log.machine))
      }),
      { numRuns: 60 },
    )
  })

  it('are restored from LMDB', async () => {
    const { log } = fed([
      create(1),
      create(2, { expiresAt: 77 }),
      { type: 'createAcls', bindings: [binding('a'), binding('b', { permission: 'deny' })] },
      { type: 'setQuota', principal: `User:${'日'.repeat(255)}`, quota: { connections: 3 } },
      {
        type: 'setClientQuota',
        entity: { principal: `User:${'日'.repeat(255)}`, clientId: '日'.repeat(255) },
        quota: { producerByteRate: 3 },
      },
    ])
    const directory = temporaryDirectory()
    const store = await openLmdbStore(join(directory, 'state'))
    await store.commit(log.machine.takeChanges().ops)
    expect(content(new StateMachine(store))).toEqual(content(log.machine))
    await store.close()
  })

  it('survive a lost range of the log', () => {
    const { log } = fed([create(1), { type: 'createAcls', bindings: [binding('a')] }])
    const before = content(log.machine)
    log.machine.lose(log.machine.applied, log.machine.applied + 10)
    expect(content(log.machine)).toEqual(before)
  })

  it('are part of the hash', () => {
    const digestOf = (command: Command): string => fed([command]).log.machine.digest()
    const digests = [
      create(1),
      create(1, { hash: hash(2) }),
      create(1, { principal: 'User:bob' }),
      create(1, { expiresAt: 5 }),
      { type: 'createAcls', bindings: [binding('a')] } as const,
      { type: 'createAcls', bindings: [binding('a', { permission: 'deny' })] } as const,
      { type: 'setQuota', principal: 'User:a', quota: { requestRate: 1 } } as const,
      { type: 'setQuota', principal: 'User:a', quota: { requestRate: 2 } } as const,
      { type: 'setQuota', principal: 'User:a', quota: { connections: 1 } } as const,
    ].map(digestOf)
    expect(new Set(digests).size).toBe(digests.length)
  })

  it('are absent from older states, which still load', async () => {
    const { log } = fed([{ type: 'stamp' }])
    const { ops } = log.machine.takeChanges()
    const store = new MemoryStore()
    const { unpackTrusted } = await import('../../../../broker/core/state/trusted-frame.ts')
    const { packFrame } = await import('../../../../wire/frames/frame.ts')
    const old = ops.map(op => {
      if (op.type !== 'put' || op.key[0] !== 1) return op
      const { nextAclId: _, ...meta } = unpackTrusted(op.value)
      return { ...op, value: packFrame(meta).slice() }
    })
    await store.commit(old)
    const machine = new StateMachine(store)
    expect(Object.values(content(machine)).flatMap(each => [...each])).toEqual([])
    expect(machine.security.registry.nextAclId).toBe(1)
  })

  it('notify listeners once per batch, and only on changes', () => {
    const { log } = fed([])
    const { registry } = log.machine.security
    let heard = 0
    const stop = registry.onChange(() => heard++)
    log.propose(create(1), create(2))
    expect(heard).toBe(0)
    registry.notify()
    expect(heard).toBe(1)
    log.propose({ type: 'revokeToken', id: id(9) })
    registry.notify()
    expect(heard).toBe(1)
    stop()
    log.propose(create(3))
    registry.notify()
    expect(heard).toBe(1)
  })
})

describe('a retry with the same producer identity', () => {
  it.each([
    ['createToken', create(1)],
    ['createAcls', { type: 'createAcls', bindings: [binding('a'), binding('a')] }],
    ['deleteAcls', { type: 'deleteAcls', filter: { name: 'x' } }],
    ['revokeToken', { type: 'revokeToken', id: id(8) }],
    ['setQuota', { type: 'setQuota', principal: 'User:a', quota: { requestRate: 4 } }],
  ] as const)('of %s gets the original response and changes nothing', (_, command) => {
    const { log } = fed([
      create(8),
      { type: 'createAcls', bindings: [binding('x')] },
      { type: 'initProducer' },
    ])
    const producer = { id: 1, epoch: 0, sequence: 0 }
    const first = log.propose({ ...command, producer } as Command)
    const { version } = log.machine.security.registry
    const again = log.propose({ ...command, producer } as Command)
    expect(first).toMatchObject({ ok: true })
    expect(again).toEqual({ ...first, duplicate: true })
    expect(log.machine.security.registry.version).toBe(version)
  })

  it('gets the same rejection again, even after its cause is gone', () => {
    const { log } = fed([create(1), { type: 'initProducer' }])
    const producer = { id: 1, epoch: 0, sequence: 0 }
    const rejection = { ok: false, code: 'TOKEN_EXISTS', decided: true }
    expect(log.propose(create(1, { producer }))).toMatchObject(rejection)
    log.propose({ type: 'revokeToken', id: id(1) })
    expect(log.propose(create(1, { producer }))).toMatchObject(rejection)
  })
})

describe('limits', () => {
  it('on bindings apply to the whole request', () => {
    const { log } = fed([])
    for (let at = 0; at < aclBindingsMax; at += 500) {
      const bindings = Array.from({ length: 500 }, (_, i) => binding(`t${at + i}`))
      log.propose({ type: 'createAcls', bindings })
    }
    const more = { type: 'createAcls', bindings: [binding('t1'), binding('new')] } as const
    expect(log.propose(more)).toMatchObject({
      ok: false,
      code: 'LIMIT_EXCEEDED',
      details: { limit: aclBindingsMax, actual: aclBindingsMax + 1 },
    })
    const known = { type: 'createAcls', bindings: [binding('t1')] } as const
    expect(log.propose(known)).toMatchObject({ ok: true, result: { created: 0 } })
    expect(log.propose({ type: 'deleteAcls', filter: {} })).toMatchObject({
      result: { more: true },
    })
    expect(log.propose(more)).toMatchObject({ ok: true, result: { created: 2 } })
  })

  it('on quotas do not prevent changing an existing quota', () => {
    const { log } = fed([])
    const set = (n: number, quota = { requestRate: 1 }): Decision =>
      log.propose({ type: 'setQuota', principal: `User:${n}`, quota })
    for (let n = 0; n < quotasMax; n++) set(n)
    expect(set(quotasMax)).toMatchObject({ ok: false, code: 'LIMIT_EXCEEDED' })
    expect(set(5, { requestRate: 7 })).toMatchObject({ ok: true })
    log.propose({ type: 'setQuota', principal: 'User:6' })
    expect(set(quotasMax)).toMatchObject({ ok: true })
  })
})

describe('a quota', () => {
  it('inherits the kinds that it does not set from User:*', () => {
    const { log } = fed([
      { type: 'setQuota', principal: 'User:*', quota: { requestRate: 1, connections: 2 } },
      { type: 'setQuota', principal: 'User:a', quota: { requestRate: 9 } },
    ])
    const { registry } = log.machine.security
    expect(registry.quota('User:a')).toEqual({ requestRate: 9, connections: 2 })
    expect(registry.quota('User:b')).toEqual({ requestRate: 1, connections: 2 })
    log.propose({ type: 'setQuota', principal: 'User:*' })
    expect(registry.quota('User:b')).toBeUndefined()
  })
})

const sweep = (log: ManualMachine, at: number): Promise<number> =>
  sweepTokensOnce({
    machine: log.machine,
    now: () => at,
    isLeader: () => true,
    propose: async command => {
      log.stamp = at
      return log.propose(command)
    },
  })

describe('a revocation', () => {
  const revoke = (minter: string, subject: string, time: number, keepMs?: number): Command => ({
    type: 'revokeSubject',
    minter,
    subject,
    time,
    ...(keepMs === undefined ? {} : { keepMs }),
  })

  it("is later than the previous one, even if its broker's clock is behind", () => {
    const times = (minter: string): unknown[] =>
      fed([5000, 5000, 10].map(time => revoke(minter, 'ann', time))).decisions.map(
        decision => decision.ok && decision.result?.['time'],
      )
    expect(times('User:app')).toEqual([5000, 5001, 5002])
    // A JWT that was issued at that second is newer than all three.
    expect(times('jwt')).toEqual([5000, 5000, 5000])
  })

  it('is removed once its tokens have expired, and never if that time is unknown', async () => {
    const { log } = fed([revoke('User:app', 'ann', 1000, 500), revoke('jwt', 'ann', 1000)])
    const { registry } = log.machine.security
    log.stamp = 1499
    log.propose({ type: 'sweepTokens', ids: [], revocations: [['User:app', 'ann']] })
    expect(registry.revocation('User:app', 'ann')).toBeDefined()
    expect(await sweep(log, 1500)).toBe(1)
    expect(await sweep(log, 1e12)).toBe(0)
    expect([...registry.revocations.all()]).toEqual([{ minter: 'jwt', subject: 'ann', time: 1000 }])
  })

  it("is rejected at its minter's limit, unless it replaces one", async () => {
    const log = new ManualMachine()
    for (let from = 0; from < revocationsPerMinterMax; from += 1000)
      log.propose(
        ...Array.from({ length: 1000 }, (_, i) => revoke('User:app', `${from + i}`, 1, 9)),
      )
    expect(log.propose(revoke('User:app', 'ann', 1))).toMatchObject({
      code: 'LIMIT_EXCEEDED',
      message: 'the limit of 50000 revoked subjects has been reached (revocationsPerMinterMax)',
    })
    const revocation = { minter: 'User:app', subject: 'ann', time: 1 }
    const rights = [{ kind: 'revocation', revocation }] as const
    expect(log.propose({ type: 'restoreState', restore: 'r', rights })).toMatchObject({
      code: 'LIMIT_EXCEEDED',
    })
    expect(log.propose(revoke('User:app', '7', 1, 9))).toMatchObject({ ok: true })
    expect(log.propose(revoke('User:other', 'ann', 1))).toMatchObject({ ok: true })
    expect(await sweep(log, 100)).toBe(revocationsPerMinterMax)
    expect(log.propose(revoke('User:app', 'ann', 1))).toMatchObject({ ok: true })
  })
})

describe('an expired API key', () => {
  it('is listed for one more day, then removed', async () => {
    const { log } = fed([create(1, { expiresAt: 1000 }), create(2)])
    expect(await sweep(log, 1000 + expiredKeyGraceMs - 1)).toBe(0)
    expect(log.machine.security.registry.apiKeyCount).toBe(2)
    expect(await sweep(log, 1000 + expiredKeyGraceMs)).toBe(1)
    expect([...log.machine.security.registry.apiKeys()].map(key => key.id)).toEqual([id(2)])
  })

  it("is kept if removal is premature by log time, whatever the proposer's clock said", () => {
    const { log } = fed([create(1, { expiresAt: 1000 })])
    log.stamp = 2000
    log.propose({ type: 'sweepTokens', ids: [id(1)] })
    expect(log.machine.security.registry.apiKey(id(1))).toBeDefined()
  })
})
