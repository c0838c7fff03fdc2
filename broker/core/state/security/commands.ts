// Commands for API keys, SCRAM users, subjects, ACLs and quotas. No command contains an API key or a password.

import type { QuotaEntity } from '../../../../wire/responses/security.ts'
import type { AclBinding, AclFilter } from '../../security/acl.ts'
import type { ApiKey } from '../../security/api-key.ts'
import type { ClientQuota } from '../../security/client-quota.ts'
import type { Quota } from '../../security/quota.ts'
import type { ScramMechanism, ScramVerifier } from '../../security/scram-credential.ts'
import type { ProducerIdentity } from '../producers/producer-identity.ts'

export type SecurityCommand =
  /**
   * The client that generated the secret supplies the id and the hash, so no broker ever sees the secret. A retry with
   * the same producer identity gets the recorded decision. A retry without one fails, because the id is taken.
   */
  | (Omit<ApiKey, 'createdAt'> & {
      readonly type: 'createToken'
      readonly producer?: ProducerIdentity
    })
  | { readonly type: 'revokeToken'; readonly producer?: ProducerIdentity; readonly id: string }
  /** Invalidates the subject's earlier tokens. The stored time is never lower than that of its previous revocation. */
  | {
      readonly type: 'revokeSubject'
      readonly minter: string
      readonly subject: string
      /** Unix time in ms. */
      readonly time: number
      /** How long after `time` the revocation is kept. Default: forever. */
      readonly keepMs?: number
    }
  /** Removes the listed keys whose grace period after expiry is over, and the listed revocations that have expired. */
  | {
      readonly type: 'sweepTokens'
      readonly ids: readonly string[]
      readonly revocations?: readonly (readonly [minter: string, subject: string])[]
    }
  /** Creates all bindings atomically. Existing ones are left unchanged. */
  | {
      readonly type: 'createAcls'
      readonly producer?: ProducerIdentity
      readonly bindings: readonly AclBinding[]
    }
  /** Deletes up to {@link aclsPerCommandMax} matching bindings. */
  | {
      readonly type: 'deleteAcls'
      readonly producer?: ProducerIdentity
      readonly filter: AclFilter
    }
  /** Replaces the principal's quota; without `quota`, removes it. */
  | {
      readonly type: 'setQuota'
      readonly producer?: ProducerIdentity
      readonly principal: string
      readonly quota?: Quota
    }
  /** Replaces the entity's quota; without `quota`, removes it. */
  | {
      readonly type: 'setClientQuota'
      readonly producer?: ProducerIdentity
      readonly entity: QuotaEntity
      readonly quota?: ClientQuota
    }
  /** Sets a user's password for one mechanism; without `verifier`, deletes it. */
  | {
      readonly type: 'setScramCredential'
      readonly producer?: ProducerIdentity
      readonly principal: string
      readonly mechanism: ScramMechanism
      readonly verifier?: ScramVerifier
    }

/** Bindings created or deleted per command. The decision lists them and is stored for retries. */
export const aclsPerCommandMax = 500
