// Requests for API keys, ACL bindings, quotas and scopes, parsed by the gateway and applied by the state machine.
//
// Invariants: a request succeeds or is rejected with a specific code. A filter never deletes more than its fields
// allow: an unknown field, a wrong type or an overlong name must not widen it. Stored entries are valid and unique. A
// token never grants more than was requested, or more than its issuer has.

import { isDeepStrictEqual } from 'node:util'
import { resolveSettings } from '../../../../broker/applications/settings.ts'
import { type AclBinding, bindingKey } from '../../../../broker/core/security/acl.ts'
import { Authenticator } from '../../../../broker/core/security/authenticator.ts'
import { readBinding } from '../../../../broker/core/security/check-binding.ts'
import type { Principal } from '../../../../broker/core/security/principal.ts'
import { ScopedTokens } from '../../../../broker/core/security/scoped-tokens.ts'
import type { SecurityCommand } from '../../../../broker/core/state/security/commands.ts'
import { SecurityMachine } from '../../../../broker/core/state/security/security-machine.ts'
import { SecurityRegistry } from '../../../../broker/core/state/security/security-registry.ts'
import { StateHash } from '../../../../broker/core/state/state-hash.ts'
import { MemoryStore } from '../../../../broker/core/state/store/memory-store.ts'
import { type FrameOperation, operations } from '../../../../broker/gateway/operations.ts'
import type { Session } from '../../../../broker/gateway/session.ts'
import type { ServiceContext } from '../../../../broker/service/context.ts'
import { noLane } from '../../../../broker/service/write/lanes.ts'
import { nodeClock, nodeRandom } from '../../../../loglets/ports/node-clock.ts'
import { type Frame, packFrame, unpackFrame } from '../../../../wire/frames/frame.ts'
import { inTime } from '../in-time.ts'
import { filterFields, securityRequestFrom } from '../security-request-generator.ts'
import { must, rejectedWith, type Target } from '../target.ts'

const codes = new Set(
  'BAD_FRAME INVALID_REQUEST NUMBER_OUT_OF_RANGE LIMIT_EXCEEDED AUTHORIZATION_FAILED TOKEN_EXISTS UNKNOWN_TOKEN'.split(
    ' ',
  ),
)
const names = [
  'createAcls',
  'deleteAcls',
  'listAcls',
  'setQuota',
  'listQuotas',
  'createToken',
  'revokeToken',
  'listTokens',
  'mintToken',
] as const
type Operation = (typeof names)[number]
const now = 1_700_000_000_000
const inputsPerFixture = 500

const stored: readonly AclBinding[] = ['User:alice', 'User:bob', 'User:*'].flatMap(principal =>
  (['literal', 'prefixed'] as const).flatMap(pattern =>
    ['orders', 'o', 'x'.repeat(249)].flatMap(name =>
      (['allow', 'deny'] as const).map(
        (permission): AclBinding => ({
          principal,
          permission,
          resource: name === 'o' ? 'group' : 'topic',
          pattern,
          name,
          operation: 'read',
        }),
      ),
    ),
  ),
)

let fixture: Fixture | undefined

export const acls: Target = {
  name: 'acls',
  bytesMax: 8192,
  seeds: () =>
    [
      {
        op: 'createAcls',
        bindings: [
          { ...stored[0] },
          { principal: 'User:c', resource: 'cluster', operation: 'alter' },
        ],
      },
      {
        op: 'deleteAcls',
        filter: { principal: 'User:alice', pattern: 'match', name: 'orders-eu' },
      },
      { op: 'deleteAcls', filter: { resource: 'topic', name: null }, dryRun: true },
      { op: 'deleteAcls', filter: {} },
      { op: 'deleteAcls', filter: { principle: 'User:alice' } },
      { op: 'listAcls', filter: { operation: 'read' } },
      { op: 'setQuota', principal: 'User:*', quota: { producerByteRate: 1000 } },
      { op: 'setQuota', principal: 'User:*', quota: null },
      {
        op: 'createToken',
        tokenId: 'c'.repeat(16),
        principal: 'User:c',
        hash: new Uint8Array(32),
        ttlMs: 1000,
      },
      { op: 'revokeToken', tokenId: 'a'.repeat(16) },
      { op: 'listTokens', after: 'a', limit: 10 },
      { op: 'listQuotas' },
      {
        op: 'mintToken',
        grants: [
          { resource: 'topic', pattern: 'literal', name: 't', operations: [{ toString: 1 }] },
        ],
      },
      {
        op: 'mintToken',
        grants: [{ resource: 'topic', pattern: 'prefixed', name: 'chat-', operations: ['read'] }],
        ttlMs: 60_000,
      },
    ].map(packFrame),
  generate: random => securityRequestFrom(random, names),
  run: input => {
    if (fixture === undefined || fixture.given > inputsPerFixture) fixture = new Fixture()
    const its = fixture
    return inTime(input, () => its.give(input))
  },
  close: () => {
    fixture = undefined
    return Promise.resolve()
  },
}

class Fixture {
  given = 0
  private readonly registry = new SecurityRegistry(new MemoryStore())
  private readonly machine = new SecurityMachine(this.registry, new StateHash())
  private readonly context: ServiceContext
  private readonly scopedTokens = new ScopedTokens(new Uint8Array(32))

  constructor() {
    const { registry, machine, scopedTokens } = this
    const settings = resolveSettings({ flags: { authentication: 'required' } })
    const fresh = (): Promise<void> => Promise.resolve()
    const logger = { info: () => {}, warn: () => {}, error: () => {} }
    const authenticator = new Authenticator({
      clock: nodeClock,
      random: nodeRandom,
      settings,
      adminToken: undefined,
      scopedTokens,
      keys: registry,
      catchUp: fresh,
      logger,
    })
    const broker = {
      now,
      clockGuard: { time: now, clientTime: now, isDoubted: false },
      fresh,
      security: registry,
      propose: (command: SecurityCommand) => Promise.resolve(machine.apply(command, now)),
    }
    this.context = { broker, authenticator } as unknown as ServiceContext
    machine.apply({ type: 'createAcls', bindings: stored }, now)
    const key = { principal: 'User:alice', hash: new Uint8Array(32), description: '' }
    machine.apply({ type: 'createToken', id: 'a'.repeat(16), ...key }, now)
  }

  async give(input: Uint8Array): Promise<boolean> {
    this.given++
    const { registry, context } = this
    const before = [...registry.acls()]
    const quotas = [...registry.quotas()].length
    let frame: Frame
    try {
      frame = unpackFrame(Uint8Array.from(input))
      const { op } = frame
      if (!names.includes(op as Operation)) return false
      const { parse, handle } = operations.get(op as Operation) as FrameOperation<unknown>
      const session = sessionOf(frame['limited'] === true)
      const call = { parkedMs: 0, reservedBytes: 0, readBytes: 0 }
      const reply = await handle(context, parse(frame), session, call)
      packFrame({ ...reply })
      this.check(op as Operation, frame, reply, before)
      return true
    } catch (error) {
      rejectedWith(error, codes)
      must((error as Error).message.length < 2000, 'the error echoes the input')
      must(
        isDeepStrictEqual([...registry.acls()], before),
        'a rejected request changed the bindings',
      )
      must([...registry.quotas()].length === quotas, 'a rejected request changed the quotas')
      return false
    }
  }

  private check(op: Operation, frame: Frame, reply: Frame, before: readonly AclBinding[]): void {
    const { registry } = this
    const after = [...registry.acls()]
    if (op === 'deleteAcls' || op === 'listAcls') {
      const filter = (frame['filter'] ?? {}) as Frame
      const found = (reply['deleted'] ?? reply['bindings']) as readonly AclBinding[]
      for (const binding of found) must(matches(filter, binding), 'a filter matches too much')
      const left = new Set(after.map(bindingKey))
      const isKept = op === 'listAcls' || frame['dryRun'] === true
      for (const binding of before) {
        const isFound = found.some(each => bindingKey(each) === bindingKey(binding))
        must(
          left.has(bindingKey(binding)) === (isKept || !isFound),
          'the reported number of deletions is wrong',
        )
        must(isFound || !matches(filter, binding), 'a filter matches too little')
      }
    } else must(after.length >= before.length, `${op} deletes bindings`)
    for (const binding of after.slice(before.length))
      must(
        isDeepStrictEqual(readBinding({ ...binding }), binding),
        'a binding changes when parsed again',
      )
    must(new Set(after.map(bindingKey)).size === after.length, 'a binding is stored twice')
    for (const [principal, quota] of registry.quotas()) {
      must(principal.startsWith('User:'), 'a quota has an invalid principal')
      const limits = Object.values(quota)
      must(
        limits.length > 0 && limits.every(each => Number.isSafeInteger(each) && each > 0),
        'an invalid quota is stored',
      )
    }
    for (const key of registry.apiKeys())
      must(
        /^[a-z0-9]{16}$/.test(key.id) && key.hash.length === 32 && key.principal !== 'User:*',
        'an invalid key is stored',
      )
    if (op === 'mintToken') this.checkMinted(frame, String(reply['token']))
  }

  private checkMinted(frame: Frame, token: string): void {
    const found = this.scopedTokens.check(token, Date.now())
    must(typeof found !== 'string' && found.scope !== undefined, 'a minted token is rejected')
    const requestedGrants = frame['grants'] as readonly Frame[]
    must(found.scope.length === requestedGrants.length, 'the number of grants differs')
    for (const [i, { resource, pattern, name, operations: granted }] of found.scope.entries()) {
      const requested = requestedGrants[i] as Frame
      const requestedOperations = requested['operations'] as readonly unknown[]
      must(
        resource === requested['resource'] &&
          pattern === requested['pattern'] &&
          name === requested['name'] &&
          granted.every(each => requestedOperations.map(String).includes(each)),
        'a grant differs from the request',
      )
      if (frame['limited'] !== true) continue
      const isInside = resource === 'topic' && name.startsWith('chat-')
      must(
        isInside && granted.every(each => each === 'read' || each === 'describe'),
        'a token grants more than its issuer has',
      )
    }
  }
}

/** The caller's session, which is scoped if `isLimited`. */
function sessionOf(isLimited: boolean): Session {
  const scope = [
    { resource: 'topic', pattern: 'prefixed', name: 'chat-', operations: ['read'] },
  ] as const
  const principal: Principal = {
    name: 'User:alice',
    mechanism: 'none',
    superUser: false,
    tokenId: 'a'.repeat(16),
    ...(isLimited ? { scope } : {}),
  }
  return { principal, enterLane: () => noLane } as unknown as Session
}

/** An independent filter match on the raw fields: absent and nil match anything. */
function matches(filter: Frame, binding: AclBinding): boolean {
  const wants = (field: string): unknown => filter[field] ?? undefined
  return filterFields.every(field => {
    const wanted = wants(field)
    if (wanted === undefined || (field === 'pattern' && wanted === 'match')) return true
    if (field !== 'name' || wants('pattern') !== 'match') return wanted === binding[field]
    const name = wanted as string
    if (binding.pattern === 'prefixed') return name.slice(0, binding.name.length) === binding.name
    return binding.name === '*' || binding.name === name
  })
}
