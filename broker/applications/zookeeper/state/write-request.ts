// Decodes write requests. The log holds them as the client sent them, so apply runs this too: changing what it accepts
// needs a feature level.
//
//   request   xid · type · body
//   multi     { type · false · -1 · body }… · -1 · true · -1

import { JuteError, JuteReader } from '../../../../wire/zookeeper/jute.ts'
import { type Acl, readAcl } from './acl.ts'
import { limits, overLimit } from './limits.ts'
import { Failure, failures, opCodes } from './protocol.ts'

export interface Operation {
  readonly type: number
  readonly path: string
  readonly data: string | null
  readonly acl: Acl
  /** The flags of a create, otherwise the expected version. */
  readonly argument: number
}

export interface WriteRequest {
  readonly type: number
  /** Exactly one, except for `multi` and `closeSession`. */
  readonly operations: readonly Operation[]
}

const { create, create2, createContainer, createTtl, setData, setAcl, multi, closeSession } =
  opCodes
const createTypes: readonly number[] = [create, create2, createContainer, createTtl]
const changeTypes = [...createTypes, opCodes.delete, setData]
const multiTypes = new Set([...changeTypes, opCodes.check])
const noAcl: Acl = []

export const writeTypes: ReadonlySet<number> = new Set([
  ...changeTypes,
  setAcl,
  multi,
  closeSession,
])

/** The request's type must be one of {@link writeTypes}. */
export function decodeWrite(bytes: Uint8Array): WriteRequest | Failure {
  return readWrite(new JuteReader(bytes))
}

/** Fails exactly when {@link decodeWrite} does, but copies no strings. */
export function countOperations(bytes: Uint8Array): number | Failure {
  const request = readWrite(new SkippingReader(bytes))
  return request instanceof Failure ? request : request.operations.length
}

class SkippingReader extends JuteReader {
  override latin1(): string | null {
    return this.skipBuffer() ? '' : null
  }
}

function readWrite(reader: JuteReader): WriteRequest | Failure {
  try {
    reader.int()
    const type = reader.int()
    if (type === closeSession) return { type, operations: [] }
    if (type !== multi) return { type, operations: [readOperation(reader, type)] }
    const operations = readMulti(reader, multiTypes, readOperation)
    return operations instanceof Failure ? operations : { type, operations }
  } catch (error) {
    if (error instanceof JuteError) return failures.marshallingError
    throw error
  }
}

/** Reads the operations of a `multi` or `multiRead`. @throws {JuteError} */
export function readMulti<T>(
  reader: JuteReader,
  types: ReadonlySet<number>,
  readBody: (reader: JuteReader, type: number) => T,
): readonly T[] | Failure {
  const operations: T[] = []
  for (;;) {
    const [type, isDone] = [reader.int(), reader.bool(), reader.int()]
    if (isDone) break
    if (!types.has(type)) return failures.marshallingError
    operations.push(readBody(reader, type))
  }
  if (operations.length <= limits.multiOperationsMax) return operations
  const { length } = operations
  return overLimit(failures.badArguments, 'multiOperationsMax', length, 'operations in a multi')
}

/** @throws {JuteError} also for a null path */
export function readPath(reader: JuteReader): string {
  const path = reader.latin1()
  if (path === null) throw new JuteError('the path is null')
  return path
}

function readOperation(reader: JuteReader, type: number): Operation {
  const isCreate = createTypes.includes(type)
  const path = readPath(reader)
  const data = isCreate || type === setData ? reader.latin1() : null
  const acl = isCreate || type === setAcl ? readAcl(reader) : noAcl
  const argument = reader.int()
  if (type === createTtl) reader.safeLong()
  return { type, path, data, acl, argument }
}
