// The replicated state of the ZooKeeper port: the tree, the sessions and the zxid
// (docs/internals/adr/0014-zookeeper.md).
//
// Watch events and the results of writes go to an observer during apply, in zxid order. A client therefore gets each
// event before any response that shows the change.

import { packFrame } from '../../../../wire/frames/frame.ts'
import { pluralize } from '../../../../wire/text/plural.ts'
import type {
  ApplicationMachine,
  ApplicationSnapshot,
  Rows,
  StateApplication,
} from '../../../core/state/application.ts'
import { done, type Outcome, type Rejection, rejected } from '../../../core/state/decisions.ts'
import { unpackTrusted } from '../../../core/state/trusted-frame.ts'
import { type LeaseMachine, leaseState } from '../../leases/state/lease-machine.ts'
import { type Identities, openAcl } from './acl.ts'
import { containerPrefix, ephemeralPrefix, metaKey, sessionPrefix } from './keys.ts'
import { type Node, newNode } from './node.ts'
import { NodeCache } from './node-cache.ts'
import { NodeStore, pageRows, type Totals } from './node-store.ts'
import { parentOf, rootPath, systemPaths } from './paths.ts'
import { Failure, opCodes, permissions } from './protocol.ts'
import { leaseOf, leaseOwner, type Session, Sessions, sessionOfLease } from './sessions.ts'
import { type NodeRow, restoreNode, snapshotOf } from './snapshot.ts'
import {
  type NodeEvent,
  type OperationResult,
  type Transaction,
  Tree,
  type Writer,
} from './tree.ts'
import { decodeWrite, type WriteRequest } from './write-request.ts'

/** Consecutive write requests of one connection, as it sent them. */
export type Writes = readonly [
  session: number,
  epoch: number,
  identities: Identities,
  requests: readonly Uint8Array[],
]

export type ZooKeeperCommand =
  /** Creates a session, or moves one to a new connection. The result has its `epoch`, unless it has expired. */
  | ({ type: 'zkAttach'; session: number; isNew: boolean } & Pick<
      Session,
      'passwordHash' | 'timeoutMs'
    >)
  | { type: 'zkWrite'; time: number; bytesMax: number; writes: readonly Writes[] }
  /** Deletes one page of emptied containers. */
  | { type: 'zkSweep' }
  /** Ends all sessions, and accepts none until the restore has finished. */
  | { type: 'zkBeginRestore'; restore: string; zxid: number }
  | {
      type: 'zkRestore'
      restore: string
      index: number
      bytesMax: number
      items: readonly NodeRow[]
    }

export interface WriteResult {
  readonly request: WriteRequest
  /** For the operations before the one that failed, if any. Those were rolled back. */
  readonly results: readonly OperationResult[]
  readonly failure: Failure | undefined
}

/** Called inside apply: it must not throw, block or read the tree. */
export interface Observer {
  onEvent(event: NodeEvent, zxid: number): void
  onResult(session: number, epoch: number, result: WriteResult): void
  /** The session has expired, or has a new connection. */
  onDetached(session: number): void
}

type Meta = {
  zxid: number
  sessions: number
  totals: Totals
  /** The last restore, and how many of its pages are applied. */
  restore: { id: string; zxid: number; pages: number; isFinished: boolean } | null
}

type Of<T extends ZooKeeperCommand['type']> = Extract<ZooKeeperCommand, { type: T }>

/** Added to the zxid when later zxids may have been issued and forgotten, because clients use them for fencing. */
const zxidJump = 2 ** 32

export const zookeeperState: StateApplication<ZooKeeperMachine> = {
  name: 'zookeeper',
  contents: 'znodes',
  prefix: 34,
  commands: {
    zkAttach: { code: 144 },
    zkWrite: { code: 145, isNeverRejected: true },
    zkSweep: { code: 146 },
    zkBeginRestore: { code: 147 },
    zkRestore: { code: 148 },
  },
  open: host => new ZooKeeperMachine(host.rows, host.machine(leaseState), new NodeCache(host)),
}

export class ZooKeeperMachine implements ApplicationMachine {
  readonly nodes: NodeStore
  readonly sessions: Sessions
  observer: Observer | undefined
  private readonly rows: Rows
  private readonly leases: LeaseMachine
  private readonly tree: Tree
  private readonly meta: Meta

  constructor(rows: Rows, leases: LeaseMachine, cache: NodeCache) {
    const row = rows.get(metaKey)
    const totals = { nodes: 0, bytes: 0, ephemerals: 0 }
    this.meta = row ? (unpackTrusted(row) as Meta) : { zxid: 0, sessions: 0, totals, restore: null }
    this.rows = rows
    this.leases = leases
    this.nodes = new NodeStore(rows, this.meta.totals, cache)
    this.sessions = new Sessions(rows)
    this.tree = new Tree(this.nodes)
    leases.onEnd(lease => {
      const session = sessionOfLease(lease)
      if (session === undefined || this.sessions.get(session) === undefined) return
      this.observer?.onDetached(session)
      this.endSession(session)
      this.save()
    })
  }

  get zxid(): number {
    return this.meta.zxid
  }

  get sessionCount(): number {
    return this.meta.sessions
  }

  /** The id of the restore that keeps the tree offline, if there is one. */
  get unfinishedRestore(): string | undefined {
    return this.meta.restore?.isFinished === false ? this.meta.restore.id : undefined
  }

  get hasEmptiedContainers(): boolean {
    return this.unfinishedRestore === undefined && this.nodes.page(containerPrefix, '').length > 0
  }

  /** A command is rejected only before it has changed the caches, which a rejection does not undo. */
  apply(command: ZooKeeperCommand): Outcome {
    const outcome = this.perform(command)
    if (!outcome.ok) this.nodes.rollback()
    this.save()
    return outcome
  }

  /** The lost entries may have created, renewed or ended sessions. */
  lost(): void {
    this.endAllSessions()
    this.meta.zxid += zxidJump
    this.save()
  }

  copied(): void {
    for (const id of this.sessionIds())
      this.sessions.put(id, { copiedZxid: this.zxid, ...(this.sessions.get(id) as Session) })
    this.meta.zxid += zxidJump
    this.save()
  }

  snapshot(): ApplicationSnapshot | undefined {
    if (this.meta.totals.nodes === 0 || this.unfinishedRestore !== undefined) return undefined
    return snapshotOf(this.nodes, this.zxid)
  }

  restoreEnded(restore: string, isFinished: boolean): void {
    if (this.meta.restore === null || restore !== this.unfinishedRestore) return
    if (isFinished) this.meta.restore.isFinished = true
    else {
      this.nodes.clear()
      this.meta.restore = null
    }
    this.save()
  }

  private perform(command: ZooKeeperCommand): Outcome {
    switch (command.type) {
      case 'zkAttach':
        return this.attach(command)
      case 'zkWrite':
        for (const writes of command.writes) this.write(writes, command)
        return done
      case 'zkSweep':
        return this.sweep()
      case 'zkBeginRestore':
        return this.beginRestore(command)
      case 'zkRestore':
        break
    }
    return this.restorePage(command)
  }

  private attach({ session, isNew, passwordHash, timeoutMs }: Of<'zkAttach'>): Outcome {
    const restore = this.unfinishedRestore
    if (restore !== undefined)
      return rejected('RESTORE_INCOMPLETE', 'the ZooKeeper nodes are being restored', { restore })
    const known = this.sessions.get(session)
    if (isNew ? known !== undefined : known?.passwordHash !== passwordHash) return done
    const id = leaseOf(session)
    const leased = this.leases.apply(
      isNew
        ? { type: 'grantLease', id, ttlMs: timeoutMs, owner: leaseOwner, token: null }
        : { type: 'renewLeases', ids: [id] },
    )
    if (!leased.ok) return leased
    if (this.meta.totals.nodes === 0) this.createSystemNodes()
    if (isNew) this.meta.sessions++
    else this.observer?.onDetached(session)
    const epoch = ++this.meta.zxid
    this.sessions.put(session, { passwordHash, timeoutMs: known?.timeoutMs ?? timeoutMs, epoch })
    return { ok: true, result: { epoch } }
  }

  private write([session, epoch, identities, requests]: Writes, command: Of<'zkWrite'>): void {
    const writer = { session, identities, time: command.time, bytesMax: command.bytesMax }
    for (const bytes of requests) {
      if (this.sessions.get(session)?.epoch !== epoch) return
      const request = decodeWrite(bytes)
      // Brokers do not propose such a request.
      if (request instanceof Failure) return
      if (request.type === opCodes.closeSession) this.endSession(session)
      const result = this.transact(request, writer)
      this.observer?.onResult(session, epoch, result)
    }
  }

  private sweep(): Outcome {
    const paths = this.hasEmptiedContainers ? this.nodes.page(containerPrefix, '') : []
    for (const path of paths) this.removeAll([path])
    return { ok: true, result: { hasMore: paths.length === pageRows } }
  }

  /** Performs all operations of a request, or none. */
  private transact(request: WriteRequest, writer: Writer): WriteResult {
    const txn: Transaction = { zxid: ++this.meta.zxid, events: [] }
    const results: OperationResult[] = []
    for (const operation of request.operations) {
      const result = this.tree.perform(operation, writer, txn)
      if (result instanceof Failure) {
        this.nodes.rollback()
        return { request, results, failure: result }
      }
      results.push(result)
    }
    this.commit(txn)
    return { request, results, failure: undefined }
  }

  private commit({ zxid, events }: Transaction): void {
    this.nodes.commit()
    for (const event of events) this.observer?.onEvent(event, zxid)
  }

  private removeAll(paths: Iterable<string>): void {
    const txn: Transaction = { zxid: ++this.meta.zxid, events: [] }
    for (const path of paths) this.tree.remove(path, txn)
    this.commit(txn)
  }

  private endSession(session: number): void {
    this.nodes.flush()
    this.removeAll(this.nodes.keys(ephemeralPrefix(session)))
    this.sessions.delete(session)
    this.meta.sessions--
    this.leases.apply({ type: 'endLease', id: leaseOf(session) })
  }

  private endAllSessions(): void {
    for (const id of this.sessionIds()) this.leases.apply({ type: 'endLease', id: leaseOf(id) })
  }

  private sessionIds(): number[] {
    return Array.from(this.nodes.keys(sessionPrefix), name => Number.parseInt(name, 16))
  }

  /** With the stats that they have in ZooKeeper. */
  private createSystemNodes(): void {
    const readOnly = openAcl.map(entry => ({ ...entry, perms: permissions.read }))
    for (const path of systemPaths) {
      const node = newNode(0, 0, openAcl, '')
      this.nodes.set(
        path,
        path.endsWith('config') ? { ...node, acl: readOnly, aversion: -1 } : node,
      )
      if (path === rootPath) continue
      const parent = this.nodes.get(parentOf(path)) as Node
      this.nodes.set(parentOf(path), { ...parent, numChildren: parent.numChildren + 1 })
    }
  }

  /** The outcome of `zkBeginRestore`, unless it would begin the restore. Has no side effects. */
  checkRestore(restore: string): Outcome | undefined {
    const { meta } = this
    const nodes = meta.totals.nodes - meta.totals.ephemerals - systemPaths.length
    // The same archive has the same id. Once its nodes were deleted, this is a new restore and not a retry.
    if (meta.restore?.id === restore && (nodes > 0 || !meta.restore.isFinished)) return done
    if (nodes <= 0 || this.unfinishedRestore !== undefined) return undefined
    const message = `the cluster already has ${pluralize(nodes, 'ZooKeeper node')}`
    return rejected('INVALID_REQUEST', message, { nodes })
  }

  private beginRestore({ restore, zxid }: Of<'zkBeginRestore'>): Outcome {
    const { meta } = this
    const outcome = this.checkRestore(restore)
    if (outcome !== undefined) return outcome
    this.endAllSessions()
    this.nodes.clear()
    meta.zxid = Math.max(meta.zxid, zxid) + zxidJump
    meta.restore = { id: restore, zxid, pages: 0, isFinished: false }
    return done
  }

  private restorePage({ restore, index, bytesMax, items }: Of<'zkRestore'>): Outcome {
    const progress = this.meta.restore
    if (progress?.id === restore && index < progress.pages) return done
    if (progress === null || restore !== this.unfinishedRestore || index !== progress.pages)
      return rejected('RESTORE_INCOMPLETE', `page ${index} of the nodes is out of order`, { index })
    for (const [at, row] of items.entries()) {
      const problem = restoreNode(this.nodes, row, progress.zxid)
      if (problem !== undefined)
        return rejected('INVALID_REQUEST', `node ${at} of page ${index} ${problem}`, { index })
    }
    const { bytes } = this.meta.totals
    if (bytes > bytesMax) return tooLarge(bytes, bytesMax)
    progress.pages++
    return done
  }

  private save(): void {
    this.nodes.flush()
    this.rows.put(metaKey, packFrame(this.meta))
  }
}

function tooLarge(actual: number, limit: number): Rejection {
  const message = `the ZooKeeper nodes have more than ${limit} bytes (zookeeperBytesMax)`
  return rejected('LIMIT_EXCEEDED', message, { limit, actual })
}
