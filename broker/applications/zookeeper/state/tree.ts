// The rules of the tree: what each write requires, and how it changes a node and its parent. The checks are in the
// order of ZooKeeper's `PrepRequestProcessor`, so that a request with several faults gets the same error.

import { type Acl, allows, type Identities, resolveAcl } from './acl.ts'
import { limits, overLimit } from './limits.ts'
import { copyOf, type Node, newNode, sizeOf } from './node.ts'
import type { NodeStore } from './node-store.ts'
import { isValidPath, parentOf, systemPaths } from './paths.ts'
import { type EventType, eventTypes, Failure, failures, opCodes, permissions } from './protocol.ts'
import type { Operation } from './write-request.ts'

export interface NodeEvent {
  readonly type: EventType
  readonly path: string
  /** Only clients that may read the node are notified. */
  readonly acl: Acl
}

/** The changes that share one zxid. */
export interface Transaction {
  readonly zxid: number
  readonly events: NodeEvent[]
}

export interface Writer {
  readonly session: number
  readonly identities: Identities
  /** The proposing broker's clock, ms, and its `zookeeperBytesMax`. */
  readonly time: number
  readonly bytesMax: number
}

export interface OperationResult {
  readonly type: number
  readonly path: string
  readonly node: Node
}

const createFlags = { ephemeral: 1, sequential: 2, container: 4, ttl: 5, sequentialTtl: 6 } as const
const anyVersion = -1

export class Tree {
  private readonly nodes: NodeStore

  constructor(nodes: NodeStore) {
    this.nodes = nodes
  }

  /** A failed operation changes nothing. */
  perform(operation: Operation, by: Writer, txn: Transaction): OperationResult | Failure {
    switch (operation.type) {
      case opCodes.createTtl:
        return failures.unimplemented
      case opCodes.delete:
        return this.delete(operation, by, txn)
      case opCodes.setData:
        return this.setData(operation, by, txn)
      case opCodes.setAcl:
        return this.setAcl(operation, by)
      case opCodes.check:
        return this.check(operation, by)
      default:
        return this.create(operation, by, txn)
    }
  }

  /** Deletes a node that exists and has no children, whatever its ACL. */
  remove(path: string, { zxid, events }: Transaction): void {
    const parentPath = parentOf(path)
    const node = this.nodes.get(path) as Node
    const parent = copyOf(this.nodes.get(parentPath) as Node)
    parent.pzxid = zxid
    parent.numChildren--
    this.nodes.set(path, undefined)
    this.nodes.set(parentPath, parent)
    events.push(
      { type: eventTypes.deleted, path, acl: node.acl },
      { type: eventTypes.childrenChanged, path: parentPath, acl: parent.acl },
    )
  }

  private create(operation: Operation, by: Writer, txn: Transaction): OperationResult | Failure {
    const { type, path: requested, argument: flags } = operation
    if (flags === createFlags.ttl || flags === createFlags.sequentialTtl)
      return failures.unimplemented
    if (flags < 0 || flags > createFlags.container || !hasParent(requested))
      return failures.badArguments
    const acl = resolveAcl(operation.acl, by.identities)
    if (acl instanceof Failure) return acl
    const parentPath = parentOf(requested)
    const parent = this.find(parentPath, permissions.create, by)
    if (parent instanceof Failure) return parent
    const isSequential = (flags & createFlags.sequential) !== 0
    const path = isSequential ? requested + sequenceSuffix(parent.childrenCreated) : requested
    if (!isValidPath(path)) return failures.badArguments
    if (path.length > limits.pathBytesMax)
      return overLimit(failures.badArguments, 'pathBytesMax', path.length, 'bytes in a path')
    if (this.nodes.get(path) !== undefined) return failures.nodeExists
    if (parent.owner !== 0) return failures.noChildrenForEphemerals
    const node = newNode(txn.zxid, by.time, acl, operation.data)
    node.isContainer = type === opCodes.createContainer
    if (!node.isContainer && (flags & createFlags.ephemeral) !== 0) node.owner = by.session
    const failure = this.checkEphemerals(node.owner) ?? this.checkGrowth(sizeOf(path, node), by)
    if (failure !== undefined) return failure
    const changed = copyOf(parent)
    changed.pzxid = txn.zxid
    changed.childrenCreated = (parent.childrenCreated + 1) | 0
    changed.numChildren++
    this.nodes.set(path, node)
    this.nodes.set(parentPath, changed)
    txn.events.push(
      { type: eventTypes.created, path, acl },
      { type: eventTypes.childrenChanged, path: parentPath, acl: parent.acl },
    )
    return { type, path, node }
  }

  private delete(operation: Operation, by: Writer, txn: Transaction): OperationResult | Failure {
    const { type, path, argument } = operation
    if (!hasParent(path) || systemPaths.some(each => each === path)) return failures.badArguments
    const parent = this.find(parentOf(path), permissions.delete, by)
    if (parent instanceof Failure) return parent
    const node = this.nodes.get(path)
    if (node === undefined) return failures.noNode
    if (!isExpected(node.version, argument)) return failures.badVersion
    if (node.numChildren > 0) return failures.notEmpty
    this.remove(path, txn)
    return { type, path, node }
  }

  private setData(operation: Operation, by: Writer, txn: Transaction): OperationResult | Failure {
    const { path, data, argument } = operation
    if (!isValidPath(path)) return failures.badArguments
    const old = this.find(path, permissions.write, by)
    if (old instanceof Failure) return old
    if (!isExpected(old.version, argument)) return failures.badVersion
    const node = copyOf(old)
    node.data = data
    node.version = nextVersion(old.version)
    node.mzxid = txn.zxid
    node.mtime = by.time
    txn.events.push({ type: eventTypes.dataChanged, path, acl: old.acl })
    return this.replace(operation, by, old, node)
  }

  private setAcl(operation: Operation, by: Writer): OperationResult | Failure {
    if (!isValidPath(operation.path)) return failures.badArguments
    const acl = resolveAcl(operation.acl, by.identities)
    if (acl instanceof Failure) return acl
    const old = this.find(operation.path, permissions.admin, by)
    if (old instanceof Failure) return old
    if (!isExpected(old.aversion, operation.argument)) return failures.badVersion
    return this.replace(operation, by, old, { ...old, acl, aversion: nextVersion(old.aversion) })
  }

  private check({ type, path, argument }: Operation, by: Writer): OperationResult | Failure {
    if (!isValidPath(path)) return failures.badArguments
    const node = this.find(path, permissions.read, by)
    if (node instanceof Failure) return node
    return isExpected(node.version, argument) ? { type, path, node } : failures.badVersion
  }

  private find(path: string, permission: number, { identities }: Writer): Node | Failure {
    const node = this.nodes.get(path)
    if (node === undefined) return failures.noNode
    return allows(node.acl, permission, identities) ? node : failures.noAuth
  }

  private replace(
    { type, path }: Operation,
    by: Writer,
    old: Node,
    node: Node,
  ): OperationResult | Failure {
    const failure = this.checkGrowth(sizeOf(path, node) - sizeOf(path, old), by)
    if (failure !== undefined) return failure
    this.nodes.set(path, node)
    return { type, path, node }
  }

  private checkGrowth(growth: number, { bytesMax }: Writer): Failure | undefined {
    const bytes = this.nodes.totals.bytes + growth
    if (growth <= 0 || bytes <= bytesMax) return undefined
    return failures.quotaExceeded.because(
      `${bytes} bytes of nodes exceed the limit of ${bytesMax} (zookeeperBytesMax): delete nodes, or raise it`,
    )
  }

  private checkEphemerals(owner: number): Failure | undefined {
    if (owner === 0) return undefined
    const [own, all] = [this.nodes.ephemeralCount(owner) + 1, this.nodes.totals.ephemerals + 1]
    const { quotaExceeded } = failures
    if (own > limits.ephemeralsPerSessionMax)
      return overLimit(quotaExceeded, 'ephemeralsPerSessionMax', own, 'ephemeral nodes')
    if (all > limits.ephemeralsMax)
      return overLimit(quotaExceeded, 'ephemeralsMax', all, 'ephemeral nodes')
    return undefined
  }
}

function hasParent(path: string): boolean {
  return path.includes('/') && !path.includes('\0')
}

function isExpected(version: number, expected: number): boolean {
  return expected === anyVersion || expected === version
}

/** Wraps at 32 bits, and skips the value that matches all versions. */
function nextVersion(version: number): number {
  const next = (version + 1) | 0
  return next === anyVersion ? 0 : next
}

/** Java's `%010d`. */
function sequenceSuffix(number: number): string {
  return number < 0 ? `-${String(-number).padStart(9, '0')}` : String(number).padStart(10, '0')
}
