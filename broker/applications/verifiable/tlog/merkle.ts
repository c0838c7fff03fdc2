// The Merkle tree of RFC 6962, section 2.1, with SHA-256.
//
//   leaf   SHA-256(0x00 · entry)
//   node   SHA-256(0x01 · left · right), where the left subtree has the largest power of two below the size

import { hash } from 'node:crypto'
import { latin1Bytes } from '../../../core/batches/latin1.ts'

/** 32 bytes as a Latin-1 string, which costs much less than a Buffer and can be compared with `===`. */
export type Hash = string

export const hashBytes = 32

const nodeInput = Buffer.alloc(1 + 2 * hashBytes, 1)
const leafInput = Buffer.alloc(2 + hashBytes)

export function sha256(bytes: Uint8Array): Hash {
  return hash('sha256', bytes, 'binary')
}

/** `entry` is a Latin-1 string. */
export function leafHash(entry: string): Hash {
  if (entry.length !== leafInput.length - 1) return sha256(latin1Bytes(`\0${entry}`))
  leafInput.write(entry, 1, 'latin1')
  return sha256(leafInput)
}

export function nodeHash(left: Hash, right: Hash): Hash {
  nodeInput.write(left, 1, 'latin1')
  nodeInput.write(right, 1 + hashBytes, 'latin1')
  return sha256(nodeInput)
}

/** All that is needed to extend a tree: the roots of its perfect subtrees, one for each 1 bit of its size. */
export interface Frontier {
  size: number
  /** Largest subtree first. */
  readonly hashes: Hash[]
}

/** Appends a leaf. Calls `onNode` for each inner node that it completes, from the bottom up. */
export function appendLeaf(
  frontier: Frontier,
  leaf: Hash,
  onNode?: (height: number, node: Hash) => void,
): void {
  let node = leaf
  for (let n = frontier.size++, height = 1; n % 2 === 1; n = (n - 1) / 2, height++) {
    node = nodeHash(frontier.hashes.pop() as Hash, node)
    onNode?.(height, node)
  }
  frontier.hashes.push(node)
}

export function rootOf({ hashes }: Pick<Frontier, 'hashes'>): Hash {
  if (hashes.length === 0) return sha256(new Uint8Array())
  return hashes.reduceRight((right, left) => nodeHash(left, right))
}

/** The largest height of a perfect tree with at most `size` leaves. */
export function heightWithin(size: number): number {
  return size.toString(2).length - 1
}

/** The leaf ranges of the siblings on the path from a leaf to the root, from the bottom up (RFC 6962, 2.1.1). */
export function auditPath(index: number, size: number): readonly (readonly [number, number])[] {
  const ranges: (readonly [number, number])[] = []
  for (let [from, to] = [0, size]; to - from > 1; ) {
    const split = from + 2 ** heightWithin(to - from - 1)
    ranges.unshift(index < split ? [split, to] : [from, split])
    if (index < split) to = split
    else from = split
  }
  return ranges
}

/** Whether `proof` shows that `leaf` has this index in the tree. */
export function verifyInclusion(
  leaf: Hash,
  index: number,
  proof: readonly Hash[],
  { size, root }: { readonly size: number; readonly root: Hash },
): boolean {
  const path = auditPath(index, size)
  if (index >= size || proof.length !== path.length) return false
  let node = leaf
  for (const [i, [from]] of path.entries()) {
    const sibling = proof[i] as Hash
    node = from < index ? nodeHash(sibling, node) : nodeHash(node, sibling)
  }
  return node === root
}
