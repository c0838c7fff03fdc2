// Decides whether this process may change the log's segments on remote storage (S3, etcd, ZooKeeper).
//
// A copy of a data directory has the same chain as the original, and would seal, trim and delete the original's
// segments. So a copy only reads them, until an operator requests a takeover. The takeover fences the previous owner:
//
//   chain.epoch = 2      remote storage:   owner-LOG-1   owner-LOG-2   (owner-LOG-3 is absent: not fenced)
//
// A marker is an empty loglet, so every provider supports it, and `create` gives each epoch to exactly one process. A
// log that was never taken over has epoch 0 and no marker. The marker is checked before each create, trim and removal;
// appends are fenced by sealing the open segment. An operation that passed its check just before the takeover still
// completes.

import { type Chain, ChainInvalidError, logletsOf, withEpoch } from '../chain.ts'
import { LogletExistsError, LogletLostError } from '../contract.ts'
import { backendOf, leafSpecOf } from '../durability.ts'
import type { LogletRegistry } from '../registry.ts'

/** The part of `ChainView` that is needed here. */
interface ChainAccess {
  readonly options: { readonly registry: LogletRegistry }
  readonly isAdopted: boolean
  readonly chain: Chain
  refresh(): Promise<Chain>
  change(step: (chain: Chain) => Chain, isApplied: (chain: Chain) => boolean): Promise<unknown>
}

export interface OwnershipOptions {
  /** Identifies the log, also in copies of its directory: up to 16 letters and digits. */
  readonly logId: () => string
  /** Whether this process runs on a copy of a data directory. */
  readonly isCopy: () => boolean
  /** A takeover will follow once the log is open. It may be rejected, so nothing is deleted before it. */
  readonly isTakingOver: boolean
  /** An additional check before each create, trim and removal. @throws {NotOwnerError} */
  readonly checkFence?: () => Promise<void>
}

const reasons = {
  copy: 'this data directory is a copy',
  fenced: 'this data directory was taken over by a copy of it',
  unregistered: 'this process was fenced',
} as const

/** This process may read the remote storage of the log, but not change it. Nothing was changed. */
export class NotOwnerError extends ChainInvalidError {
  override readonly name = 'NotOwnerError'
  override readonly code = 'LOG_NOT_OWNER'

  constructor(reason: keyof typeof reasons, target: string, cause?: unknown) {
    super(`${reasons[reason]}, so its broker does not write to ${target}`)
    if (cause !== undefined) this.cause = cause
  }
}

export class Ownership {
  private readonly view: ChainAccess
  private readonly options: OwnershipOptions | undefined
  private fenced: NotOwnerError | undefined

  /** Without options, this process owns everything. */
  constructor(view: ChainAccess, options: OwnershipOptions | undefined) {
    this.view = view
    this.options = options
  }

  get isCopy(): boolean {
    return this.options?.isCopy() === true
  }

  /** Why the log's remote segments are read-only here, as far as is known; undefined if they are not. */
  get problem(): NotOwnerError | undefined {
    const [address] = this.addresses()
    if (address === undefined) return undefined
    return this.isCopy ? new NotOwnerError('copy', address) : this.fenced
  }

  /** @throws {NotOwnerError} unless this process may change loglets of the spec */
  async require(spec: string): Promise<void> {
    if (this.options === undefined || backendOf(spec) === undefined) return
    const address = leafSpecOf(spec)
    if (this.isCopy) throw new NotOwnerError('copy', address)
    if (this.view.isAdopted && (await this.isFenced(address))) {
      this.fenced = new NotOwnerError('fenced', address)
      throw this.fenced
    }
    this.fenced = undefined
    await this.options.checkFence?.()
  }

  /** Like {@link require}, but uses the result of the last check instead of making a request. */
  requireKnown(spec: string): void {
    if (backendOf(spec) === undefined) return
    if (this.isCopy) throw new NotOwnerError('copy', leafSpecOf(spec))
    if (this.fenced !== undefined) throw this.fenced
  }

  /** Like {@link require}, but returns false instead of throwing. */
  async allows(spec: string): Promise<boolean> {
    try {
      await this.require(spec)
      return true
    } catch (error) {
      if (error instanceof NotOwnerError) return false
      throw error
    }
  }

  /** Updates {@link problem}. */
  async check(): Promise<void> {
    for (const address of this.addresses()) if (!(await this.allows(address))) return
  }

  /** Fences all other holders of this chain. The caller seals the open segment afterwards. */
  async takeOver(): Promise<void> {
    const addresses = this.addresses()
    if (addresses.length === 0) return
    // An interrupted takeover may have left the chain's epoch without its marker.
    if (this.epoch > 0) await this.createMarkers(addresses, this.epoch)
    // Update the chain first: other nodes of this cluster would mistake a newer marker for a takeover by a copy.
    for (let epoch = this.epoch + 1; ; epoch++) {
      await this.view.change(
        chain => withEpoch(chain, epoch),
        chain => (chain.epoch ?? 0) >= epoch,
      )
      if (await this.createMarkers(addresses, epoch)) break
    }
    this.fenced = undefined
  }

  private get epoch(): number {
    return this.view.chain.epoch ?? 0
  }

  /** One for each location, with its newest options: a marker can be created there only once. */
  private addresses(): readonly string[] {
    const specs = new Set(logletsOf(this.view.chain).map(({ spec }) => spec))
    const remote = [...specs].filter(spec => backendOf(spec) !== undefined)
    const locate = (spec: string): string => this.view.options.registry.properties(spec).location
    return [...new Map(remote.map(spec => [locate(spec), leafSpecOf(spec)])).values()]
  }

  private markerOf(epoch: number): string {
    return `owner-${this.options?.logId()}-${epoch}`
  }

  private async isFenced(address: string): Promise<boolean> {
    for (let { epoch } = this; await this.hasMarker(address, epoch + 1); { epoch } = this) {
      // In a cluster, another node with the same chain may have done the takeover.
      await this.view.refresh()
      if (this.epoch === epoch) return true
    }
    return false
  }

  /** False if another process has the epoch. Still creates the marker at each address, so that none is missing. */
  private async createMarkers(addresses: readonly string[], epoch: number): Promise<boolean> {
    let isOurs = true
    for (const address of addresses) if (!(await this.createMarker(address, epoch))) isOurs = false
    return isOurs
  }

  private async hasMarker(address: string, epoch: number): Promise<boolean> {
    try {
      await (await this.view.options.registry.open(this.markerOf(epoch), address)).close()
      return true
    } catch (error) {
      if (error instanceof LogletLostError) return false
      throw error
    }
  }

  /** Returns false if it already exists. */
  private async createMarker(address: string, epoch: number): Promise<boolean> {
    try {
      await (await this.view.options.registry.create(this.markerOf(epoch), address)).close()
      return true
    } catch (error) {
      if (error instanceof LogletExistsError) return false
      throw error
    }
  }
}
