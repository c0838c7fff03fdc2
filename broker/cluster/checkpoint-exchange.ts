// Exchanges checkpoints between nodes (architecture.md 5.2). Below the log's trim point, checkpoints are the only
// source of the state. So a trim waits until enough nodes have a checkpoint past it, and a node whose state ends before
// the trim point fetches one from another node.
//
//   state.make   { past, wait? } → { applied }       write a checkpoint, unless there is one at or past `past`;
//                                                    with `wait: false`, only if the state has already reached `past`
//   state.list   {}              → { checkpoints }   applied positions, newest last
//   state.read   { applied, at } → { bytes, size }   a chunk of the checkpoint file or manifest
//   state.data   { name, at }    → { bytes, size }   a chunk of a data file that a manifest names
//
// A fetched file is verified before it gets its final name, and again when it is used. A manifest gets its name last.
// If the other node removes a file during the download, its newer checkpoint is fetched, which shares most files.

import type { Message, Net, NodeId } from '../../loglets/ports/net.ts'
import type { Disk } from '../../loglets/ports/ports.ts'
import { LogloomError } from '../../wire/errors.ts'
import type { BrokerLogger } from '../host/logger.ts'
import { isCheckpoint, removeObsoleteFiles } from '../state/checkpoint.ts'
import { isIntact, writeDataFile } from '../state/checkpoints/data-file.ts'
import {
  checkpointName,
  checkpointsIn,
  isDataFileName,
  readFile,
  writeVerified,
} from '../state/checkpoints/files.ts'
import { readManifest } from '../state/checkpoints/manifest.ts'

const verbs = {
  make: 'state.make',
  list: 'state.list',
  read: 'state.read',
  readData: 'state.data',
} as const
const chunkBytes = 1 << 20
const makeTimeoutMs = 60_000
const callTimeoutMs = 10_000
/** Checkpoints of one node that a fetch tries. */
const downloadAttemptsMax = 5

export interface CheckpointExchangeOptions {
  readonly net: Net
  readonly disk: Disk
  readonly dir: string
  /** The other nodes that are up. */
  readonly others: () => readonly NodeId[]
  /** Number of nodes, including this one, that need a checkpoint before the log may be trimmed. */
  readonly replicasNeeded: () => number
  readonly logger?: Pick<BrokerLogger, 'warn'>
}

export class CheckpointExchange {
  private readonly options: CheckpointExchangeOptions
  private readonly unregisters: (() => void)[]

  constructor(options: CheckpointExchangeOptions) {
    this.options = options
    const { net } = options
    this.unregisters = [
      net.handle(verbs.list, async () => ({ checkpoints: [...(await this.listLocal())] })),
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
   * and resolves with its position; `applied` returns the state's current position.
   */
  offer(write: (past: number) => Promise<number>, applied: () => number): void {
    const { net } = this.options
    this.unregisters.push(
      net.handle(verbs.make, async (_, { past, wait }) => {
        const newest = (await this.listLocal()).at(-1) ?? -1
        if (newest >= Number(past)) return { applied: newest }
        if (wait === false && applied() < Number(past)) return { applied: -1 }
        return { applied: await write(Number(past)) }
      }),
    )
  }

  /** Has a node whose state has reached `past` write a checkpoint. Returns its position, if there is such a node. */
  async ahead(past: number): Promise<number | undefined> {
    const { net } = this.options
    return this.firstOf(async node => {
      const options = { timeoutMs: makeTimeoutMs }
      const response = await net.call(node, verbs.make, { past, wait: false }, options)
      return Number(response.applied) >= past ? Number(response.applied) : undefined
    })
  }

  /** Resolves once enough nodes have a checkpoint at or past `past`. @throws THROTTLED if too few can write one */
  async spread(past: number): Promise<void> {
    const { net, others } = this.options
    const replicasNeeded = this.options.replicasNeeded()
    const options = { timeoutMs: makeTimeoutMs }
    const results = await Promise.allSettled(
      others().map(async node =>
        Number((await net.call(node, verbs.make, { past }, options)).applied),
      ),
    )
    const replicas = 1 + results.filter(r => r.status === 'fulfilled' && r.value >= past).length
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

  close(): void {
    for (const stop of this.unregisters) stop()
  }

  /** Tries the other nodes in order and only logs failures, since the next node may succeed. */
  private async firstOf(
    request: (node: NodeId) => Promise<number | undefined>,
  ): Promise<number | undefined> {
    const { others, logger } = this.options
    for (const node of others())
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

  private async download(node: NodeId, applied: number): Promise<void> {
    const { disk, dir } = this.options
    await disk.mkdir(dir)
    const chunks = this.chunksOf(node, verbs.read, { applied })
    await writeVerified(disk, `${dir}/${checkpointName(applied)}`, chunks, async temporary => {
      const manifest = await readManifest(disk, temporary)
      if (manifest === undefined) return isCheckpoint(disk, temporary, applied)
      // Earlier attempts may have left files that are no longer needed.
      const names = manifest.files.map(({ name }) => name)
      await removeObsoleteFiles(disk, dir, [...names, temporary.slice(dir.length + 1)])
      // Oldest first, the order in which the other node removes them.
      for (const file of manifest.files)
        if (!(await isIntact(disk, dir, file))) {
          const content = this.chunksOf(node, verbs.readData, { name: file.name })
          await writeDataFile(disk, dir, file, content)
        }
      await disk.syncDir(dir)
      return manifest.applied === applied
    })
    await disk.syncDir(dir)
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
