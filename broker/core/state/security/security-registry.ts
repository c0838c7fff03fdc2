// API keys, SCRAM users, revocations, ACL bindings and quotas, in memory, with a row each in the state store.
// Authorization reads them here and is notified of changes.

import { packFrame } from '../../../../wire/frames/frame.ts'
import type { QuotaEntity } from '../../../../wire/responses/security.ts'
import {
  type AclBinding,
  type AclFilter,
  bindingKey,
  everyone,
  matches,
} from '../../security/acl.ts'
import type { ApiKey } from '../../security/api-key.ts'
import { type ClientQuota, type ClientQuotaEntry, entityKey } from '../../security/client-quota.ts'
import type { Quota } from '../../security/quota.ts'
import {
  credentialKey,
  type ScramCredential,
  type ScramMechanism,
} from '../../security/scram-credential.ts'
import type { Revocation, Revocations } from '../../security/subject.ts'
import { SizedMap } from '../heap-size.ts'
import {
  aclKey,
  apiKeyKey,
  clientQuotaKey,
  prefixRange,
  quotaKey,
  scramCredentialKey,
} from '../store/keys.ts'
import type { StateStore, StoreOp } from '../store/store.ts'
import { unpackRow, unpackTrusted } from '../trusted-frame.ts'
import { RevocationRegistry } from './revocation-registry.ts'

export const apiKeysMax = 100_000
export const aclBindingsMax = 10_000
/** Principals with a quota of their own. */
export const quotasMax = 10_000
export const clientQuotasMax = 10_000
export const scramCredentialsMax = 10_000

/** A read-only view. */
export interface SecurityView extends Revocations {
  /** Increases with each change. Restarts from 0 in each process. */
  readonly version: number
  /** Increases with each ACL change. */
  readonly aclVersion: number
  readonly apiKeyCount: number
  apiKey(id: string): ApiKey | undefined
  apiKeys(): Iterable<ApiKey>
  acls(): Iterable<AclBinding>
  /** The principal's effective quota: for each kind its own limit, or that of `User:*`. */
  quota(principal: string): Quota | undefined
  /** The quotas as configured, without defaults applied. */
  quotas(): Iterable<readonly [principal: string, quota: Quota]>
  ownQuota(principal: string): Quota | undefined
  readonly clientQuotaCount: number
  clientQuota(entity: QuotaEntity): ClientQuota | undefined
  clientQuotas(): Iterable<ClientQuotaEntry>
  scramCredential(principal: string, mechanism: ScramMechanism): ScramCredential | undefined
  scramCredentials(): Iterable<ScramCredential>
  /** Calls `fn` once after each group of changes takes effect. Returns a function that removes the listener. */
  onChange(fn: () => void): () => void
}

interface StoredAcl {
  readonly id: number
  readonly binding: AclBinding
}

interface ApiKeyRow {
  id: string
  /** `principal` */
  p: string
  /** `hash` */
  h: Uint8Array
  /** `scram` */
  v?: Uint8Array
  /** `description` */
  d: string
  /** `createdAt` */
  c: number
  /** `expiresAt` */
  x?: number
}

export class SecurityRegistry implements SecurityView {
  version = 0
  aclVersion = 0
  nextAclId = 1
  readonly revocations = new RevocationRegistry(op => this.changed(op))
  private readonly store: StateStore
  private readonly keys = new SizedMap<string, ApiKey>()
  private readonly bindings = new SizedMap<string, StoredAcl>()
  private readonly quotaOf = new SizedMap<string, Quota>()
  private readonly clientQuotaOf = new SizedMap<string, ClientQuotaEntry>()
  private readonly credentials = new SizedMap<string, ScramCredential>()
  private readonly listeners = new Set<() => void>()
  private changes: StoreOp[] = []
  private notifiedVersion = 0

  constructor(store: StateStore) {
    this.store = store
  }

  load(): void {
    for (const [, value] of this.store.range(prefixRange(14))) {
      const key = decodeApiKey(value)
      this.keys.set(key.id, key)
    }
    for (const [, value] of this.store.range(prefixRange(15))) {
      const { id, ...binding } = unpackTrusted(value) as unknown as AclBinding & { id: number }
      this.bindings.set(bindingKey(binding), { id, binding })
    }
    for (const [, value] of this.store.range(prefixRange(16))) {
      const row = unpackRow<{ p: string; q: Quota }>(value)
      this.quotaOf.set(row.p, row.q)
    }
    for (const [, value] of this.store.range(prefixRange(26))) {
      const entry = unpackTrusted(value) as unknown as ClientQuotaEntry
      this.clientQuotaOf.set(entityKey(entry.entity), entry)
    }
    for (const [, value] of this.store.range(prefixRange(27))) {
      const credential = copyCredential(unpackTrusted(value) as unknown as ScramCredential)
      this.credentials.set(credentialKey(credential.principal, credential.mechanism), credential)
    }
    this.revocations.load(this.store)
  }

  get heapBytes(): number {
    const parts = [
      this.keys,
      this.bindings,
      this.quotaOf,
      this.clientQuotaOf,
      this.credentials,
      this.revocations,
    ]
    return parts.reduce((sum, { heapBytes }) => sum + heapBytes, 0)
  }

  get apiKeyCount(): number {
    return this.keys.size
  }

  get aclCount(): number {
    return this.bindings.size
  }

  get quotaCount(): number {
    return this.quotaOf.size
  }

  get clientQuotaCount(): number {
    return this.clientQuotaOf.size
  }

  get scramCredentialCount(): number {
    return this.credentials.size
  }

  /** Whether there are changes that listeners have not been notified of. */
  get hasChanges(): boolean {
    return this.notifiedVersion !== this.version
  }

  apiKey(id: string): ApiKey | undefined {
    return this.keys.get(id)
  }

  apiKeys(): Iterable<ApiKey> {
    return this.keys.values()
  }

  *acls(): Iterable<AclBinding> {
    for (const { binding } of this.bindings.values()) yield binding
  }

  quota(principal: string): Quota | undefined {
    const own = this.quotaOf.get(principal)
    const fallback = this.quotaOf.get(everyone)
    return own === undefined || fallback === undefined ? (own ?? fallback) : { ...fallback, ...own }
  }

  ownQuota(principal: string): Quota | undefined {
    return this.quotaOf.get(principal)
  }

  quotas(): Iterable<readonly [string, Quota]> {
    return this.quotaOf
  }

  clientQuota(entity: QuotaEntity): ClientQuota | undefined {
    return this.clientQuotaOf.get(entityKey(entity))?.quota
  }

  clientQuotas(): Iterable<ClientQuotaEntry> {
    return this.clientQuotaOf.values()
  }

  scramCredential(principal: string, mechanism: ScramMechanism): ScramCredential | undefined {
    return this.credentials.get(credentialKey(principal, mechanism))
  }

  scramCredentials(): Iterable<ScramCredential> {
    return this.credentials.values()
  }

  revocation(minter: string, subject: string): Revocation | undefined {
    return this.revocations.get(minter, subject)
  }

  onChange(fn: () => void): () => void {
    this.listeners.add(fn)
    return () => {
      this.listeners.delete(fn)
    }
  }

  /** Notifies the listeners. Must not be called while an entry is being applied. */
  notify(): void {
    if (!this.hasChanges) return
    this.notifiedVersion = this.version
    for (const listener of this.listeners) listener()
  }

  addKey(key: ApiKey): void {
    this.keys.set(key.id, key)
    this.changed({ type: 'put', key: apiKeyKey(key.id), value: encodeApiKey(key) })
  }

  removeKey(id: string): void {
    this.keys.delete(id)
    this.changed({ type: 'delete', key: apiKeyKey(id) })
  }

  hasAcl(binding: AclBinding): boolean {
    return this.bindings.has(bindingKey(binding))
  }

  addAcl(binding: AclBinding): void {
    const id = this.nextAclId++
    const { principal, permission, resource, pattern, name, operation, ...optional } = binding
    const row = { id, principal, permission, resource, pattern, name, operation, ...optional }
    this.bindings.set(bindingKey(binding), { id, binding })
    this.aclVersion++
    this.changed({ type: 'put', key: aclKey(id), value: packFrame(row) })
  }

  removeAcl(binding: AclBinding): void {
    const key = bindingKey(binding)
    const stored = this.bindings.get(key)
    if (stored === undefined) return
    this.bindings.delete(key)
    this.aclVersion++
    this.changed({ type: 'delete', key: aclKey(stored.id) })
  }

  /** In creation order. */
  aclsMatching(filter: AclFilter): readonly AclBinding[] {
    return [...this.acls()].filter(binding => matches(filter, binding))
  }

  setQuota(principal: string, quota: Quota | undefined): void {
    const key = quotaKey(principal)
    if (quota === undefined) {
      this.quotaOf.delete(principal)
      this.changed({ type: 'delete', key })
    } else {
      this.quotaOf.set(principal, quota)
      this.changed({ type: 'put', key, value: packFrame({ p: principal, q: quota }) })
    }
  }

  setClientQuota(entity: QuotaEntity, quota: ClientQuota | undefined): void {
    const name = entityKey(entity)
    this.setRow(this.clientQuotaOf, name, clientQuotaKey(name), quota && { entity, quota })
  }

  setScramCredential(
    principal: string,
    mechanism: ScramMechanism,
    credential: ScramCredential | undefined,
  ): void {
    const name = credentialKey(principal, mechanism)
    this.setRow(
      this.credentials,
      name,
      scramCredentialKey(name),
      credential && copyCredential(credential),
    )
  }

  takeChanges(ops: StoreOp[]): void {
    for (const change of this.changes) ops.push(change)
    this.changes = []
  }

  private setRow<T extends object>(
    rows: Map<string, T>,
    name: string,
    key: Uint8Array,
    row: T | undefined,
  ): void {
    if (row === undefined) {
      if (rows.delete(name)) this.changed({ type: 'delete', key })
    } else {
      rows.set(name, row)
      this.changed({ type: 'put', key, value: packFrame(Object.fromEntries(Object.entries(row))) })
    }
  }

  private changed(op: StoreOp): void {
    this.version++
    this.changes.push(op)
  }
}

/** Copies the bytes, which are views of a log entry or of the store's page. */
function copyCredential(credential: ScramCredential): ScramCredential {
  const { principal, mechanism, createdAt, iterations, salt, storedKey, serverKey } = credential
  const keys = { storedKey: Uint8Array.from(storedKey), serverKey: Uint8Array.from(serverKey) }
  return { principal, mechanism, createdAt, iterations, salt: Uint8Array.from(salt), ...keys }
}

function encodeApiKey(key: ApiKey) {
  const { id, principal, hash, scram, description, createdAt, expiresAt } = key
  const x = expiresAt === undefined ? {} : { x: expiresAt }
  const v = scram === undefined ? {} : { v: scram }
  return packFrame({
    id,
    p: principal,
    h: hash,
    d: description,
    c: createdAt,
    ...x,
    ...v,
  } satisfies ApiKeyRow)
}

function decodeApiKey(value: Uint8Array): ApiKey {
  const row = unpackRow<ApiKeyRow>(value)
  const expiresAt = row.x
  return {
    id: row.id,
    principal: row.p,
    // Copy the bytes, which are a view of the store's page.
    hash: row.h.slice(),
    ...(row.v === undefined ? {} : { scram: row.v.slice() }),
    description: row.d,
    createdAt: row.c,
    ...(expiresAt === undefined ? {} : { expiresAt }),
  }
}
