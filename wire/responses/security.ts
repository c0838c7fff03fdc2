// What the broker reports about API keys, SCRAM users, ACLs and quotas (protocol.md 12).

/** Operations that a scoped token may perform on matching resources. */
export interface ScopeGrant {
  /** `row` allows `read` or `write` on some rows of a table, named `TABLE/KEY`, and nothing on the table's topic. */
  readonly resource: 'topic' | 'group' | 'cluster' | 'row'
  readonly pattern: 'literal' | 'prefixed'
  readonly name: string
  readonly operations: readonly ('read' | 'write' | 'create' | 'delete' | 'alter' | 'describe')[]
  /** Limits `write` to records with exactly this key, so that readers can trust `record.key` as the sender. */
  readonly key?: string
  /** Limits `read` to reads with this `key` option. Other ways to read the topic are denied. */
  readonly readKey?: string
  /** Like `readKey`, for reads whose `key` or `keyPrefix` starts with this. End it with a separator, as in `ann/`. */
  readonly readKeyPrefix?: string
}

/** The optional fields of a grant, which restrict it. */
export const grantKeyFields = ['key', 'readKey', 'readKeyPrefix'] as const
export const grantFields: readonly string[] = [
  'resource',
  'pattern',
  'name',
  'operations',
  ...grantKeyFields,
]

export interface RevokedSubject {
  readonly subject: string
  /** The principal that minted the subject's tokens, or `jwt`. */
  readonly minter: string
  /** For JWTs: those with an earlier `iat`, or with none, are rejected. Unix time in ms. */
  readonly issuedBefore?: number
}

export interface TokenListing {
  readonly tokenId: string
  readonly principal: string
  readonly description: string
  /** Unix time in ms. */
  readonly createdAt: number
  readonly expiresAt: number | null
}

/** A password with which a Kafka client authenticates as `principal`. Kafka's tools create it. */
export interface ScramCredential {
  readonly principal: string
  readonly mechanism: 'SCRAM-SHA-256' | 'SCRAM-SHA-512'
  readonly iterations: number
  /** Unix time in ms. A password change keeps it. */
  readonly createdAt: number
}

export interface AclBinding {
  /** A principal such as `User:alice`, or `User:*` for all principals. */
  readonly principal: string
  /** `deny` takes precedence. */
  readonly permission: 'allow' | 'deny'
  /** `delegationToken` and `user` come from Kafka's tools and have no effect. */
  readonly resource: 'topic' | 'group' | 'cluster' | 'transactionalId' | 'delegationToken' | 'user'
  readonly pattern: 'literal' | 'prefixed'
  /** The literal name `*` matches every name. The cluster's name is `logloom`. */
  readonly name: string
  /** `describe` includes `describeConfigs`, and `alter` includes `alterConfigs`, unless the broker has `strictAcls`. */
  readonly operation:
    | ScopeGrant['operations'][number]
    | 'describeConfigs'
    | 'alterConfigs'
    | 'clusterAction'
    | 'idempotentWrite'
    | 'createTokens'
    | 'describeTokens'
    | 'twoPhaseCommit'
  /** The client's IP address, or a CIDR range. Absent if the binding applies to all hosts. */
  readonly host?: string
}

/** A principal's limits. Rates are per second; the others limit concurrent use. */
export interface Quota {
  readonly producerByteRate?: number
  readonly consumerByteRate?: number
  readonly requestRate?: number
  readonly connections?: number
  readonly inFlightBytes?: number
  readonly topics?: number
  readonly partitions?: number
}

/** What a client quota applies to: a principal, a Kafka `client.id`, both, or an IP address. */
export interface QuotaEntity {
  /** `User:*` is the default for all principals. */
  readonly principal?: string
  /** null is the default for all client ids. */
  readonly clientId?: string | null
  /** null is the default for all addresses. */
  readonly ip?: string | null
}

/** Limits for Kafka clients. The byte rates need a `clientId`, and never lift the principal's {@link Quota}. */
export interface ClientQuota {
  readonly producerByteRate?: number
  readonly consumerByteRate?: number
  /** Stored for Kafka's tools; has no effect. */
  readonly requestPercentage?: number
  /** Stored for Kafka's tools; has no effect. */
  readonly controllerMutationRate?: number
  /** It belongs to an `ip` entity. Stored for Kafka's tools; has no effect. */
  readonly connectionCreationRate?: number
}

export interface ClientQuotaListing {
  readonly entity: QuotaEntity
  readonly quota: ClientQuota
}
