// What a client quota, a SCRAM credential and a revocation contribute to the state hash, whether set or restored.

import type { QuotaEntity } from '../../../../wire/responses/security.ts'
import { type ClientQuota, clientQuotaKinds, entityKey } from '../../security/client-quota.ts'
import type { ScramVerifier } from '../../security/scram-credential.ts'
import type { Revocation } from '../../security/subject.ts'

export function clientQuotaStrings(
  entity: QuotaEntity,
  quota: ClientQuota | undefined,
): readonly string[] {
  return [entityKey(entity), ...clientQuotaKinds.map(kind => String(quota?.[kind] ?? -1))]
}

export function revocationStrings({
  minter,
  subject,
  time,
  expiresAt,
}: Revocation): readonly string[] {
  return [minter, subject, String(time), String(expiresAt ?? -1)]
}

export function credentialStrings(
  principal: string,
  mechanism: string,
  verifier: ScramVerifier | undefined,
): readonly string[] {
  if (verifier === undefined) return [principal, mechanism]
  const { iterations, salt, storedKey, serverKey } = verifier
  return [principal, mechanism, String(iterations), salt.join(), storedKey.join(), serverKey.join()]
}
