// Restores a snapshot's API keys, SCRAM users, revocations, ACLs and quotas. Existing entries are never changed, except
// that the later of two revocations applies.

import { bindingKey } from '../../security/acl.ts'
import { quotaKinds } from '../../security/quota.ts'
import type { RestoredSecurityEntry } from '../restore/commands.ts'
import { clientQuotaStrings, credentialStrings, revocationStrings } from './hashed-strings.ts'
import {
  aclBindingsMax,
  apiKeysMax,
  clientQuotasMax,
  quotasMax,
  type SecurityRegistry,
  scramCredentialsMax,
} from './security-registry.ts'

/** The same for a Buffer and a plain Uint8Array, since an entry can be read as either. */
const hashedText = (bytes: Uint8Array): string => Buffer.from(bytes).toString()

/**
 * Skips entries that would exceed a limit, except for revocations, whose limit the caller checks.
 * @returns the strings to mix into the state hash
 */
export function restoreSecurityEntry(
  registry: SecurityRegistry,
  entry: RestoredSecurityEntry,
): readonly string[] {
  if (entry.kind === 'key') {
    const { key } = entry
    if (registry.apiKey(key.id) !== undefined || registry.apiKeyCount >= apiKeysMax) return []
    // Copy the bytes, which are a view of the log entry.
    const { scram } = key
    const copied = scram === undefined ? {} : { scram: scram.slice() }
    registry.addKey({ ...key, ...copied, hash: key.hash.slice() })
    const mixed = [key.id, key.principal, hashedText(key.hash), String(key.expiresAt ?? 0)]
    return scram === undefined ? mixed : [...mixed, hashedText(scram)]
  }
  if (entry.kind === 'acl') {
    const { binding } = entry
    if (registry.hasAcl(binding) || registry.aclCount >= aclBindingsMax) return []
    registry.addAcl(binding)
    return [bindingKey(binding)]
  }
  if (entry.kind === 'scram') {
    const { credential } = entry
    const { principal, mechanism } = credential
    const exists = registry.scramCredential(principal, mechanism) !== undefined
    if (exists || registry.scramCredentialCount >= scramCredentialsMax) return []
    registry.setScramCredential(principal, mechanism, credential)
    return credentialStrings(principal, mechanism, credential)
  }
  if (entry.kind === 'revocation') {
    const { revocation } = entry
    const { revocations } = registry
    const existing = revocations.get(revocation.minter, revocation.subject)
    if (existing !== undefined && existing.time >= revocation.time) return []
    revocations.set(revocation)
    return revocationStrings(revocation)
  }
  if (entry.kind === 'clientQuota') {
    const exists = registry.clientQuota(entry.entity) !== undefined
    if (exists || registry.clientQuotaCount >= clientQuotasMax) return []
    registry.setClientQuota(entry.entity, entry.quota)
    return clientQuotaStrings(entry.entity, entry.quota)
  }
  const { principal, quota } = entry
  if (registry.ownQuota(principal) !== undefined || registry.quotaCount >= quotasMax) return []
  registry.setQuota(principal, quota)
  return [principal, ...quotaKinds.map(kind => String(quota[kind] ?? -1))]
}
