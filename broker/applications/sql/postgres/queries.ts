// The simple and the extended query protocol ("Message Flow" in PostgreSQL's manual).
//
// The messages up to ReadyForQuery are one implicit transaction. A client expects no response before it sends Sync or
// Flush, so the next message can be read first. That saves most describe executions, since a result describes itself,
// and lets a lone statement run in autocommit mode, where the session retries it after a conflict.

import type { Clock } from '../../../../loglets/ports/ports.ts'
import type { LogloomError } from '../../../../wire/errors.ts'
import type { MemoryBudget } from '../../../core/load/memory-budget.ts'
import { statementsOf } from '../query.ts'
import { sqlError } from '../session/errors.ts'
import { classify, classifyAll, endsTransaction } from '../session/statement.ts'
import { zoneIdOf } from '../session/time-zone.ts'
import type { ClientState } from './catalog/client-state.ts'
import { Executor } from './executor.ts'
import {
  errorResponse,
  int32,
  MessageReader,
  message,
  protocolViolation,
  uint16,
  warningNotice,
} from './messages.ts'
import { decodeParameter, parameterCountOf } from './parameters.ts'
import { Portal, type Statement } from './portal.ts'
import { connectionLimitError, PreparedMemory } from './prepared-memory.ts'
import { binaryFlags, checkColumns, rowDescription, rowEncoder } from './results.ts'

export interface Channel {
  readonly clock: Clock
  readonly budget: MemoryBudget
  /** @throws if the connection cannot continue */
  receive(): Promise<MessageReader>
  send(...messages: readonly Buffer[]): void
  /** Resolves when there is time and buffer space for more output. */
  drained(signal?: AbortSignal): Promise<void>
  toClientError(cause: unknown): LogloomError
}

export const statementsMax = 1000
export const portalsMax = 100
const jsonOid = 114
const sendChunkBytes = 64 << 10
const statusCodes = { idle: 'I', open: 'T', failed: 'E' } as const

export class Queries {
  /** True from ReadyForQuery until the next message. */
  isReady = false
  readonly memory: PreparedMemory
  private readonly channel: Channel
  private readonly state: ClientState
  private readonly executor: Executor
  private readonly statements = new Map<string, Statement>()
  private readonly portals = new Map<string, Portal>()
  /** The portal that was started last. */
  private current: Portal | undefined
  /** The message after the current one. */
  private next: MessageReader | undefined
  /** True if the Execute in `next` responds to a Describe as well. */
  private isDescribeDeferred = false

  constructor(channel: Channel, state: Omit<ClientState, 'statements' | 'closeCursors'>) {
    this.channel = channel
    this.memory = new PreparedMemory(channel.budget, () => this.heldBytes())
    const closeCursors = (): Promise<void> => this.closePortals(this.current)
    this.state = { ...state, statements: this.statements, closeCursors }
    this.executor = new Executor(this.state, channel.clock, text =>
      channel.send(warningNotice(text)),
    )
  }

  get isInTransaction(): boolean {
    return this.executor.isInTransaction
  }

  cancel(): void {
    if (!this.isReady) this.executor.cancel('user request')
  }

  /** Resolves after Terminate. @throws an error that ends the connection */
  async run(): Promise<void> {
    try {
      this.sendReady()
      for (let isSkipping = false; ; ) {
        const request = this.next ?? (await this.channel.receive())
        const { type } = request
        this.next = undefined
        if (type === 'X') return
        if (!'QPBDECHSFdcf'.includes(type))
          throw protocolViolation(`invalid message type ${request.bytes[0]}`)
        if (isSkipping && type !== 'S') continue
        // Ignores Flush, since output is never held back, and like PostgreSQL the messages of a rejected COPY.
        if ('Hdcf'.includes(type)) continue
        this.isReady = false
        // The client decides when the next message arrives, so without memory this one is handled at once.
        if ('PDE'.includes(type) && this.memory.tryHold(request.bytes.length)) {
          this.next = await this.channel.receive()
        }
        isSkipping = !(await this.tryHandle(request)) && !'QSF'.includes(type)
        this.memory.update()
        if ('QSF'.includes(type)) this.sendReady()
      }
    } finally {
      this.memory.end()
      await this.closePortals()
    }
  }

  private async tryHandle(request: MessageReader): Promise<boolean> {
    try {
      await this.handle(request)
      return true
    } catch (cause) {
      this.channel.send(errorResponse('ERROR', this.channel.toClientError(cause)))
      this.isDescribeDeferred = false
      await this.closePortals()
      this.executor.fail()
      return false
    }
  }

  private async handle(request: MessageReader): Promise<void> {
    const { type } = request
    if (type === 'Q') await this.query(request)
    else if (type === 'P') await this.parse(request)
    else if (type === 'B') await this.bind(request)
    else if (type === 'D') await this.describe(request)
    else if (type === 'E') await this.executor.withTimeout(() => this.execute(request))
    else if (type === 'C') await this.close(request)
    else if (type === 'S') await this.sync()
    else throw sqlError('featureNotSupported', 'FunctionCall is not supported', 'use SELECT')
  }

  private async query(request: MessageReader): Promise<void> {
    const statements = await statementsOf(request.string())
    request.end()
    this.statements.delete('')
    await this.executor.checkSyntax(statements.slice(1))
    for (const [i, text] of statements.entries()) {
      await this.channel.drained(this.executor.signal)
      const portal = new Portal({ text, declaredTypes: [] })
      await this.closePortal('')
      this.portals.set('', portal)
      await this.executor.withTimeout(async () => {
        await this.start(portal, i < statements.length - 1)
        if (portal.columns !== undefined) this.channel.send(rowDescription(portal.columns, []))
        await this.sendRows(portal, 0)
      })
      // The last command is only complete once the transaction has committed.
      if (i === statements.length - 1) await this.sync()
      this.channel.send(message('C', [portal.tag ?? '']))
    }
    if (statements.length > 0) return
    await this.sync()
    this.channel.send(message('I'))
  }

  private async parse(request: MessageReader): Promise<void> {
    const name = request.string()
    const [text = '', second] = await statementsOf(request.string())
    const declared = request.list(() => request.int32())
    request.end()
    if (name === '') this.statements.delete(name)
    if (this.statements.has(name))
      throw sqlError(
        'duplicateStatement',
        `prepared statement "${name}" already exists`,
        'close it',
      )
    if (second !== undefined)
      throw sqlError('syntaxError', 'cannot insert multiple commands into a prepared statement')
    const length = await parameterCountOf(text)
    const declaredTypes = Array.from({ length: Math.max(length, declared.length) }, (_, i) =>
      // 705 is `unknown`.
      declared[i] === 705 ? 0 : (declared[i] ?? 0),
    )
    const statement = { text, declaredTypes, bytes: request.bytes.length + 16 * length }
    checkCount('statementsMax', this.statements.size, statementsMax)
    this.memory.require(name, statement.bytes)
    // Otherwise the messages that follow report the statement's errors.
    if (this.next?.type === 'S') await this.describeStatement(statement)
    this.statements.set(name, statement)
    this.channel.send(message('1'))
  }

  private async bind(request: MessageReader): Promise<void> {
    const name = request.string()
    const statement = this.statementNamed(request.string())
    const parameterFormats = request.list(() => request.uint16())
    const values = request.list(() => request.value())
    const resultFormats = request.list(() => request.uint16())
    request.end()
    const { declaredTypes } = statement
    if (values.length !== declaredTypes.length)
      throw protocolViolation(
        `the statement has ${declaredTypes.length} parameters, but got ${values.length}`,
        'pass one value for each parameter',
      )
    if (name === '') await this.closePortal(name)
    if (this.portals.has(name))
      throw sqlError('duplicateCursor', `portal "${name}" already exists`, 'close it')
    checkCount('portalsMax', this.portals.size, portalsMax)
    this.memory.require(name, request.bytes.length)
    const isBinary = binaryFlags(parameterFormats, values.length)
    const needsType = (value: Buffer | null, i: number): boolean =>
      declaredTypes[i] === 0 && isBinary[i] === true && value !== null
    if (statement.parameterTypes === undefined && values.some(needsType))
      await this.describeStatement(statement)
    const parameters = values.map((bytes, i) => {
      // Untyped text stays untyped, so that `n * $1` also takes a fraction.
      const isText = bytes !== null && isBinary[i] !== true
      const oid = declaredTypes[i] || (isText ? 0 : (statement.parameterTypes?.[i] ?? 0))
      const value = decodeParameter(bytes, isBinary[i] === true, oid)
      // Structs and maps are described as `json` too, and must not be cast to it.
      return { value, oid: declaredTypes[i] === 0 && oid === jsonOid ? 0 : oid }
    })
    this.portals.set(name, new Portal(statement, parameters, resultFormats, request.bytes.length))
    this.channel.send(message('2'))
  }

  private async describe(request: MessageReader): Promise<void> {
    const { isPortal, name } = targetOf(request)
    if (!isPortal) {
      const statement = this.statementNamed(name)
      statement.knownColumns = await this.describeStatement(statement)
      const oids = statement.parameterTypes ?? []
      this.channel.send(message('t', [uint16(oids.length), ...oids.map(int32)]))
      this.channel.send(rowDescription(statement.knownColumns, []))
      return
    }
    const portal = this.portalNamed(name)
    const { next } = this
    this.isDescribeDeferred = next?.type === 'E' && new MessageReader(next.bytes).string() === name
    if (this.isDescribeDeferred) return
    const { statement, parameters, execution } = portal
    if (execution === undefined)
      portal.columns = await this.describeStatement(statement, parameters)
    this.sendDescription(portal)
  }

  private async execute(request: MessageReader): Promise<void> {
    const portal = this.portalNamed(request.string())
    const rowsMax = request.int32()
    request.end()
    const { statement, parameters } = portal
    const isDescribed = this.isDescribeDeferred
    const known = isDescribed ? undefined : (portal.columns ?? statement.knownColumns)
    this.isDescribeDeferred = false
    if (portal.execution === undefined && statement.text !== '') {
      // Nothing may fail after an autocommit, and a write takes effect whether or not its rows are fetched.
      const isWrite = isWriteWithResult(statement.text)
      if (isWrite && known !== undefined)
        checkColumns(known, (await this.describeStatement(statement, parameters)) ?? [])
      await this.start(portal, this.next?.type !== 'S' || (isWrite && rowsMax > 0), known)
      if (isWrite && rowsMax > 0) await portal.finish(this.memory.bytesLeft())
      if (!isWrite && known !== undefined) checkColumns(known, portal.columns ?? [])
      if (known !== undefined) portal.columns = known
    }
    if (isDescribed) this.sendDescription(portal)
    if (statement.text === '') this.channel.send(message('I'))
    else if (await this.sendRows(portal, rowsMax)) this.channel.send(message('s'))
    else {
      this.channel.send(message('C', [portal.tag ?? '']))
      portal.tag = portal.tag?.replace(/\d+$/, '0')
    }
  }

  private async close(request: MessageReader): Promise<void> {
    const { isPortal, name } = targetOf(request)
    if (isPortal) await this.closePortal(name)
    else this.statements.delete(name)
    this.channel.send(message('3'))
  }

  private async sync(): Promise<void> {
    if (this.state.session.status !== 'idle') return
    await this.closePortals()
    await this.executor.commitImplicit()
  }

  /** Runs a portal up to its first row. */
  private async start(
    portal: Portal,
    isPipelined: boolean,
    known?: Portal['columns'],
  ): Promise<void> {
    const { statement, parameters } = portal
    if (endsTransaction((await classifyAll([statement.text]))[0])) await this.closePortals(portal)
    else await this.releaseSession()
    this.current = portal
    portal.execution = this.executor.execute(statement, parameters, isPipelined, known)
    await portal.hasRows()
  }

  /** @param rowsMax 0 for all @returns whether rows remain */
  private async sendRows(portal: Portal, rowsMax: number): Promise<boolean> {
    const encode = rowEncoder(
      portal.columns ?? [],
      portal.columns ? portal.formats : [],
      zoneIdOf(this.state.settings.get('TimeZone')),
    )
    // A write may have committed already, and must then not be reported as canceled.
    const signal = isWriteWithResult(portal.statement.text) ? undefined : this.executor.signal
    for (let left = rowsMax > 0 ? rowsMax : Infinity; await portal.hasRows(); ) {
      if (left === 0) return true
      const messages: Buffer[] = []
      for (let bytes = 0; bytes < sendChunkBytes && left > 0; left--) {
        const row = portal.shift()
        if (row === undefined) break
        messages.push(encode(row))
        bytes += messages.at(-1)?.length ?? 0
      }
      this.channel.send(Buffer.concat(messages))
      await this.channel.drained(signal)
    }
    return false
  }

  private sendDescription({ statement, columns, formats }: Portal): void {
    this.channel.send(rowDescription(columns, formats))
    statement.knownColumns = columns
  }

  private sendReady(): void {
    const { session, settings } = this.state
    for (const change of settings.takeChanges()) this.channel.send(message('S', change))
    this.channel.send(message('Z', [Buffer.from(statusCodes[session.status])]))
    this.executor.reset()
    this.isReady = true
  }

  private async describeStatement(statement: Statement, parameters?: Portal['parameters']) {
    await this.releaseSession()
    const { parameterTypes, columns } = await this.executor.describe(statement, parameters)
    if (parameters === undefined) statement.parameterTypes = parameterTypes
    return columns
  }

  /** The session runs one statement at a time, so a suspended portal first buffers its remaining rows. */
  private async releaseSession(): Promise<void> {
    for (const portal of this.portals.values())
      if (portal.isRunning) await portal.finish(this.memory.bytesLeft())
  }

  private async closePortal(name: string): Promise<void> {
    await this.portals.get(name)?.close()
    this.portals.delete(name)
  }

  private async closePortals(except?: Portal): Promise<void> {
    for (const [name, portal] of this.portals) if (portal !== except) await this.closePortal(name)
  }

  private statementNamed(name: string): Statement {
    const statement = this.statements.get(name)
    if (statement !== undefined) return statement
    const reason = `prepared statement "${name}" does not exist`
    throw sqlError('invalidStatementName', reason, 'prepare it on this connection')
  }

  private portalNamed(name: string): Portal {
    const portal = this.portals.get(name)
    if (portal !== undefined) return portal
    const hint = 'a portal ends with its transaction'
    throw sqlError('invalidCursorName', `portal "${name}" does not exist`, hint)
  }

  private heldBytes(): number {
    let total = 0
    for (const { bytes = 0 } of this.statements.values()) total += bytes
    for (const { bytes = 0 } of this.portals.values()) total += bytes
    return total
  }
}

function checkCount(name: string, count: number, countMax: number): void {
  if (count >= countMax) throw connectionLimitError(`${countMax} (${name})`)
}

/** The fields of Describe and Close. */
function targetOf(request: MessageReader): { isPortal: boolean; name: string } {
  const kind = request.take(1).toString()
  const name = request.string()
  request.end()
  if (kind !== 'P' && kind !== 'S') throw protocolViolation('expected S or P before the name')
  return { isPortal: kind === 'P', name }
}

/** It may also be true of a write without one, which does no harm. */
function isWriteWithResult(text: string): boolean {
  return /\breturning\b/i.test(text) && classify(text).kind === 'write'
}
