// The steps of `logloom cluster remove`: drain a running node, wait, and remove it. It knows no sockets, so that the
// simulation's operator runs the same steps.
//
// Guarantees: it returns only once the node is out of the cluster. The brokers keep all state, so it can be run again.

import { isTransient } from '../../../client/base/failures.ts'
import type { Admin, DrainStatus, SegmentLoss } from '../../../client/index.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { drainCancelled } from '../../../wire/text/node-removal.ts'

export type ClusterAdmin = Pick<
  Admin,
  'describeCluster' | 'drainNode' | 'describeDrain' | 'removeNode'
>

export interface RemovalOptions {
  readonly node: string
  readonly force: boolean
  /** The brokers to try first. */
  readonly urls: readonly string[]
  readonly withAdmin: <T>(url: string, work: (admin: ClusterAdmin) => Promise<T>) => Promise<T>
  readonly clock: { now(): number; sleep(ms: number): Promise<void> }
  readonly onProgress: (status: DrainStatus) => void
}

const pollMs = 250
const retryMs = 1000
/** How long it waits for a cluster that stops responding during a drain. */
const outageMsMax = 300_000

export interface RemovalResult {
  readonly wasDrained: boolean
  /** Empty without `force`. */
  readonly losses: readonly SegmentLoss[]
}

export async function removeNode(options: RemovalOptions): Promise<RemovalResult> {
  const removal = new Removal(options)
  const losses = await removal.run()
  return { wasDrained: removal.status?.state === 'drained', losses }
}

class Removal {
  private readonly options: RemovalOptions
  private readonly urls: Set<string>
  /** Undefined until the drain has started. */
  status: DrainStatus | undefined
  private respondedAt = 0
  private wasMember = false

  constructor(options: RemovalOptions) {
    this.options = options
    this.urls = new Set(options.urls)
  }

  async run(): Promise<readonly SegmentLoss[]> {
    const { clock, onProgress, withAdmin } = this.options
    for (;;) {
      let failure: LogloomError | undefined
      for (const url of this.urls) {
        try {
          return await withAdmin(url, admin => this.runOn(admin))
        } catch (error) {
          if (!(error instanceof LogloomError)) throw error
          // The response to an earlier attempt was lost.
          if (error.code === 'UNKNOWN_NODE' && this.wasMember && !this.options.force) return []
          if (!this.mayRetry(error)) throw error
          if (failure === undefined || failure.code === 'INVALID_REQUEST') failure = error
        }
      }
      const last = failure as LogloomError
      if (this.status === undefined || clock.now() - this.respondedAt > outageMsMax) throw last
      onProgress({ ...this.status, problem: last.message })
      await clock.sleep(retryMs)
    }
  }

  private mayRetry(error: LogloomError): boolean {
    // The broker is the node itself.
    if (error.code === 'INVALID_REQUEST') return error.details['node'] === this.options.node
    // A node may be restarting.
    if (error.code === 'TOO_FEW_NODES') return this.status !== undefined
    return isTransient(error)
  }

  private async runOn(admin: ClusterAdmin): Promise<readonly SegmentLoss[]> {
    const { node, force, urls } = this.options
    const { nodes } = await admin.describeCluster()
    const target = nodes.find(each => each.node === node)
    // Like the SDK, never send the token without TLS if the given URLs use it.
    const scheme = urls.every(url => url.startsWith('wss:')) ? 'wss:' : 'ws'
    for (const each of nodes)
      if (each !== target && each.url?.startsWith(scheme)) this.urls.add(each.url)
    this.wasMember ||= target !== undefined && !target.joining
    if (force) return admin.removeNode(node, { force })
    const isRunning = target?.up || (target?.condition ?? 'down') !== 'down'
    if (this.status !== undefined || isRunning || target?.draining) await this.drain(admin)
    await admin.removeNode(node).catch(async (error: LogloomError) => {
      // The others have all entries of this node, which is down, so a drain can replace it.
      const losses = error.details['losses'] as readonly SegmentLoss[] | undefined
      if (!losses?.every(({ end, loses }) => end !== undefined && loses === 'quorum')) throw error
      await this.drain(admin)
      await admin.removeNode(node)
    })
    return []
  }

  private async drain(admin: ClusterAdmin): Promise<void> {
    const { clock, node, onProgress } = this.options
    for (;;) {
      this.status = await (this.status ? admin.describeDrain(node) : startDrain(admin, node))
      this.respondedAt = clock.now()
      if (this.status === undefined || this.status.state === 'drained') return
      if (this.status.state === 'active') throw drainCancelled(node)
      onProgress(this.status)
      await clock.sleep(pollMs)
    }
  }
}

/** Undefined if the cluster has nothing to drain. */
async function startDrain(admin: ClusterAdmin, node: string): Promise<DrainStatus | undefined> {
  const status = await admin.drainNode(node)
  return status.state === 'active' && status.segments === 0 ? undefined : status
}
