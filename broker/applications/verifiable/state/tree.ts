// A partition's Merkle tree, which is stored in the internal topic `TOPIC/PARTITION.GENERATION`.
//
//   partition 0       record i is the entry of leaf i, which stands for the source offset `first + i`
//   partition L > 0   record i is hash i of tile level L
//
// A tile is therefore a range of offsets, and the state needs no index. A tree that cannot be extended is kept, and a
// reset adds the next generation.

import type { PartitionState, TopicState } from '../../../core/state/topics/topics.ts'

/** Enough for 2^48 leaves. */
export const treeLevels = 6

export interface Tree {
  readonly source: TopicState
  readonly partition: number
  readonly generation: number
  /** The internal topic. */
  readonly store: TopicState
  /** The source offset of leaf 0. */
  readonly first: number
}

/** The number of leaves. Unlike the next offset, the record count does not jump when a part of the log is lost. */
export function sizeOf({ store }: Tree): number {
  return (store.partitions[0] as PartitionState).records
}

/** The first source offset that is not hashed yet. */
export function hashedTo(tree: Tree | undefined): number {
  return tree === undefined ? 0 : tree.first + sizeOf(tree)
}

/** Whether a part of the log was lost, which may have held newer leaves. The tree must then never grow again. */
export function hasLostTail(tree: Tree): boolean {
  return (tree.store.partitions[0] as PartitionState).next !== sizeOf(tree)
}
