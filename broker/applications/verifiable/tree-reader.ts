// Reads tiles from a tree's internal topic, and computes its frontier from them.

import { yieldIfNeeded } from '../../../wire/async/time-slice.ts'
import { LogloomError } from '../../../wire/errors.ts'
import type { BrokerCore } from '../../core/api.ts'
import { latin1Of } from '../../core/batches/latin1.ts'
import { decodeStoredSync } from '../../core/batches/stored-batch.ts'
import { readRange } from '../../core/engine/read/read-range.ts'
import type { TopicState } from '../../core/state/topics/topics.ts'
import { sizeOf, type Tree } from './state/tree.ts'
import { type Frontier, leafHash } from './tlog/merkle.ts'
import { frontierOf, type Tile, tileWidth } from './tlog/tiles.ts'

const readBytesMax = 64 << 10

export class TreeReader {
  private readonly broker: BrokerCore
  /** The latest frontier, by internal topic. */
  private readonly frontiers = new WeakMap<TopicState, Frontier>()

  constructor(broker: BrokerCore) {
    this.broker = broker
  }

  /** The entries or hashes of a tile that the tree has. @throws LOG_LOST, UNKNOWN_TOPIC */
  async tile(tree: Tree, { level, index, width }: Tile): Promise<readonly string[]> {
    const partition = level === 'entries' ? 0 : level
    const [from, to] = [index * tileWidth, index * tileWidth + width]
    const values: string[] = []
    // A client can request many tiles at once.
    await yieldIfNeeded()
    const range = { topicId: tree.store.id, partition, from, to, bytesMax: readBytesMax }
    for await (const { items } of readRange(this.broker, range)) {
      for (const item of items) {
        if (item.kind === 'gap') throw lostHashes(tree, partition, item.offset)
        for (const { offsetDelta, value } of decodeStoredSync(item.batch))
          if (item.offset + offsetDelta === from + values.length && values.length < width)
            values.push(latin1Of(value ?? new Uint8Array()))
      }
    }
    if (values.length < width) throw lostHashes(tree, partition, from + values.length)
    return level === 0 ? values.map(leafHash) : values
  }

  /** The frontier at the tree's current size. It must not be modified. @throws like {@link tile} */
  async frontier(tree: Tree): Promise<Frontier> {
    const size = sizeOf(tree)
    const known = this.frontiers.get(tree.store)
    if (known?.size === size) return known
    const frontier = await frontierOf([0, size], size, tile => this.tile(tree, tile))
    this.remember(tree, frontier)
    return frontier
  }

  /** Saves the next call of {@link frontier} its reads. The log must have taken the frontier's leaves. */
  remember({ store }: Tree, frontier: Frontier): void {
    this.frontiers.set(store, frontier)
  }
}

function lostHashes({ source, partition }: Tree, level: number, index: number): LogloomError {
  return new LogloomError(
    'LOG_LOST',
    `the hashes of ${source.name}[${partition}] are unreadable at index ${index} of level ${level}`,
    { topic: source.name, partition },
    { hint: `repair the storage, or see \`logloom proof reset ${source.name} --discard\`` },
  )
}
