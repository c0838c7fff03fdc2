// The persistent nodes as pages of a snapshot archive, parents before children.
//
//   page:  { zxid, index, items: [[path, node (node.ts), its data if that is large]…] }

import type { Frame } from '../../../../wire/frames/frame.ts'
import { JuteError } from '../../../../wire/zookeeper/jute.ts'
import { latin1Bytes, latin1Of } from '../../../core/batches/latin1.ts'
import type { ApplicationSnapshot } from '../../../core/state/application.ts'
import { SortedMap } from '../../../core/state/sorted-map.ts'
import { openAcl, resolveAcl } from './acl.ts'
import { nodeKey, nodePrefix, pathOfNodeKey } from './keys.ts'
import { limits } from './limits.ts'
import { dataLengthOf, decodeNode, encodeNode, isLarge, type Node } from './node.ts'
import type { NodeStore } from './node-store.ts'
import { isValidPath, parentOf, rootPath } from './paths.ts'
import { Failure } from './protocol.ts'

export type NodeRow = readonly [path: Uint8Array, node: Uint8Array, data: Uint8Array | null]

/** A page becomes one command, which apply runs without yielding. */
export const pageNodesMax = 500
const pageBytes = 256 << 10
/** Sorts after every key. */
const lastKey = '\u0100'

/** The tree as it is now. Apply may continue during the scan: a node that changes first is preserved as it was. */
export function snapshotOf(nodes: NodeStore, zxid: number): ApplicationSnapshot {
  const preserved = new SortedMap<NodeRow | null>()
  /** Null for a node that is absent or ephemeral. */
  const rowOf = (path: string, node: Node | undefined): NodeRow | null =>
    node?.owner === 0
      ? [latin1Bytes(path), encodeNode(node), isLarge(node) ? nodes.largeData(path) : null]
      : null
  const preserve = (path: string, node: Node | undefined): void => {
    const key = nodeKey(path)
    if (preserved.get(key) === undefined) preserved.set(key, rowOf(path, node))
  }
  nodes.onFlush.add(preserve)

  function* scan(): Generator<NodeRow | null> {
    for (let after = nodePrefix; after !== lastKey; ) {
      const stored = nodes.page(nodePrefix, after.slice(1)).map(key => nodePrefix + key)
      const last = stored.at(-1) ?? lastKey
      const changed = [...preserved.scan(`${after}\0`, `${last}\0`)].map(([key]) => key)
      for (const key of [...new Set([...stored, ...changed])].sort()) {
        const path = pathOfNodeKey(key)
        const old = preserved.get(key)
        yield old === undefined ? rowOf(path, nodes.load(path)) : old
      }
      after = last
    }
  }

  function* pages(): Generator<Frame & { readonly items: readonly NodeRow[] }> {
    let [index, bytes, items] = [0, 0, [] as NodeRow[]]
    for (const row of scan()) {
      if (row === null) continue
      items.push(row)
      for (const field of row) bytes += field?.length ?? 0
      if (items.length < pageNodesMax && bytes < pageBytes) continue
      yield { zxid, index: index++, items }
      ;[bytes, items] = [0, []]
    }
    if (items.length > 0) yield { zxid, index, items }
  }

  return { pages: pages(), close: () => void nodes.onFlush.delete(preserve) }
}

/** Adds a node from an archive, which is not trusted. @returns what is wrong with it, if anything */
export function restoreNode(nodes: NodeStore, row: NodeRow, zxid: number): string | undefined {
  const path = latin1Of(row[0])
  if (path.length > limits.pathBytesMax || !isValidPath(path)) return 'has an invalid path'
  const node = decodeChecked(row, zxid)
  if (node === undefined) return 'is malformed'
  if (nodes.get(path) !== undefined) return 'appears twice'
  // Ephemeral children are not restored, so the children are counted again.
  nodes.set(path, { ...node, numChildren: 0 })
  if (path === rootPath) return undefined
  const parent = nodes.get(parentOf(path))
  if (parent === undefined) return 'has no parent'
  nodes.set(parentOf(path), { ...parent, numChildren: parent.numChildren + 1 })
  return undefined
}

function decodeChecked([, encoded, data]: NodeRow, zxid: number): Node | undefined {
  try {
    const node = decodeNode(encoded)
    if (typeof node.data === 'number') node.data = data && latin1Of(data)
    const isValid =
      node.owner === 0 &&
      [node.czxid, node.mzxid, node.pzxid].every(each => each >= 0 && each <= zxid) &&
      [node.ctime, node.mtime].every(Number.isSafeInteger) &&
      dataLengthOf(node) <= limits.requestBytesMax &&
      (node.acl === openAcl || !(resolveAcl(node.acl, []) instanceof Failure))
    return isValid ? node : undefined
  } catch (error) {
    if (error instanceof JuteError) return undefined
    throw error
  }
}
