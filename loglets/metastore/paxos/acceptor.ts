// The Paxos acceptor of one node. It holds the promise and the accepted record for the instance after the last decided
// one, and makes them durable before every response.
//
//   <dir>/acceptor   JSON {"format":1,"store","decided","promised","accepted"}, values in base64; replaced atomically
//
// Older instances are not kept: a request for one gets the latest decided record. Each request carries the record that
// was decided before its instance, so an acceptor that was down catches up from the request itself.
//
// A decision is stored a little later, so that it does not delay the appends that wait for it. That is safe: after a
// crash, the node still has its votes for that instance, like one that never learned the decision.
//
// Response statuses: `promised`, `accepted`, `outbid` (a higher ballot was promised), `decided` (the instance is over),
// `stranger` (this node is not a voter), `open` (response to a read or learn).

import { assert } from '../../../wire/assert.ts'
import { SerialQueue } from '../../../wire/async/serial-queue.ts'
import type { Message, NodeId, RpcNet } from '../../ports/net.ts'
import { nodeClock } from '../../ports/node-clock.ts'
import type { Clock, Disk } from '../../ports/ports.ts'
import { type CancelTimer, runAfter } from '../../ports/timers.ts'
import { makeDir, readFile, replaceFile } from '../atomic-file.ts'
import type { MetaStoreMember, StoredMetaStoreState } from '../cluster-metastore.ts'
import { MetaStoreCorruptError, MetaStoreUnavailableError } from '../metastore.ts'
import type { History } from './lineage.ts'
import {
  type Ballot,
  ballotMessage,
  isBelow,
  noBallot,
  type PaxosRecord,
  parseBallot,
  parseRecord,
  recordMessage,
  requireSameHistory,
} from './record.ts'

export const paxosVerbs = {
  read: 'register.read',
  prepare: 'register.prepare',
  accept: 'register.accept',
  learn: 'register.learn',
} as const

export interface AcceptorOptions {
  readonly net: RpcNet
  readonly disk: Disk
  /** Default: the system's. */
  readonly clock?: Clock
  /** Created if it does not exist. */
  readonly dir: string
  /** The id of the data directory; see {@link PaxosRecord}. */
  readonly store: string
  /** The voters of the first instance; must be the same on all nodes of a new cluster. */
  readonly initialMembers: readonly string[]
  /** Whether this node may have forgotten its votes, and must therefore not count in the quorums of that proposer. */
  readonly abstains?: ((proposer: NodeId) => boolean) | undefined
  /** Called when this node has learned of a decision. */
  readonly onDecided?: (() => void) | undefined
}

interface State {
  readonly decided: PaxosRecord
  readonly promised: Ballot
  readonly accepted: { readonly ballot: Ballot; readonly record: PaxosRecord } | undefined
}

const format = 1
const fileName = 'acceptor'
const decisionDelayMs = 100

/** What a data directory's acceptor file, if any, says about the metastore. */
export async function readAcceptorState(disk: Disk, dir: string): Promise<StoredMetaStoreState> {
  const bytes = await readFile(disk, `${dir}/${fileName}`)
  try {
    if (bytes !== undefined) {
      const { decided } = JSON.parse(new TextDecoder().decode(bytes)) as StoredState
      const { birth, version, value, ...history } = fromPlain(decided)
      return { birth, version, value, history }
    }
  } catch {
    // The acceptor state is corrupt; `Acceptor` reports that when it loads the file.
  }
  return { birth: undefined, version: 0 }
}

export class Acceptor {
  private readonly options: AcceptorOptions
  private readonly unregisters: readonly (() => void)[]
  private state: State | undefined
  /** Kept while `state` is being replaced. */
  private known: PaxosRecord | undefined
  private knownMembers: readonly MetaStoreMember[] = []
  private readonly queue = new SerialQueue()
  /** Set while `state` has a decision that is not stored. */
  private cancelDelay: CancelTimer | undefined
  private delaysDecisions = true

  constructor(options: AcceptorOptions) {
    this.options = options
    const { net, abstains } = options
    const serve = (verb: string, handle: (state: State, request: Message) => Promise<Message>) =>
      net.handle(verb, async (from, request) => {
        if (verb !== paxosVerbs.learn && abstains?.(from) === true) {
          throw new MetaStoreUnavailableError('it was restored, and has not recovered its vote')
        }
        return this.queue.run(async () => handle(await this.load(), request))
      })
    this.unregisters = [
      serve(paxosVerbs.read, async state => this.respond(state, 'open')),
      serve(paxosVerbs.prepare, (state, request) =>
        this.vote(state, request, 'promised', promised => ({ promised })),
      ),
      serve(paxosVerbs.accept, (state, request) =>
        this.vote(state, request, 'accepted', ballot => ({
          promised: ballot,
          accepted: { ballot, record: parseRecord(request.record) },
        })),
      ),
      serve(paxosVerbs.learn, (state, request) => this.learn(state, request)),
    ]
  }

  /** The latest record that this node knows to be decided. @throws {MetaStoreCorruptError} */
  decided(): Promise<PaxosRecord> {
    return this.queue.run(async () => (await this.load()).decided)
  }

  /** See {@link PaxosRecord}; undefined until a record was decided and the disk has been read. */
  get birth(): string | undefined {
    return this.known?.birth
  }

  /** Undefined until the disk has been read. */
  get history(): History | undefined {
    return this.known
  }

  /** The voters, as far as this node knows; empty until the disk has been read. */
  get members(): readonly MetaStoreMember[] {
    return this.knownMembers
  }

  /** Learns a record that another node reports as decided. @throws {ForeignMetaStoreError} */
  hear(record: PaxosRecord): Promise<void> {
    return this.queue.run(async () => {
      await this.catchUp(await this.load(), record)
    })
  }

  /** Stores a delayed decision, and later ones without a delay. */
  flush(): Promise<void> {
    this.delaysDecisions = false
    return this.storeDecision()
  }

  close(): void {
    this.cancelDelay?.()
    for (const stop of this.unregisters) stop()
  }

  /** Promises or accepts, unless this node promised a higher ballot, is not a voter, or knows the decision. */
  private async vote(
    found: State,
    request: Message,
    status: 'promised' | 'accepted',
    change: (ballot: Ballot) => Partial<State>,
  ): Promise<Message> {
    const before = parseRecord(request.before)
    const state = await this.catchUp(found, before)
    if (state.decided.instance > before.instance) return this.respond(state, 'decided')
    if (!this.hasVote(state)) return this.respond(state, 'stranger')
    const ballot = parseBallot(request.ballot)
    if (isBelow(ballot, state.promised)) return this.respond(state, 'outbid')
    const voted = { ...state, ...change(ballot) }
    assertVote(state, voted, before.instance)
    return this.respond(await this.store(voted), status)
  }

  private async learn(found: State, request: Message): Promise<Message> {
    return this.respond(await this.catchUp(found, parseRecord(request.record)), 'open')
  }

  /** Whether this node, with this data directory, is a voter in the next instance. */
  private hasVote({ decided: { members } }: State): boolean {
    const { net, store } = this.options
    return members.some(member => member === net.self || member === `${net.self}@${store}`)
  }

  /** @throws {ForeignMetaStoreError} because another metastore must never get this one's votes or overwrite it */
  private async catchUp(state: State, record: PaxosRecord): Promise<State> {
    requireSameHistory(state.decided, record)
    if (record.instance <= state.decided.instance) return state
    const learned = await this.adopt(state, record)
    this.options.onDecided?.()
    return learned
  }

  private async adopt(state: State, record: PaxosRecord): Promise<State> {
    const learned = { decided: record, promised: noBallot, accepted: undefined }
    const { birth, members } = state.decided
    // A start reads the metastore's id and members from the file.
    if (!this.delaysDecisions || record.birth !== birth || record.members.join() !== members.join())
      return this.store(learned)
    const store = (): void => void this.storeDecision()
    this.cancelDelay ??= runAfter(this.options.clock ?? nodeClock, decisionDelayMs, store, {
      unref: true,
    })
    this.state = learned
    this.known = record
    return learned
  }

  /** Never rejects: the next vote needs the disk too, and reports its failure. */
  private async storeDecision(): Promise<void> {
    const store = async (): Promise<void> => {
      if (this.cancelDelay !== undefined) await this.store(await this.load())
    }
    await Promise.allSettled([this.queue.run(store)])
  }

  private respond({ decided, promised, accepted }: State, status: string): Message {
    return {
      status,
      store: this.options.store,
      decided: recordMessage(decided),
      promised: ballotMessage(promised),
      accepted:
        accepted === undefined
          ? null
          : { ballot: ballotMessage(accepted.ballot), record: recordMessage(accepted.record) },
    }
  }

  private async load(): Promise<State> {
    if (this.state !== undefined) return this.state
    const { disk, dir, initialMembers } = this.options
    await makeDir(disk, dir)
    await disk.syncDir(dir)
    const bytes = await readFile(disk, `${dir}/${fileName}`)
    const first = {
      instance: 0,
      version: 0,
      value: undefined,
      members: initialMembers,
      id: '',
      birth: undefined,
    }
    this.state =
      bytes === undefined
        ? { decided: first, promised: noBallot, accepted: undefined }
        : this.decode(bytes)
    this.known = this.state.decided
    this.knownMembers = this.state.decided.members
    return this.state
  }

  /** Durable once resolved. */
  private async store(state: State): Promise<State> {
    const { disk, dir, store } = this.options
    const { decided, promised, accepted } = state
    const text = JSON.stringify({
      format,
      store,
      decided: toPlain(decided),
      promised,
      accepted:
        accepted === undefined
          ? null
          : { ballot: accepted.ballot, record: toPlain(accepted.record) },
    })
    this.cancelDelay?.()
    this.cancelDelay = undefined
    this.state = undefined
    this.known = decided
    await replaceFile(disk, dir, fileName, [new TextEncoder().encode(text)])
    this.state = state
    this.knownMembers = decided.members
    return state
  }

  private decode(bytes: Uint8Array): State {
    const path = `${this.options.dir}/${fileName}`
    let found: StoredState
    try {
      found = JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(bytes)) as StoredState
    } catch (cause) {
      throw new MetaStoreCorruptError(
        `${path} is not JSON: this node's metastore vote is lost; ` +
          `remove the node from the cluster and add it with an empty directory`,
        { cause },
      )
    }
    if (found.format !== format)
      throw new MetaStoreCorruptError(
        `${path} has format ${found.format}, this version reads ${format}`,
      )
    if (found.store !== this.options.store)
      throw new MetaStoreCorruptError(
        `${path} belongs to the data directory ${found.store}, but this is ${this.options.store}: ` +
          `directories were mixed up`,
      )
    const { decided, promised, accepted } = found
    return {
      decided: fromPlain(decided),
      promised,
      accepted:
        accepted === null
          ? undefined
          : { ballot: accepted.ballot, record: fromPlain(accepted.record) },
    }
  }
}

/** Checks a vote in the instance after `instance`, before it is stored. No request can violate these rules. */
function assertVote(state: State, voted: State, instance: number): void {
  const { decided, promised, accepted } = voted
  assert(decided.instance === instance, 'a vote is for the first undecided instance', instance)
  assert(!isBelow(promised, state.promised), 'the promised ballot never decreases', instance)
  if (accepted === state.accepted) return
  assert(accepted !== undefined, 'an accepted record is kept until the decision', instance)
  assert(accepted.ballot === promised, 'accepting a ballot also promises it', instance)
}

type PlainRecord = Omit<PaxosRecord, 'value' | 'birth'> & {
  readonly value: string | null
  readonly birth?: string | null
}

interface StoredState {
  readonly format: number
  readonly store: string
  readonly decided: PlainRecord
  readonly promised: Ballot
  readonly accepted: { readonly ballot: Ballot; readonly record: PlainRecord } | null
}

function toPlain(record: PaxosRecord): PlainRecord {
  const { value, birth = null } = record
  return {
    ...record,
    birth,
    value: value === undefined ? null : Buffer.from(value).toString('base64'),
  }
}

function fromPlain(record: PlainRecord): PaxosRecord {
  const { value, birth } = record
  return {
    ...record,
    birth: birth ?? undefined,
    value: value === null ? undefined : new Uint8Array(Buffer.from(value, 'base64')),
  }
}
