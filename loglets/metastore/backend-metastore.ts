// A cluster's metastore on a storage backend. It needs no quorum of the cluster's nodes, so a single node can operate.
//
//   value in the backend   header length u32 | header JSON {format, version, members, birth, registry?} | value
//   <dir>/seen.json        {format, instance, version, members, birth, registry?}: the latest state seen here
//
// A backend that is unreachable, was wiped or was rolled back is never mistaken for an empty metastore, as far as this
// node can tell from its disk. Writes are conditional on the backend's own version, called `instance` here.

import { viewOf } from '../../wire/bytes/view.ts'
import type { Clock, Disk, Random } from '../ports/ports.ts'
import { makeDir, readFile, replaceFile } from './atomic-file.ts'
import { type BrokerRegistry, isBrokerRegistry } from './broker-registry.ts'
import {
  type ClusterMetaStore,
  ForeignMetaStoreError,
  type KnownMetaStoreState,
  type MetaStoreMember,
} from './cluster-metastore.ts'
import {
  type MetaStore,
  MetaStoreCorruptError,
  MetaStoreRolledBackError,
  MetaStoreUnavailableError,
  type NoteStore,
  type WriteResult,
} from './metastore.ts'

export interface BackendMetaStoreOptions {
  /** The versioned value in the backend. */
  readonly store: MetaStore
  /** The name shown to operators: `KIND://ADDRESS`. */
  readonly name: string
  readonly disk: Disk
  /** Created if it does not exist. */
  readonly dir: string
  readonly clock: Clock
  readonly random: Random
  /** The members of a new cluster. */
  readonly initialMembers: readonly MetaStoreMember[]
  /** The id that the metastore gets with its first value, if it continues another one. Default: a random id. */
  readonly birth?: string | undefined
  readonly notes?: NoteStore
}

interface Header extends Omit<KnownMetaStoreState, 'instance' | 'value'> {
  readonly birth: string
  /** Absent if the cluster has fixed peers. */
  readonly registry?: BrokerRegistry
}

interface Snapshot {
  readonly instance: number
  /** Undefined before the first write. */
  readonly header: Header | undefined
  readonly value: Uint8Array | undefined
}

/** The latest state that this node has seen. */
export type SeenState = Header & Pick<KnownMetaStoreState, 'instance'>

const format = 1
const fileName = 'seen.json'
/** Enough for a header with 100 members. */
const headerReserveBytes = 16 << 10
const attemptsMax = 12
const pollMsMin = 1000
/** The poll interval is at least this multiple of the duration of the last poll. */
const pollIntervalFactor = 50

export class BackendMetaStore implements ClusterMetaStore {
  readonly isVoted = false
  readonly notes?: NoteStore
  /** Called with the registry that a write of the value would be conditional on. It throws to reject the write. */
  checkWriter: (registry: BrokerRegistry | undefined) => void = () => {}
  private readonly options: BackendMetaStoreOptions
  private readonly listeners: (() => void)[] = []
  private seen: SeenState | undefined
  private loading: Promise<void> | undefined
  private saving: Promise<void> = Promise.resolve()
  private lastError: string | undefined
  private nextPollAt = 0

  constructor(options: BackendMetaStoreOptions) {
    this.options = options
    if (options.notes !== undefined) this.notes = options.notes
  }

  get name(): string {
    return this.options.name
  }

  /** As of the latest response. */
  get registry(): BrokerRegistry | undefined {
    return this.seen?.registry
  }

  /** It is that of the latest response, and undefined before the first write. */
  get header(): SeenState | undefined {
    return this.seen
  }

  get writeDelayMs(): number {
    return this.options.store.writeDelayMs ?? 0
  }

  get valueBytesMax(): number | undefined {
    const { valueBytesMax } = this.options.store
    return valueBytesMax === undefined ? undefined : valueBytesMax - headerReserveBytes
  }

  get birth(): string | undefined {
    return this.seen?.birth
  }

  get members(): readonly MetaStoreMember[] {
    return this.seen?.members ?? []
  }

  get trouble(): string | undefined {
    return this.lastError
  }

  async known(): Promise<KnownMetaStoreState> {
    await this.load()
    return this.seen ?? { instance: 0, version: 0, members: this.options.initialMembers }
  }

  async refresh(): Promise<void> {
    const { clock } = this.options
    const startedAt = clock.now()
    if (startedAt < this.nextPollAt) return
    await this.readLatest().catch(() => {})
    this.nextPollAt =
      clock.now() + Math.max(pollMsMin, pollIntervalFactor * (clock.now() - startedAt))
  }

  /** @throws {MetaStoreUnavailableError}, {MetaStoreCorruptError}, {ForeignMetaStoreError} */
  async read(): Promise<{ readonly value: Uint8Array | undefined; readonly version: number }> {
    const { value, header } = await this.readLatest()
    return { value, version: header?.version ?? 0 }
  }

  /** @throws like `read`; RangeError for a value that is too large */
  async write(
    value: Uint8Array,
    expectedVersion: number,
    version = expectedVersion + 1,
  ): Promise<WriteResult> {
    const { header, ...found } = await this.change(({ header: now }) => {
      this.checkWriter(now?.registry)
      if ((now?.version ?? 0) !== expectedVersion) return undefined
      const birth = expectedVersion === 0 ? this.options.birth : undefined
      return { value, version, ...(birth && { birth }) }
    })
    const at = header?.version ?? 0
    return found.isWritten
      ? { ok: true, version: at }
      : { ok: false, version: at, value: found.value }
  }

  async changeMembers(
    expected: readonly MetaStoreMember[],
    members: readonly MetaStoreMember[],
  ): Promise<readonly MetaStoreMember[]> {
    const { initialMembers } = this.options
    const { header } = await this.change(({ header: now }) =>
      (now?.members ?? initialMembers).join() === expected.join() ? { members } : undefined,
    )
    return header?.members ?? initialMembers
  }

  /** Replaces the registry by compare-and-set, unless `step` returns undefined. @throws like `write` */
  async changeRegistry(
    step: (registry: BrokerRegistry | undefined) => BrokerRegistry | undefined,
  ): Promise<void> {
    await this.change(({ header }) => {
      const registry = step(header?.registry)
      return registry && { registry }
    })
  }

  /** Like `write`, but the metastore also gets a new id and loses its registrations. Returns false on a conflict. */
  async restart(value: Uint8Array, expectedVersion: number): Promise<boolean> {
    const birth = this.options.random.hex(16)
    const { isWritten } = await this.change(({ header }) => {
      if (header?.version !== expectedVersion) return undefined
      const registry = { level: header.registry?.level ?? 0, brokers: [] }
      return { value, version: expectedVersion + 1, birth, registry }
    })
    return isWritten
  }

  /** Replaces what a directory has seen with the latest response. */
  async saveTo(disk: Disk, dir: string): Promise<void> {
    const content = new TextEncoder().encode(`${JSON.stringify({ format, ...this.seen })}\n`)
    await makeDir(disk, dir)
    await replaceFile(disk, dir, fileName, [content])
  }

  /** Calls `listener` whenever a read or write finds a newer state. */
  onChange(listener: () => void): void {
    this.listeners.push(listener)
  }

  close(): void {}

  async dispose(): Promise<void> {
    await this.options.store.dispose?.()
  }

  /** Writes the result of `step` on the latest content; retries until it is written or `step` returns undefined. */
  private async change(
    step: (readLatest: Snapshot) => Partial<Header & Snapshot> | undefined,
  ): Promise<Snapshot & { readonly isWritten: boolean }> {
    const { store, initialMembers, random, name } = this.options
    let found = await this.readLatest()
    for (let attempt = 0; attempt < attemptsMax; attempt++) {
      const next = step(found)
      if (next === undefined) return { ...found, isWritten: false }
      const { value = found.value, version, members, registry = found.header?.registry } = next
      const header = {
        version: version ?? found.header?.version ?? 0,
        members: members ?? found.header?.members ?? initialMembers,
        birth: next.birth ?? found.header?.birth ?? random.hex(16),
        ...(registry === undefined ? {} : { registry }),
      }
      const { seen } = this
      const { instance } = found
      const result = await this.trackAvailability(() =>
        store.write(encode(header, value), instance),
      )
      if (result.ok) {
        await this.remember({ ...header, instance: result.version })
        return { instance: result.version, header, value, isWritten: true }
      }
      found = await this.accept(result.value, result.version, seen)
    }
    throw new MetaStoreUnavailableError(`the metastore ${name} has too many concurrent writers`)
  }

  private async readLatest(): Promise<Snapshot> {
    await this.load()
    // A state that was seen before the read began cannot be newer than the response.
    const { seen } = this
    const { value, version } = await this.trackAvailability(() => this.options.store.read())
    return this.accept(value, version, seen)
  }

  /** Checks a backend response against the state seen earlier, and remembers it. */
  private async accept(
    bytes: Uint8Array | undefined,
    instance: number,
    before: SeenState | undefined,
  ): Promise<Snapshot> {
    const { name } = this.options
    const found = bytes === undefined ? undefined : decode(bytes, name)
    const error = before && findDiscontinuity(name, before, found?.header.birth, instance)
    if (error !== undefined) throw this.fail(error)
    if (found === undefined) return { instance, header: undefined, value: undefined }
    const { header, value } = found
    await this.remember({ ...header, instance })
    return { instance, header, value }
  }

  private async trackAvailability<T>(work: () => Promise<T>): Promise<T> {
    try {
      const result = await work()
      this.lastError = undefined
      return result
    } catch (error) {
      throw this.fail(error as Error)
    }
  }

  private fail(error: Error): Error {
    this.lastError = error.message
    return error
  }

  private async remember(seen: SeenState): Promise<void> {
    if (seen.instance <= (this.seen?.instance ?? 0)) return
    this.seen = seen
    for (const listener of this.listeners) listener()
    const { disk, dir } = this.options
    this.saving = this.saving.then(async () => {
      // A newer state was seen in the meantime, and its write is queued after this one.
      if (this.seen === seen) await this.saveTo(disk, dir)
    })
    // A full disk must not cut the node off from its metastore. It only means that less is known after a restart.
    this.saving = this.saving.catch(() => {})
    await this.saving
  }

  private load(): Promise<void> {
    this.loading ??= readSeen(this.options.disk, this.options.dir).then(found => {
      this.seen ??= found
    })
    return this.loading
  }
}

/** The error if a metastore with this id and instance cannot be a later state of the one that was seen `before`. */
export function findDiscontinuity(
  name: string,
  before: SeenState,
  birth: string | undefined,
  instance: number,
): Error | undefined {
  if (birth !== undefined && birth !== before.birth) {
    return new ForeignMetaStoreError(
      `the metastore ${name} and this data directory belong to different clusters: ` +
        `the metastore's id is ${birth}, expected ${before.birth}`,
    )
  }
  if (instance >= before.instance) return undefined
  return new MetaStoreRolledBackError(
    `the metastore ${name} went back from version ${before.instance} to ${instance}: ` +
      `use its previous address, or restore it. Nothing was changed`,
  )
}

/** The latest state seen with this disk; undefined if it never used a backend. @throws {MetaStoreCorruptError} */
export async function readSeen(disk: Disk, dir: string): Promise<SeenState | undefined> {
  const bytes = await readFile(disk, `${dir}/${fileName}`)
  if (bytes === undefined) return undefined
  try {
    const found = JSON.parse(new TextDecoder().decode(bytes)) as SeenState & { format: unknown }
    const { instance, birth, version, members, registry } = found
    if (found.format === format && Number.isSafeInteger(instance) && typeof birth === 'string')
      return { instance, birth, version, members, ...(isBrokerRegistry(registry) && { registry }) }
  } catch {
    // Reported below.
  }
  throw new MetaStoreCorruptError(
    `${dir}/${fileName} is corrupt: restore it from a backup, or start the node with an empty directory`,
  )
}

function encode(header: Header, value: Uint8Array = new Uint8Array()): Uint8Array {
  const text = new TextEncoder().encode(JSON.stringify({ format, ...header }))
  const bytes = new Uint8Array(4 + text.length + value.length)
  viewOf(bytes).setUint32(0, text.length)
  bytes.set(text, 4)
  bytes.set(value, 4 + text.length)
  return bytes
}

/** @throws {MetaStoreCorruptError} */
function decode(
  bytes: Uint8Array,
  name: string,
): { readonly header: Header; readonly value: Uint8Array | undefined } {
  const length = bytes.length < 4 ? 0 : viewOf(bytes).getUint32(0)
  let found: Partial<Header> & { readonly format?: unknown } = {}
  try {
    found = JSON.parse(new TextDecoder().decode(bytes.subarray(4, 4 + length))) as typeof found
  } catch {
    // Reported below.
  }
  if (typeof found.format === 'number' && found.format > format)
    throw new MetaStoreCorruptError(
      `the metastore ${name} has format ${found.format}, this version reads ${format}: upgrade logloom`,
    )
  const { version, members, birth, registry } = found
  const isValid =
    found.format === format &&
    Number.isSafeInteger(version) &&
    typeof birth === 'string' &&
    Array.isArray(members) &&
    members.every(member => typeof member === 'string') &&
    (registry === undefined || isBrokerRegistry(registry))
  if (!isValid)
    throw new MetaStoreCorruptError(
      `${name} contains data that is not a cluster's metastore: choose another path in --metastore`,
    )
  const value = bytes.subarray(4 + length)
  return {
    header: { version: version as number, members, birth, ...(registry && { registry }) },
    // The first writes may only set the members.
    value: version === 0 ? undefined : value,
  }
}
