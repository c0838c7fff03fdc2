// Encodes responses and watch events, as `zookeeper.jute` defines them.
//
//   response   length · xid · zxid · error · body, if the error is 0
//   multi      { type · false · error · body }… · -1 · true · -1      A failed operation has the type -1.

import { JuteWriter } from '../../../wire/zookeeper/jute.ts'
import type { WriteResult } from './state/machine.ts'
import { dataLengthOf, type Node } from './state/node.ts'
import { type EventType, type Failure, failures, opCodes } from './state/protocol.ts'
import type { OperationResult } from './state/tree.ts'

const notificationXid = -1
const syncConnected = 3
/** Enough for the header, a stat and a short path. */
const usualBytes = 128

/** `dataBytes` is a hint for the size of the body. */
export function responseHeader(xid: number, zxid: number, code = 0, dataBytes = 0): JuteWriter {
  return new JuteWriter(usualBytes + dataBytes).int(xid).safeLong(zxid).int(code)
}

/** A timeout of 0 says that the session has expired. */
export function connectResponse(timeoutMs: number, session: number, password: Uint8Array): Buffer {
  const writer = new JuteWriter(40).int(0).int(timeoutMs).safeLong(session)
  return writer.buffer(password).bool(false).frame()
}

export function eventFrame(type: EventType, path: string, zxid: number): Buffer {
  return responseHeader(notificationXid, zxid).int(type).int(syncConnected).latin1(path).frame()
}

export function writeStat(writer: JuteWriter, node: Node): JuteWriter {
  return (
    writer
      .safeLong(node.czxid)
      .safeLong(node.mzxid)
      .safeLong(node.ctime)
      .safeLong(node.mtime)
      .int(node.version)
      // `cversion` counts creations and deletions.
      .int((node.childrenCreated * 2 - node.numChildren) | 0)
      .int(node.aversion)
      .safeLong(node.owner)
      .int(dataLengthOf(node))
      .int(node.numChildren)
      .safeLong(node.pzxid)
  )
}

export function writeNames(writer: JuteWriter, names: readonly string[]): JuteWriter {
  writer.int(names.length)
  for (const name of names) writer.latin1(name)
  return writer
}

export function multiHeader(writer: JuteWriter, type: number): JuteWriter {
  return writer.int(type).bool(false).int(0)
}

export function multiError(writer: JuteWriter, { code }: Pick<Failure, 'code'>): JuteWriter {
  return writer.int(-1).bool(false).int(code).int(code)
}

export function multiEnd(writer: JuteWriter): JuteWriter {
  return writer.int(-1).bool(true).int(-1)
}

export function writeResponse(xid: number, zxid: number, result: WriteResult): Buffer {
  const { request, results, failure } = result
  if (request.type !== opCodes.multi) {
    const writer = responseHeader(xid, zxid, failure?.code)
    return (results[0] === undefined ? writer : writeResult(writer, results[0])).frame()
  }
  const writer = responseHeader(xid, zxid)
  if (failure === undefined)
    for (const each of results) {
      multiHeader(writer, each.type === opCodes.createContainer ? opCodes.create2 : each.type)
      writeResult(writer, each)
    }
  else {
    for (const _ of results) multiError(writer, { code: 0 })
    multiError(writer, failure)
    for (let i = results.length + 1; i < request.operations.length; i++)
      multiError(writer, failures.runtimeInconsistency)
  }
  return multiEnd(writer).frame()
}

function writeResult(writer: JuteWriter, { type, path, node }: OperationResult): JuteWriter {
  if (type === opCodes.delete || type === opCodes.check) return writer
  if (type === opCodes.create) return writer.latin1(path)
  if (type === opCodes.create2 || type === opCodes.createContainer) writer.latin1(path)
  return writeStat(writer, node)
}
