// A cluster's metastore that follows the chain when another node hands it over to a new metastore (handover.ts), so
// that a cluster can change its metastore one node at a time. The new metastore inherits the cluster's `birth`.

import { decodeChain, LogElsewhereError, lastSegment } from '../chain.ts'
import type { ClusterMetaStore, KnownMetaStoreState, MetaStoreMember } from './cluster-metastore.ts'
import { contentOf, handOver, noticeIn } from './handover.ts'
import { MetaStoreUnavailableError, type NoteStore, type WriteResult } from './metastore.ts'
import type { History } from './paxos/lineage.ts'

export interface ForwardingOptions<T extends ClusterMetaStore> {
  readonly origin: ClusterMetaStore
  readonly node: string
  /** Opens the metastore with this name. Does no I/O. */
  readonly open: (name: string) => T
  /** The metastore that a log whose open segment has this spec may have moved to. */
  readonly nextTo: (spec: string) => string | undefined
  /** While this is false, requests fail with {@link LogElsewhereError} instead of being forwarded. */
  readonly mayFollow: () => boolean
  /** Called before the first request is forwarded, and again if it rejects. */
  readonly onFollow: (target: T) => Promise<void>
}

export class ForwardingMetaStore<T extends ClusterMetaStore> implements ClusterMetaStore {
  readonly notes?: NoteStore
  readonly origin: ClusterMetaStore
  /** The name of the metastore that has the chain now; undefined while that is the origin. */
  movedTo: string | undefined
  private readonly options: ForwardingOptions<T>
  private readonly opened = new Map<string, T>()
  private current: ClusterMetaStore
  private following: Promise<void> | undefined
  private refreshedVersion = 0

  constructor(options: ForwardingOptions<T>) {
    this.options = options
    this.origin = options.origin
    this.current = options.origin
    if (this.origin.notes !== undefined) this.notes = this.origin.notes
  }

  get isVoted(): boolean {
    return this.current.isVoted
  }

  get valueBytesMax(): number | undefined {
    return this.current.valueBytesMax
  }

  get birth(): string | undefined {
    return this.origin.birth
  }

  get members(): readonly MetaStoreMember[] {
    return this.origin.members
  }

  get history(): History | undefined {
    return this.origin.history
  }

  get trouble(): string | undefined {
    return this.current.trouble
  }

  known(): Promise<KnownMetaStoreState> {
    return this.origin.known()
  }

  async refresh(): Promise<void> {
    await this.current.refresh()
    if (this.movedTo !== undefined || !this.options.mayFollow()) return
    const { version, value } = await this.origin.known()
    if (version === this.refreshedVersion) return
    try {
      await this.followNotice(value ?? (await this.origin.read()).value)
      this.refreshedVersion = version
    } catch {
      // The next poll tries again, and the next read reports the error.
    }
  }

  async learnFrom(node: string): Promise<void> {
    await this.origin.learnFrom?.(node)
  }

  read(): Promise<{ readonly value: Uint8Array | undefined; readonly version: number }> {
    return this.forward(store => store.read())
  }

  write(value: Uint8Array, expectedVersion: number, version?: number): Promise<WriteResult> {
    return this.forward(store => store.write(value, expectedVersion, version))
  }

  async prepareWrite(): Promise<void> {
    await this.current.prepareWrite?.()
  }

  changeMembers(
    expected: readonly MetaStoreMember[],
    members: readonly MetaStoreMember[],
    expectedVersion?: number,
  ): Promise<readonly MetaStoreMember[]> {
    return this.origin.changeMembers(expected, members, expectedVersion)
  }

  async flush(): Promise<void> {
    await this.origin.flush?.()
  }

  close(): void {
    for (const store of [this.origin, ...this.opened.values()]) store.close()
  }

  /** A write may be repeated: if the origin had applied it, the chain has moved with it, and the version conflicts. */
  private async forward<
    R extends { readonly version: number; readonly value?: Uint8Array | undefined },
  >(request: (store: ClusterMetaStore) => Promise<R>): Promise<R> {
    if (this.movedTo !== undefined) return request(this.current)
    let response: R
    try {
      response = await request(this.origin)
    } catch (error) {
      if (!(error instanceof MetaStoreUnavailableError && (await this.followLog()))) throw error
      return request(this.current)
    }
    return (await this.followNotice(response.value)) ? request(this.current) : response
  }

  /** Returns false unless the value says that the chain has left. */
  private async followNotice(value: Uint8Array | undefined): Promise<boolean> {
    const notice = noticeIn(value)
    if (notice?.notice !== 'left') return false
    const { to: name, birth: store } = notice
    // The node that began the handover may have crashed before its last step.
    if (!(await this.hasChain(name)))
      await handOver({
        from: this.origin,
        to: this.open(name),
        name,
        node: this.options.node,
        store,
      })
    await this.follow(name)
    return true
  }

  /** Voters that have moved no longer respond, so a node that missed the notice looks for the chain next to the log. */
  private async followLog(): Promise<boolean> {
    const { value } = await this.origin.known()
    if (value === undefined) return false
    const notice = noticeIn(value)
    if (notice?.notice === 'expected') return false
    const name = notice?.to ?? this.options.nextTo(lastSegment(decodeChain(value)).spec)
    // The caller reports the origin's outage.
    if (name === undefined || !(await this.hasChain(name).catch(() => false))) return false
    await this.follow(name)
    return true
  }

  private async hasChain(name: string): Promise<boolean> {
    const target = this.open(name)
    return (await contentOf(target)).chain !== undefined && target.birth === this.birth
  }

  private async follow(name: string): Promise<void> {
    const { mayFollow, onFollow } = this.options
    if (!mayFollow())
      throw new LogElsewhereError({ notice: 'left', to: name, birth: `${this.birth}` })
    const target = this.open(name)
    this.following ??= onFollow(target).catch((error: unknown) => {
      this.following = undefined
      throw error
    })
    await this.following
    this.current = target
    this.movedTo = name
  }

  private open(name: string): T {
    const store = this.opened.get(name) ?? this.options.open(name)
    this.opened.set(name, store)
    return store
  }
}
