// Applies API key, SCRAM user, subject, ACL and quota commands. Deterministic; uses log time.
//
// Each kind has a limit, and each command is atomic. The decision says what was created or deleted, so that a retry
// with a producer identity gets the same response.

import type { Frame } from '../../../../wire/frames/frame.ts'
import type { Responses, ServiceResponse } from '../../../../wire/responses/responses.ts'
import { type AclBinding, bindingKey, isLegacyBinding } from '../../security/acl.ts'
import { type ApiKey, expiredKeyGraceMs } from '../../security/api-key.ts'
import { quotaKinds } from '../../security/quota.ts'
import { jwtMinter, type Revocation } from '../../security/subject.ts'
import { done, limitReached, type Outcome, rejected } from '../decisions.ts'
import type { StateHash } from '../state-hash.ts'
import { aclsPerCommandMax, type SecurityCommand } from './commands.ts'
import { clientQuotaStrings, credentialStrings, revocationStrings } from './hashed-strings.ts'
import {
  aclBindingsMax,
  apiKeysMax,
  clientQuotasMax,
  quotasMax,
  type SecurityRegistry,
  scramCredentialsMax,
} from './security-registry.ts'

type Of<T extends SecurityCommand['type']> = SecurityCommand & { readonly type: T }

export class SecurityMachine {
  readonly registry: SecurityRegistry
  private readonly hash: StateHash

  constructor(registry: SecurityRegistry, hash: StateHash) {
    this.registry = registry
    this.hash = hash
  }

  /** `time`: log time, ms. */
  apply(command: SecurityCommand, time: number): Outcome {
    switch (command.type) {
      case 'createToken':
        return this.createToken(command, time)
      case 'revokeToken':
        return this.revokeToken(command)
      case 'revokeSubject':
        return this.revokeSubject(command)
      case 'sweepTokens':
        return this.sweep(command, time)
      case 'createAcls':
        return this.createAcls(command)
      case 'deleteAcls':
        return this.deleteAcls(command)
      case 'setClientQuota':
        return this.setClientQuota(command)
      case 'setScramCredential':
        return this.setScramCredential(command, time)
      case 'setQuota':
        break
    }
    return this.setQuota(command)
  }

  private createToken(command: Of<'createToken'>, createdAt: number): Outcome {
    const { id, principal, hash, scram, description, expiresAt } = command
    if (this.registry.apiKey(id) !== undefined)
      return rejected('TOKEN_EXISTS', `API key ${id} already exists`, { tokenId: id })
    const { apiKeyCount } = this.registry
    if (apiKeyCount >= apiKeysMax)
      return limitReached('API keys', apiKeysMax, 'apiKeysMax', apiKeyCount)
    const expires = expiresAt === undefined ? {} : { expiresAt }
    // Copy the bytes, which are a view of the log entry.
    const key: ApiKey = {
      id,
      principal,
      hash: hash.slice(),
      ...(scram === undefined ? {} : { scram: scram.slice() }),
      description,
      createdAt,
      ...expires,
    }
    this.registry.addKey(key)
    this.hash.string(id)
    this.hash.string(principal)
    for (const byte of key.hash) this.hash.number(byte)
    for (const byte of key.scram ?? []) this.hash.number(byte)
    this.hash.number(expiresAt ?? 0)
    return respond<'createToken'>({ tokenId: id, principal, description, createdAt, ...expires })
  }

  private revokeToken({ id }: Of<'revokeToken'>): Outcome {
    const key = this.registry.apiKey(id)
    if (key === undefined)
      return rejected('UNKNOWN_TOKEN', `API key ${id} does not exist`, { tokenId: id })
    this.removeKey(key)
    return respond<'revokeToken'>({ tokenId: id, principal: key.principal })
  }

  private revokeSubject(command: Of<'revokeSubject'>): Outcome {
    const { minter, subject, keepMs } = command
    const { revocations } = this.registry
    // Tokens that were minted since the previous revocation carry its time, so this one needs a higher one.
    const step = minter === jwtMinter ? 0 : 1
    const time = Math.max(command.time, (revocations.get(minter, subject)?.time ?? 0) + step)
    const expiry = keepMs === undefined ? {} : { expiresAt: time + keepMs }
    const revocation = { minter, subject, time, ...expiry }
    const exceeded = revocations.limitFor(revocation)
    if (exceeded !== undefined) {
      const [name, limit] = exceeded
      return limitReached('revoked subjects', limit, name)
    }
    revocations.set(revocation)
    for (const text of revocationStrings(revocation)) this.hash.string(text)
    return { ok: true, result: { time } }
  }

  private sweep({ ids, revocations = [] }: Of<'sweepTokens'>, time: number): Outcome {
    for (const [minter, subject] of revocations) {
      const revocation = this.registry.revocation(minter, subject)
      if (revocation === undefined || !hasExpired(revocation, time)) continue
      this.registry.revocations.delete(revocation)
      for (const text of revocationStrings(revocation)) this.hash.string(text)
    }
    for (const id of ids) {
      const key = this.registry.apiKey(id)
      if (key !== undefined && isRemovable(key, time)) this.removeKey(key)
    }
    return done
  }

  private removeKey({ id }: ApiKey): void {
    this.registry.removeKey(id)
    this.hash.string(id)
  }

  private createAcls({ bindings }: Of<'createAcls'>): Outcome {
    const { registry } = this
    const actual = registry.aclCount + bindings.filter(each => !registry.hasAcl(each)).length
    if (actual > aclBindingsMax)
      return rejected(
        'LIMIT_EXCEEDED',
        `${actual} ACL bindings would exceed the limit of ${aclBindingsMax} (aclBindingsMax)`,
        { limit: aclBindingsMax, actual },
      )
    let created = 0
    for (const binding of bindings) {
      // This also skips duplicates within the command.
      if (registry.hasAcl(binding)) continue
      registry.addAcl(binding)
      this.hashBinding(binding)
      created++
    }
    return respond<'createAcls'>({ created })
  }

  private deleteAcls({ filter }: Of<'deleteAcls'>): Outcome {
    const found = this.registry.aclsMatching(filter)
    const deleted = found.slice(0, aclsPerCommandMax)
    for (const binding of deleted) {
      this.registry.removeAcl(binding)
      this.hashBinding(binding)
    }
    return respond<'deleteAcls'>({ deleted, more: found.length > deleted.length })
  }

  private setQuota({ principal, quota }: Of<'setQuota'>): Outcome {
    const { registry } = this
    const own = registry.ownQuota(principal)
    if (quota !== undefined && own === undefined && registry.quotaCount >= quotasMax)
      return limitReached('principals with a quota', quotasMax, 'quotasMax')
    if (quota !== undefined || own !== undefined) registry.setQuota(principal, quota)
    this.hash.string(principal)
    for (const kind of quotaKinds) this.hash.number(quota?.[kind] ?? -1)
    return respond<'setQuota'>({ principal, quota: quota ?? null })
  }

  private setClientQuota({ entity, quota }: Of<'setClientQuota'>): Outcome {
    const { registry } = this
    const isNew = quota !== undefined && registry.clientQuota(entity) === undefined
    if (isNew && registry.clientQuotaCount >= clientQuotasMax)
      return limitReached('client quotas', clientQuotasMax, 'clientQuotasMax')
    registry.setClientQuota(entity, quota)
    for (const text of clientQuotaStrings(entity, quota)) this.hash.string(text)
    return respond<'setClientQuota'>({ entity, quota: quota ?? null })
  }

  private setScramCredential(command: Of<'setScramCredential'>, time: number): Outcome {
    const { principal, mechanism, verifier } = command
    const { registry } = this
    const before = registry.scramCredential(principal, mechanism)
    if (before === undefined && verifier === undefined)
      return rejected('UNKNOWN_TOKEN', `${principal} has no ${mechanism} credential`, { principal })
    if (before === undefined && registry.scramCredentialCount >= scramCredentialsMax)
      return limitReached('SCRAM credentials', scramCredentialsMax, 'scramCredentialsMax')
    const createdAt = before?.createdAt ?? time
    registry.setScramCredential(
      principal,
      mechanism,
      verifier && { ...verifier, principal, mechanism, createdAt },
    )
    for (const text of credentialStrings(principal, mechanism, verifier)) this.hash.string(text)
    return respond<'setScramCredential'>({ principal, mechanism })
  }

  private hashBinding(binding: AclBinding): void {
    const { principal, permission, resource, pattern, name, operation } = binding
    for (const text of [principal, permission, resource, pattern, name, operation])
      this.hash.string(text)
    if (!isLegacyBinding(binding)) this.hash.string(bindingKey(binding))
  }
}

/** Whether the key expired long enough ago to be removed. */
export function isRemovable({ expiresAt }: ApiKey, logTime: number): boolean {
  return expiresAt !== undefined && logTime - expiresAt >= expiredKeyGraceMs
}

export function hasExpired({ expiresAt }: Revocation, logTime: number): boolean {
  return expiresAt !== undefined && expiresAt <= logTime
}

function respond<Op extends keyof Responses>(result: Frame & ServiceResponse<Op>): Outcome {
  return { ok: true, result }
}
