// The requests that this broker serves from its own state: reads, and changes to watches. A read and its watch take
// effect together, because apply cannot run in between.

import { runSliced } from '../../../wire/async/time-slice.ts'
import type { JuteReader, JuteWriter } from '../../../wire/zookeeper/jute.ts'
import type { BrokerCore } from '../../core/api.ts'
import {
  eventFrame,
  multiEnd,
  multiError,
  multiHeader,
  responseHeader,
  writeNames,
  writeStat,
} from './responses.ts'
import { allows, superIdentity, writeAcl } from './state/acl.ts'
import { childrenPrefix, ephemeralPrefix, grandchildrenPrefix } from './state/keys.ts'
import { limits } from './state/limits.ts'
import type { ZooKeeperMachine } from './state/machine.ts'
import { dataLengthOf, type Node } from './state/node.ts'
import { rootPath } from './state/paths.ts'
import {
  type EventType,
  eventTypes,
  Failure,
  failures,
  opCodes,
  permissions,
} from './state/protocol.ts'
import { readMulti, readPath } from './state/write-request.ts'
import { type Watcher, type Watches, watchKinds } from './watches.ts'

export interface Reader extends Watcher {
  readonly session: number
}

/** The response, without its length. */
export type ReadResult = JuteWriter | Failure

const { data, children, persistent, recursive, all } = watchKinds
/** By `WatcherType` and by `AddWatchMode`. */
const watcherTypes = [undefined, children, data, all, persistent, recursive]
const watchModes = [persistent, recursive]
const multiReadTypes = new Set([opCodes.getData, opCodes.getChildren])
const tooLarge = failures.marshallingError.because(
  `a response exceeds the limit of ${limits.responseBytesMax} bytes (responseBytesMax)`,
)

export class Reads {
  private readonly broker: BrokerCore
  private readonly machine: ZooKeeperMachine
  private readonly watches: Watches

  constructor(broker: BrokerCore, machine: ZooKeeperMachine, watches: Watches) {
    this.broker = broker
    this.machine = machine
    this.watches = watches
  }

  /** @throws {JuteError} for a malformed request. The promise rejects like {@link BrokerCore.fresh}. */
  handle(
    by: Reader,
    xid: number,
    type: number,
    body: JuteReader,
  ): ReadResult | Promise<ReadResult> {
    switch (type) {
      case opCodes.ping:
        return this.header(xid)
      case opCodes.exists:
        return this.exists(by, xid, readPath(body), body.bool())
      case opCodes.getData:
      case opCodes.getChildren:
      case opCodes.getChildren2:
        return this.get(by, type, readPath(body), body.bool(), bytes => this.header(xid, bytes))
      case opCodes.getAcl:
        return this.getAcl(by, xid, readPath(body))
      case opCodes.multiRead:
        return this.multiRead(by, xid, body)
      case opCodes.sync: {
        const path = body.latin1()
        return this.broker.fresh().then(() => this.header(xid).latin1(path))
      }
      case opCodes.getAllChildrenNumber:
        return this.countDescendants(by, xid, readPath(body))
      case opCodes.getEphemerals:
        return this.getEphemerals(by, xid, body.latin1() ?? '')
      case opCodes.whoAmI:
        return this.whoAmI(by, xid)
      case opCodes.addWatch: {
        const [path, kind] = [readPath(body), watchModes[body.int()]]
        if (kind === undefined) return failures.marshallingError
        return this.watches.add(by, path, kind) ?? this.header(xid).int(0)
      }
      case opCodes.checkWatches:
      case opCodes.removeWatches: {
        const [path, kinds] = [readPath(body), watcherTypes[body.int()]]
        if (kinds === undefined) return failures.marshallingError
        if (((by.watches.get(path) ?? 0) & kinds) === 0) return failures.noWatcher
        if (type === opCodes.removeWatches) this.watches.remove(by, path, kinds)
        return this.header(xid)
      }
      case opCodes.setWatches:
      case opCodes.setWatches2:
        return this.setWatches(by, type === opCodes.setWatches2, body) ?? this.header(xid)
      default:
        return failures.unimplemented
    }
  }

  private header(xid: number, dataBytes?: number): JuteWriter {
    return responseHeader(xid, this.machine.zxid, 0, dataBytes)
  }

  private find(by: Reader, path: string, perms: number = permissions.read): Node | Failure {
    const node = this.machine.nodes.get(path || rootPath)
    if (node === undefined) return failures.noNode
    return allows(node.acl, perms, by.identities) ? node : failures.noAuth
  }

  private exists(by: Reader, xid: number, path: string, isWatched: boolean): ReadResult {
    if (path.includes('\0')) return failures.badArguments
    const node = this.find(by, path)
    const failure = isWatched && node !== failures.noAuth && this.watches.add(by, path, data)
    if (failure) return failure
    return node instanceof Failure ? node : writeStat(this.header(xid), node)
  }

  /** `begin` is called on success only, and returns the writer for the result. */
  private get(
    by: Reader,
    type: number,
    path: string,
    isWatched: boolean,
    begin: (dataBytes?: number) => JuteWriter,
  ): ReadResult {
    const node = this.find(by, path)
    if (node instanceof Failure) return node
    const isData = type === opCodes.getData
    const names = isData
      ? []
      : this.machine.nodes.children(path || rootPath, limits.responseBytesMax)
    if (names === undefined) return tooLarge
    const failure = isWatched && this.watches.add(by, path, isData ? data : children)
    if (failure) return failure
    const writer = begin(isData ? dataLengthOf(node) : 0)
    if (!isData) writeNames(writer, names)
    else if (typeof node.data !== 'number') writer.latin1(node.data)
    else writer.buffer(this.machine.nodes.largeData(path || rootPath))
    return type === opCodes.getChildren ? writer : writeStat(writer, node)
  }

  private multiRead(by: Reader, xid: number, body: JuteReader): ReadResult {
    const reads = readMulti(body, multiReadTypes, (reader, type) => {
      const path = readPath(reader)
      // ZooKeeper ignores the watch flag here.
      reader.bool()
      return { type, path }
    })
    if (reads instanceof Failure) return reads
    const writer = this.header(xid)
    for (const { type, path } of reads) {
      const result = this.get(by, type, path, false, () => multiHeader(writer, type))
      if (result === tooLarge || writer.body().length > limits.responseBytesMax) return tooLarge
      if (result instanceof Failure) multiError(writer, result)
    }
    return multiEnd(writer)
  }

  private getAcl(by: Reader, xid: number, path: string): ReadResult {
    const node = this.find(by, path, permissions.read | permissions.admin)
    if (node instanceof Failure) return node
    const isAdmin = allows(node.acl, permissions.admin, by.identities)
    const acl = node.acl.map(entry =>
      isAdmin || entry.scheme !== 'digest' ? entry : { ...entry, id: `${userOf(entry.id)}:x` },
    )
    return writeStat(writeAcl(this.header(xid), acl), node)
  }

  /** As in ZooKeeper, the count is not atomic. */
  private async countDescendants(by: Reader, xid: number, path: string): Promise<ReadResult> {
    const { nodes } = this.machine
    const node = this.find(by, path)
    if (node instanceof Failure) return node
    if ((path || rootPath) === rootPath) return this.header(xid).int(nodes.totals.nodes - 1)
    function* count(): Generator<void, number> {
      let total = 0
      for (const prefix of [childrenPrefix(path), grandchildrenPrefix(path)])
        for (const _ of nodes.keys(prefix)) if (++total % 100 === 0) yield
      return total
    }
    const total = await runSliced(count())
    return this.header(xid).int(total)
  }

  private getEphemerals(by: Reader, xid: number, prefix: string): ReadResult {
    const paths = [...this.machine.nodes.keys(ephemeralPrefix(by.session))]
    const isAll = /^\s*\/?\s*$/.test(prefix.slice(0, limits.pathBytesMax + 1))
    return writeNames(
      this.header(xid),
      isAll ? paths : paths.filter(path => path.startsWith(prefix)),
    )
  }

  private whoAmI({ identities }: Reader, xid: number): ReadResult {
    const writer = this.header(xid).int(identities.length)
    for (const identity of identities) {
      const scheme = userOf(identity)
      const id = identity === superIdentity ? '' : identity.slice(scheme.length + 1)
      writer.latin1(scheme).latin1(scheme === 'digest' ? userOf(id) : id)
    }
    return writer
  }

  /** Sets the watches of a client that has reconnected, or fires them if the node has changed since `seen`. */
  private setWatches(by: Reader, hasPersistent: boolean, body: JuteReader): Failure | undefined {
    const seen = body.safeLong()
    const { created, deleted, dataChanged, childrenChanged } = eventTypes
    const lists: [kind: number, missed?: (node?: Node) => EventType | false][] = [
      [data, node => (node === undefined ? deleted : node.mzxid > seen && dataChanged)],
      [data, node => node !== undefined && created],
      [children, node => (node === undefined ? deleted : node.pzxid > seen && childrenChanged)],
    ]
    if (hasPersistent) lists.push([persistent], [recursive])
    for (const [kind, missed] of lists)
      for (const path of body.list(() => readPath(body))) {
        const node = missed && this.machine.nodes.get(path)
        const type = missed?.(node)
        const failure = type ? undefined : this.watches.add(by, path, kind)
        if (failure !== undefined) return failure
        if (type && (node === undefined || allows(node.acl, permissions.read, by.identities)))
          by.notify(eventFrame(type, path, -1))
      }
    return undefined
  }
}

/** The text before the first colon. */
function userOf(id: string): string {
  return id.split(':', 1)[0] as string
}
