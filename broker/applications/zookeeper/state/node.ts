// A node of the tree, and its stored form in Jute. Large data is stored separately, so that listing a node or changing
// its children does not copy it.
//
//   czxid, mzxid, pzxid, ctime, mtime, owner (longs) · version, aversion, childrenCreated, numChildren (ints) ·
//   isContainer · isOpen · the ACL, unless it is the open one · isLarge · the data, or its length if it is large

import { JuteReader, JuteWriter } from '../../../../wire/zookeeper/jute.ts'
import { type Acl, aclBytes, openAcl, readAcl, writeAcl } from './acl.ts'

/** Immutable once it is in the tree. */
export interface Node {
  czxid: number
  mzxid: number
  pzxid: number
  ctime: number
  mtime: number
  /** The session of an ephemeral node, otherwise 0. */
  owner: number
  version: number
  aversion: number
  /** The next sequence number. Like ZooKeeper's, it wraps at 32 bits. */
  childrenCreated: number
  numChildren: number
  isContainer: boolean
  acl: Acl
  /** One character per byte. Null differs from empty. Once large data is stored, this is only its length. */
  data: string | null | number
}

/** What a node costs besides its path, ACL and data, so that the size limit also bounds their number. */
const nodeOverheadBytes = 100
const inlineBytesMax = 256

export function newNode(zxid: number, time: number, acl: Acl, data: Node['data']): Node {
  return {
    czxid: zxid,
    mzxid: zxid,
    pzxid: zxid,
    ctime: time,
    mtime: time,
    owner: 0,
    version: 0,
    aversion: 0,
    childrenCreated: 0,
    numChildren: 0,
    isContainer: false,
    acl,
    data,
  }
}

/** For a change. Spread syntax is several times slower for an object with non-integer numbers. */
export function copyOf(node: Node): Node {
  const copy = newNode(node.czxid, node.ctime, node.acl, node.data)
  copy.mzxid = node.mzxid
  copy.pzxid = node.pzxid
  copy.mtime = node.mtime
  copy.owner = node.owner
  copy.version = node.version
  copy.aversion = node.aversion
  copy.childrenCreated = node.childrenCreated
  copy.numChildren = node.numChildren
  copy.isContainer = node.isContainer
  return copy
}

export function dataLengthOf({ data }: Node): number {
  return typeof data === 'number' ? data : (data?.length ?? 0)
}

/** Whether its data is stored separately. */
export function isLarge(node: Node | undefined): boolean {
  return node !== undefined && dataLengthOf(node) > inlineBytesMax
}

/** What the node counts toward `zookeeperBytesMax`. */
export function sizeOf(path: string, node: Node | undefined): number {
  if (node === undefined) return 0
  return nodeOverheadBytes + path.length + aclBytes(node.acl) + dataLengthOf(node)
}

/** A container is deleted once it has lost its last child, but not before it has had one. */
export function isEmptiedContainer(node: Node | undefined): boolean {
  return node?.isContainer === true && node.numChildren === 0 && node.childrenCreated !== 0
}

export function encodeNode(node: Node): Uint8Array {
  const writer = new JuteWriter(72 + Math.min(dataLengthOf(node), inlineBytesMax))
    .safeLong(node.czxid)
    .safeLong(node.mzxid)
    .safeLong(node.pzxid)
    .safeLong(node.ctime)
    .safeLong(node.mtime)
    .safeLong(node.owner)
    .int(node.version)
    .int(node.aversion)
    .int(node.childrenCreated)
    .int(node.numChildren)
    .bool(node.isContainer)
    .bool(node.acl === openAcl)
  if (node.acl !== openAcl) writeAcl(writer, node.acl)
  if (isLarge(node)) return writer.bool(true).int(dataLengthOf(node)).body()
  return writer
    .bool(false)
    .latin1(node.data as string | null)
    .body()
}

/** @throws {JuteError} */
export function decodeNode(row: Uint8Array): Node {
  const reader = new JuteReader(row)
  return {
    czxid: reader.safeLong(),
    mzxid: reader.safeLong(),
    pzxid: reader.safeLong(),
    ctime: reader.safeLong(),
    mtime: reader.safeLong(),
    owner: reader.safeLong(),
    version: reader.int(),
    aversion: reader.int(),
    childrenCreated: reader.int(),
    numChildren: reader.int(),
    isContainer: reader.bool(),
    acl: reader.bool() ? openAcl : readAcl(reader),
    data: reader.bool() ? reader.int() : reader.latin1(),
  }
}
