// Exchanges checkpoints between nodes (architecture.md 5.2). Below the log's trim point, checkpoints are the only
// source of the state. So a trim waits until enough nodes have a checkpoint past it, unless a storage backend has them.
// A node whose state ends before the trim point, or far behind the others', fetches one from another node.
//
//   state.make   { past, wait? } → { applied }       write a checkpoint, unless there is one at or past `past`;
//                                                    with `wait: false`, only if the state has already reached `past`;
//                                                    with `store: true`, the state store counts if no checkpoint fits
//   state.list   {}              → { checkpoints }   applied positions, newest last; a running broker adds its
//                                                    `applied` and `logBytes`, and a starting one its `stored` position
//   state.read   { applied, at } → { bytes, size }   a chunk of the checkpoint file or manifest
//   state.data   { name, at }    → { bytes, size }   a chunk of a data file that a manifest names
//
// A fetched file is verified before it gets its final name, and again when it is used. A manifest gets its name last.
// If the other node removes a file during the download, its newer checkpoint is fetched, which shares most files.

import type { AdaptiveTimeouts } from '../../loglets/adaptive-timeouts.ts'
import type { Message, Net, NodeId } from '../../loglets/ports/net.ts'
import type { Disk } from '../../loglets/ports/ports.ts'
import { LogloomError } from '../../wire/errors.ts'
import type { Progress } from '../core/engine/checkpoints/replay-cost.ts'
import type { BrokerLogger } from '../core/host/logger.ts'
import { receiveCheckpoint } from '../core/state/checkpoint.ts'
import { writeDataFile } from '../core/state/checkpoints/data-file.ts'
import {
  checkpointName,
  checkpointsIn,
  isDataFileName,
  readFile,
} from '../core/state/checkpoints/files.ts'
import { isCallError } from './repair/inventories.ts'

const verbs = {
  make: 'state.make',
  list: 'state.list',
  read: 'state.read',
  readData: 'state.data',
} as const
const chunkBytes = 1 << 20
const makeTimeoutMs = 60_000
const callTimeoutMs = 10_000
const progressTimeoutMs = 1000
/** Checkpoints of one node that a fetch tries. */
const downloadAttemptsMax = 5

export interface CheckpointExchangeOptions {
  readonly net: Net
  readonly disk: Disk
  readonly dir: string
  /** The position of the stored state when this node started. */
  readonly storedPosition?: number | undefined
  /** The other nodes that are up. */
  readonly others: () => readonly NodeId[]
  /** Such a node is not asked to write or send a checkpoint, since each request would time out. */
  readonly hasFailedDisk?: (node: NodeId) => boolean
  /** Number of nodes, including this one, that need a checkpoint before the log may be trimmed. */
  readonly replicasNeeded: () => number
  /** A node that has not joined yet gets a checkpoint too, but does not count. */
  readonly isJoining?: (node: NodeId) => boolean
  /** How long another node may take to write a checkpoint. Default: one minute. */
  readonly makeTimeoutMs?: number
  readonly logger?: Pick<BrokerLogger, 'warn'>
}

export class CheckpointExchange {
  private readonly options: CheckpointExchangeOptions
  private readonly unregisters: (() => void)[]
  /** The `state.make` requests in flight. */
  private readonly making = new Map<AbortController, NodeId>()
  private ownProgress: (() => Progress) | undefined

  constructor(options: CheckpointExchangeOptions) {
    this.options = options
    const { net } = options
    this.unregisters = [
      net.handle(verbs.list, () => this.describe()),
      net.handle(verbs.read, (_, { applied, at }) =>
        this.serve(checkpointName(Number(applied)), at),
      ),
      net.handle(verbs.readData, async (_, { name, at }) => {
        if (isDataFileName(name)) return this.serve(name, at)
        throw new LogloomError('INVALID_REQUEST', 'not the name of a checkpoint data file')
      }),
    ]
  }

  /**
   * Starts serving checkpoint requests from other nodes. `write` writes a checkpoint once the state has reached `past`,
   * and resolves with its position; `applied` and `logBytes` return the state's current progress.
   */
  offer(
    write: (past: number, acceptsStore: boolean) => Promise<number>,
    applied: () => number,
    logBytes: () => number = () => 0,
  ): void {
    const { net } = this.options
    this.ownProgress = () => ({ applied: applied(), logBytes: logBytes() })
    this.unregisters.push(
      net.handle(verbs.make, async (_, { past, wait, store }) => {
        const newest = (await this.listLocal()).at(-1) ?? -1
        if (newest >= Number(past)) return { applied: newest }
        if (wait === false && applied() < Number(past)) return { applied: -1 }
        return { applied: await write(Number(past), store === true) }
      }),
    )
  }

  /** The progress of the first running broker that responds; undefined if none does in time. */
  progress(): Promise<Progress | undefined> {
    const responses = this.options.others().map(async node => {
      const progress = parseProgress(await this.list(node))
      if (progress === undefined) throw new Error(`node ${node} has no running broker`)
      return progress
    })
    // Without a response, the caller replays the log.
    return Promise.any(responses).catch(() => undefined)
  }

  /** The position that each node's broker has applied; undefined if it is not running or does not respond. */
  async appliedPositions(
    nodes: readonly NodeId[],
  ): Promise<ReadonlyMap<NodeId, number | undefined>> {
    const responses = await this.listAll(nodes)
    return new Map(nodes.map(node => [node, parseProgress(responses.get(node))?.applied]))
  }

  /** The position that the state of each node has reached, even if its broker is still starting. Omits silent nodes. */
  async reachedPositions(timeouts?: AdaptiveTimeouts): Promise<ReadonlyMap<NodeId, number>> {
    const { net, others } = this.options
    const found = new Map([[net.self, reachedPosition(await this.describe())]])
    for (const [node, response] of await this.listAll(others(), timeouts)) {
      found.set(node, reachedPosition(response))
    }
    return found
  }

  /** Has a node whose state has reached `past` write a checkpoint. Returns its position, if there is such a node. */
  async ahead(past: number): Promise<number | undefined> {
    return this.firstOf(async node => {
      const response = await this.make(node, { past, wait: false })
      return Number(response.applied) >= past ? Number(response.applied) : undefined
    })
  }

  /**
   * Has the other nodes apply the log up to `past` and write a checkpoint, so that a trim does not overtake them.
   * @throws THROTTLED if fewer than `replicasNeeded` nodes, including this one, then have one
   */
  async spread(
    past: number,
    replicasNeeded = this.options.replicasNeeded(),
    acceptsStore = false,
  ): Promise<void> {
    const request = { past, ...(acceptsStore && { store: true }) }
    const { isJoining, net } = this.options
    const nodes = this.workingNodes()
    const results = await Promise.allSettled(
      nodes.map(async node => Number((await this.make(node, request)).applied)),
    )
    const covering = nodes.filter(
      (_, i) => results[i]?.status === 'fulfilled' && results[i].value >= past,
    )
    const replicas = [net.self, ...covering].filter(node => isJoining?.(node) !== true).length
    if (replicas < replicasNeeded)
      throw new LogloomError(
        'THROTTLED',
        `trimming the log requires a checkpoint past position ${past} on ${replicasNeeded} nodes, ` +
          `but only ${replicas} have one: the others are down or lagging`,
        { limit: replicasNeeded, actual: replicas },
      )
  }

  /** Downloads a checkpoint at or past `past`, if another node has one. Returns its position. */
  async fetch(past: number): Promise<number | undefined> {
    return this.firstOf(async node => {
      let applied = await this.newestOf(node)
      for (let attempt = 1; applied >= past; attempt++)
        try {
          await this.download(node, applied)
          return applied
        } catch (error) {
          const newest = await this.newestOf(node)
          if (newest === applied || attempt === downloadAttemptsMax) throw error
          applied = newest
        }
      return undefined
    })
  }

  /** Stops waiting for the nodes whose disks have failed. */
  onMembersChanged(): void {
    for (const [abort, node] of this.making) {
      if (this.options.hasFailedDisk?.(node))
        abort.abort(new Error(`the disk of ${node} has failed`))
    }
  }

  close(): void {
    for (const stop of this.unregisters) stop()
  }

  private async make(node: NodeId, request: Message): Promise<Message> {
    const { net, makeTimeoutMs: timeoutMs = makeTimeoutMs } = this.options
    const abort = new AbortController()
    this.making.set(abort, node)
    try {
      return await net.call(node, verbs.make, request, { timeoutMs, signal: abort.signal })
    } finally {
      this.making.delete(abort)
    }
  }

  private workingNodes(): readonly NodeId[] {
    const { others, hasFailedDisk } = this.options
    return others().filter(node => hasFailedDisk?.(node) !== true)
  }

  /** Tries the other nodes in order and only logs failures, since the next node may succeed. */
  private async firstOf(
    request: (node: NodeId) => Promise<number | undefined>,
  ): Promise<number | undefined> {
    const { logger } = this.options
    for (const node of this.workingNodes())
      try {
        const found = await request(node)
        if (found !== undefined) return found
      } catch (error) {
        logger?.warn(
          { node, error: (error as Error).message },
          'cannot get a checkpoint from a node',
        )
      }
    return undefined
  }

  /** Sends `state.list` to the nodes in parallel. Omits those that do not respond in time. */
  private async listAll(
    nodes: readonly NodeId[],
    timeouts?: AdaptiveTimeouts,
  ): Promise<ReadonlyMap<NodeId, Message>> {
    const responses = new Map<NodeId, Message>()
    const request = async (node: NodeId): Promise<void> => {
      try {
        responses.set(node, await this.list(node, timeouts))
      } catch (error) {
        if (!isCallError(error)) throw error
      }
    }
    await Promise.all(nodes.map(request))
    return responses
  }

  private list(node: NodeId, timeouts?: AdaptiveTimeouts): Promise<Message> {
    const { net } = this.options
    const options = { timeoutMs: progressTimeoutMs }
    return timeouts === undefined
      ? net.call(node, verbs.list, {}, options)
      : timeouts.call(net, node, verbs.list, {}, options)
  }

  private async describe(): Promise<Message> {
    return {
      checkpoints: [...(await this.listLocal())],
      ...(this.ownProgress?.() ?? { stored: this.options.storedPosition ?? 0 }),
    }
  }

  private listLocal(): Promise<readonly number[]> {
    return checkpointsIn(this.options.disk, this.options.dir)
  }

  private serve(name: string, at: unknown): Promise<Message> {
    const { disk, dir } = this.options
    return readFile(disk, `${dir}/${name}`, async (file, size) => ({
      bytes: await file.read(Number(at), chunkBytes),
      size,
    }))
  }

  private async newestOf(node: NodeId): Promise<number> {
    const options = { timeoutMs: callTimeoutMs }
    const { checkpoints } = await this.options.net.call(node, verbs.list, {}, options)
    return Array.isArray(checkpoints) ? Number(checkpoints.at(-1) ?? -1) : -1
  }

  private download(node: NodeId, applied: number): Promise<void> {
    const { disk, dir } = this.options
    const chunks = this.chunksOf(node, verbs.read, { applied })
    return receiveCheckpoint(disk, dir, applied, chunks, async missing => {
      // Oldest first, the order in which the other node removes them.
      for (const file of missing)
        await writeDataFile(
          disk,
          dir,
          file,
          this.chunksOf(node, verbs.readData, { name: file.name }),
        )
    })
  }

  private async *chunksOf(node: NodeId, verb: string, file: Message): AsyncGenerator<Uint8Array> {
    const options = { timeoutMs: callTimeoutMs }
    for (let at = 0, size = 1; at < size; ) {
      const response = await this.options.net.call(node, verb, { ...file, at }, options)
      if (!(response.bytes instanceof Uint8Array) || response.bytes.length === 0)
        throw new Error(`node ${node} sent an incomplete checkpoint file`)
      yield response.bytes
      at += response.bytes.length
      size = Number(response.size)
    }
  }
}

/** Undefined unless the response to `state.list` is from a running broker. */
function parseProgress({ applied, logBytes }: Message = {}): Progress | undefined {
  return typeof applied === 'number' && typeof logBytes === 'number'
    ? { applied, logBytes }
    : undefined
}

function reachedPosition({ applied, stored = 0, checkpoints }: Message): number {
  const newest = Array.isArray(checkpoints) ? Number(checkpoints.at(-1) ?? 0) : 0
  return Number(applied ?? Math.max(Number(stored), newest))
}
