// The MetaStore on the cluster's own nodes (architecture.md 4.3; the Delos paper's embedded MetaStore): a value
// replicated with Paxos, and read and written in two round trips to a quorum.
//
// Each instance decides one record, however many nodes propose. A write that resolved `ok` is stored on a quorum. A
// read sees every write that ended before it began, and completes any write that may have. Safe under concurrent
// proposers, lost and duplicated messages and restarts; available while a quorum responds. The membership is part of
// the record, and its quorums are those of `isMemberQuorum`.

import { setMaxListeners } from 'node:events'
import { assert } from '../../../wire/assert.ts'
import { backoffMs } from '../../../wire/async/backoff.ts'
import { AdaptiveTimeouts } from '../../adaptive-timeouts.ts'
import { majority } from '../../majority.ts'
import type { Message, NodeId, RpcNet } from '../../ports/net.ts'
import type { Clock, Random } from '../../ports/ports.ts'
import {
  type ClusterMetaStore,
  countedMembers,
  isMemberQuorum,
  type KnownMetaStoreState,
  type MetaStoreMember,
  nodeOf,
} from '../cluster-metastore.ts'
import { MetaStoreUnavailableError, type NoteStore, type WriteResult } from '../metastore.ts'
import { type Acceptor, paxosVerbs } from './acceptor.ts'
import { extendLineage, type History, skippedInstances } from './lineage.ts'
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

export interface PaxosMetaStoreOptions {
  readonly net: RpcNet
  readonly clock: Clock
  readonly random: Random
  /** The acceptor of this node; it also learns the decisions. */
  readonly acceptor: Acceptor
  /** Identifies this process. */
  readonly incarnation: string
  readonly notes?: NoteStore
  /**
   * Whether restored nodes vote for this one, so that quorums need not overlap. Each request then waits for all members
   * that respond, and with `fence`, a write skips past the instances that the absent ones may have decided.
   */
  readonly forcedRecovery?: (() => 'resume' | 'fence' | undefined) | undefined
}

/** A quorum responded, but later changes hide whether this one was decided. */
export class OutcomeUnknownError extends MetaStoreUnavailableError {}

const callTimeoutMs = 1000
const attemptsMax = 12
const backoff = { baseMs: 5, maxMs: 250 }
/** Largest value; a chain of 10,000 segments is smaller. */
const valueBytesMax = 8 << 20

interface Reply {
  readonly member: MetaStoreMember
  readonly status: string
  readonly decided: PaxosRecord
  readonly promised: Ballot
  readonly accepted: { readonly ballot: Ballot; readonly record: PaxosRecord } | undefined
}

/** The first phase of an instance. */
interface Prepared {
  /** The instance before it. */
  readonly instance: number
  readonly ballot: Ballot
  readonly promises: readonly Reply[]
}

/** The result of one attempt. */
type Outcome =
  | { readonly kind: 'decided'; readonly record: PaxosRecord }
  /** Another node is past this instance. */
  | { readonly kind: 'behind'; readonly record: PaxosRecord }
  | { readonly kind: 'outbid'; readonly ballot: Ballot }

export class PaxosMetaStore implements ClusterMetaStore {
  readonly valueBytesMax: number = valueBytesMax
  readonly notes?: NoteStore
  readonly isVoted = true
  /** Availability is reported through the peer connections instead. */
  readonly trouble = undefined
  private readonly options: PaxosMetaStoreOptions
  private readonly closing = new AbortController()
  private readonly timeouts: AdaptiveTimeouts
  private round = 0
  private proposals = 0
  /** From `prepareWrite`. A ballot must never be used for two values, so one attempt takes it. */
  private prepared: Prepared | undefined
  /** The ballots with which a record was proposed. */
  private readonly usedBallots = new WeakSet<Ballot>()

  constructor(options: PaxosMetaStoreOptions) {
    this.options = options
    this.timeouts = new AdaptiveTimeouts(options.clock)
    // One listener per call.
    setMaxListeners(0, this.closing.signal)
    if (options.notes !== undefined) this.notes = options.notes
  }

  get birth(): string | undefined {
    return this.options.acceptor.birth
  }

  get members(): readonly MetaStoreMember[] {
    return this.options.acceptor.members
  }

  get history(): History | undefined {
    return this.options.acceptor.history
  }

  known(): Promise<KnownMetaStoreState> {
    return this.options.acceptor.decided()
  }

  /** Nothing to poll: decisions are pushed to the members. */
  refresh(): Promise<void> {
    return Promise.resolve()
  }

  /** @throws {NetError}, {RemoteError}, {ForeignMetaStoreError} */
  async learnFrom(node: NodeId): Promise<void> {
    const { acceptor, net } = this.options
    const request = { record: recordMessage(await acceptor.decided()) }
    const options = { timeoutMs: callTimeoutMs, signal: this.closing.signal }
    const { decided } = await this.timeouts.call(net, node, paxosVerbs.learn, request, options)
    await acceptor.hear(parseRecord(decided))
  }

  /** @throws {MetaStoreUnavailableError} */
  async read(): Promise<{ readonly value: Uint8Array | undefined; readonly version: number }> {
    const { value, version } = await this.readLatest()
    return { value, version }
  }

  /** @throws {MetaStoreUnavailableError} when the outcome is unknown, RangeError for a value that is too large */
  async write(
    value: Uint8Array,
    expectedVersion: number,
    version = expectedVersion + 1,
  ): Promise<WriteResult> {
    if (value.length > valueBytesMax)
      throw new RangeError(
        `the value has ${value.length} bytes, the limit is ${valueBytesMax} (valueBytesMax): trim the log`,
      )
    const id = this.newId()
    const step = this.options.forcedRecovery?.() === 'fence' ? skippedInstances : 1
    const written = await this.change(id, latest =>
      latest.version === expectedVersion
        ? { ...successor(latest, id, step), version, value: value.slice() }
        : undefined,
    )
    if (written.id === id) return { ok: true, version: written.version }
    return { ok: false, version: written.version, value: written.value }
  }

  async prepareWrite(): Promise<void> {
    const known = await this.options.acceptor.decided()
    const prepared = await this.prepare(known)
    if (rejectionOf(prepared.promises, known, 'promised') === undefined) this.prepared = prepared
  }

  async changeMembers(
    expected: readonly MetaStoreMember[],
    members: readonly MetaStoreMember[],
    expectedVersion?: number,
  ): Promise<readonly MetaStoreMember[]> {
    if (members.length === 0) throw new RangeError('a metastore needs at least one member')
    const id = this.newId()
    const isExpected = (record: PaxosRecord): boolean =>
      record.members.join() === expected.join() &&
      record.version === (expectedVersion ?? record.version)
    const written = await this.change(id, record =>
      isExpected(record) ? { ...successor(record, id), members } : undefined,
    )
    return written.members
  }

  close(): void {
    this.closing.abort(new MetaStoreUnavailableError('the metastore is closed'))
  }

  flush(): Promise<void> {
    return this.options.acceptor.flush()
  }

  /** The latest record that was decided before this call began, or a newer one. */
  private readLatest(): Promise<PaxosRecord> {
    return this.change(this.newId(), () => undefined)
  }

  /**
   * Applies `step` to the latest record and proposes the result, until it is decided or `step` returns undefined.
   * Returns the latest record. A read is a change that proposes nothing, but it completes another node's proposal that
   * may have been decided.
   */
  private async change(
    id: string,
    step: (latest: PaxosRecord) => PaxosRecord | undefined,
  ): Promise<PaxosRecord> {
    const { acceptor, clock, random } = this.options
    let known = await acceptor.decided()
    let failure = ''
    /** The last instance in which our proposal may have been accepted. */
    let proposedAt = Number.POSITIVE_INFINITY
    for (let attempts = 0; attempts < attemptsMax; ) {
      this.closing.signal.throwIfAborted()
      const startedAt = clock.now()
      let delayMs = backoffMs(backoff, attempts)
      try {
        const proposal = step(known)
        if (proposal !== undefined) proposedAt = proposal.instance
        const outcome = await this.tryOnce(known, proposal)
        if (outcome.kind === 'outbid') {
          this.round = Math.max(this.round, outcome.ballot.round)
          // The other proposer needs as long as this one to finish, which on slow disks exceeds the backoff.
          delayMs = Math.max(delayMs, 2 * (clock.now() - startedAt))
        } else {
          const isNewer = outcome.record.instance > known.instance
          if (isNewer) await this.announce(known, outcome.record)
          known = outcome.record
          // Our proposal, perhaps completed by another node.
          if (known.id === id) return known
          // Later instances hide what was decided in the instance where we proposed.
          if (known.instance > proposedAt)
            throw new OutcomeUnknownError(
              'the metastore has changed again: the outcome of the write is unknown',
            )
          if (outcome.kind === 'decided' && step(known) === undefined) return known
          continue
        }
      } catch (error) {
        if (!(error instanceof MetaStoreUnavailableError) || error instanceof OutcomeUnknownError)
          throw error
        failure = error.message
      }
      attempts++
      await clock.sleep(delayMs * (0.5 + random.next()), this.closing.signal)
    }
    throw new MetaStoreUnavailableError(
      `the metastore could not be ${failure === '' ? 'changed: too many concurrent writers' : `reached: ${failure}`}`,
    )
  }

  /** Runs the instance after `known`: reads it, and proposes if there is something to propose or to complete. */
  private async tryOnce(known: PaxosRecord, proposal: PaxosRecord | undefined): Promise<Outcome> {
    if (proposal === undefined) {
      const replies = await this.callQuorum(known, paxosVerbs.read, {})
      const behind = newer(replies, known)
      if (behind !== undefined) return behind
      // No member of the quorum has accepted anything, so no write can have ended before this read began.
      if (replies.every(reply => reply.accepted === undefined))
        return { kind: 'decided', record: known }
    }
    // A read must not rely on promises from before it began.
    const early = proposal === undefined ? undefined : this.prepared
    if (early !== undefined) this.prepared = undefined
    const prepared = early?.instance === known.instance ? early : await this.prepare(known)
    const { promises } = prepared
    const rejection = rejectionOf(promises, known, 'promised')
    if (rejection !== undefined) return rejection
    let accepted: Reply['accepted']
    for (const reply of promises)
      if (
        reply.accepted !== undefined &&
        (accepted === undefined || isBelow(accepted.ballot, reply.accepted.ballot))
      )
        accepted = reply.accepted
    // A record that may have been decided must be proposed again, whichever node it came from.
    const record = accepted?.record ?? proposal
    if (record === undefined) return { kind: 'decided', record: known }
    return this.propose(known, prepared, record)
  }

  /** Runs the second phase of the instance after `known`. */
  private async propose(
    known: PaxosRecord,
    prepared: Prepared,
    record: PaxosRecord,
  ): Promise<Outcome> {
    const { instance, ballot, promises } = prepared
    assert(instance === known.instance, 'promises count only in their own instance', instance)
    assert(
      isQuorum(promises, known, 'promised'),
      'a proposal has the promises of a quorum',
      instance,
    )
    assert(!this.usedBallots.has(ballot), 'a ballot is used for one proposal', instance)
    this.usedBallots.add(ballot)
    const acceptances = await this.callQuorum(known, paxosVerbs.accept, {
      before: recordMessage(known),
      ballot: ballotMessage(ballot),
      record: recordMessage(record),
    })
    const rejection = rejectionOf(acceptances, known, 'accepted')
    if (rejection !== undefined) return rejection
    assert(
      isQuorum(acceptances, known, 'accepted'),
      'a quorum has accepted a decided record',
      instance,
    )
    return { kind: 'decided', record }
  }

  private async prepare(known: PaxosRecord): Promise<Prepared> {
    const ballot = this.nextBallot()
    const request = { before: recordMessage(known), ballot: ballotMessage(ballot) }
    const promises = await this.callQuorum(known, paxosVerbs.prepare, request)
    return { instance: known.instance, ballot, promises }
  }

  /** Sends a request to all members and resolves with the replies of a quorum. */
  private async callQuorum(
    known: PaxosRecord,
    verb: string,
    request: Message,
  ): Promise<readonly Reply[]> {
    const { net, forcedRecovery } = this.options
    const { instance, members } = known
    // Nodes that have lost their votes can be a quorum before the first record, so any member may know better.
    const waitsForAll = instance === 0 || forcedRecovery?.() !== undefined
    const replies: Reply[] = []
    const failures = new Map<MetaStoreMember, string>()
    return new Promise((resolve, reject) => {
      const done = (): void => {
        const isPending = waitsForAll && replies.length + failures.size < members.length
        // A decided record needs no quorum, and the members that this node knows may have been removed since.
        if (newer(replies, known) !== undefined) resolve(replies.slice())
        else if (isPending) return
        else if (isQuorum(replies, known)) resolve(replies.slice())
        else if (!hasQuorum(known, member => !failures.has(member)))
          reject(noQuorumError(known, failures))
      }
      for (const member of members) {
        const options = { timeoutMs: callTimeoutMs, signal: this.closing.signal }
        this.timeouts
          .call(net, nodeOf(member), verb, request, options)
          .then(reply => parseReply(reply, member, known))
          .then(
            reply => {
              replies.push(reply)
              done()
            },
            error => {
              failures.set(member, (error as Error).message)
              done()
            },
          )
      }
    })
  }

  /** Notifies the members of a decision; unreachable ones learn it from the next request. */
  private async announce(before: PaxosRecord, record: PaxosRecord): Promise<void> {
    const { net, acceptor } = this.options
    // If the disk fails here, this node does not store the record, but the decision stands.
    await acceptor.hear(record).catch(() => {})
    const request = { record: recordMessage(record) }
    const nodes = new Set([...before.members, ...record.members].map(nodeOf))
    nodes.delete(net.self)
    for (const node of nodes)
      net.call(node, paxosVerbs.learn, request, { timeoutMs: callTimeoutMs }).catch(() => {})
  }

  private nextBallot(): Ballot {
    this.round++
    return { round: this.round, by: `${this.options.net.self}/${this.options.incarnation}` }
  }

  private newId(): string {
    return `${this.options.net.self}/${this.options.incarnation}/${this.proposals++}`
  }
}

/** The successor of `record`, with the same content. */
function successor(record: PaxosRecord, id: string, step = 1): PaxosRecord {
  const head = { instance: record.instance + step, id }
  const birth = record.instance === 0 ? id : record.birth
  return { ...record, ...head, birth, lineage: extendLineage(record, head) }
}

/** In a new cluster all votes count, or the first of two nodes would create it alone. */
function hasQuorum(
  { instance, members }: PaxosRecord,
  has: (member: MetaStoreMember) => boolean,
): boolean {
  return instance === 0
    ? members.filter(has).length >= majority(members.length)
    : isMemberQuorum(members, has)
}

/** Whether the replies, or those with that status, come from a quorum. */
function isQuorum(replies: readonly Reply[], known: PaxosRecord, status?: string): boolean {
  const matching = replies.filter(reply => status === undefined || reply.status === status)
  return hasQuorum(known, member => matching.some(reply => reply.member === member))
}

function noQuorumError(
  { instance, members }: PaxosRecord,
  failures: ReadonlyMap<MetaStoreMember, string>,
): MetaStoreUnavailableError {
  const { length } = instance === 0 ? members : countedMembers(members)
  const reasons = [...failures].map(([member, reason]) => `${member}: ${reason}`).join('; ')
  return new MetaStoreUnavailableError(
    `${majority(length)} of ${length} nodes are needed: ${reasons}`,
  )
}

/** Undefined if the quorum agreed; otherwise the reason why it did not. */
function rejectionOf(
  replies: readonly Reply[],
  known: PaxosRecord,
  expectedStatus: 'promised' | 'accepted',
): Outcome | undefined {
  const behind = newer(replies, known)
  if (behind !== undefined) return behind
  if (replies.every(reply => reply.status === expectedStatus)) return undefined
  const ballot = replies.reduce(
    (highest, { promised }) => (isBelow(highest, promised) ? promised : highest),
    noBallot,
  )
  return { kind: 'outbid', ballot }
}

function newer(replies: readonly Reply[], known: PaxosRecord): Outcome | undefined {
  const [first] = [...replies].sort((a, b) => b.decided.instance - a.decided.instance)
  if (first === undefined || first.decided.instance <= known.instance) return undefined
  return { kind: 'behind', record: first.decided }
}

/** @throws if the reply comes from a data directory other than the member's, or from another history */
function parseReply(reply: Message, member: MetaStoreMember, known: PaxosRecord): Reply {
  const { status, store } = reply
  const decided = parseRecord(reply.decided)
  const [, expectedStore] = member.split('@')
  if (expectedStore !== undefined && expectedStore !== store)
    throw new Error(`its data directory is not the one that holds the vote (${expectedStore})`)
  requireSameHistory(known, decided)
  const accepted = reply.accepted as { ballot: never; record: never } | null
  return {
    member,
    status: typeof status === 'string' ? status : '',
    decided,
    promised: parseBallot(reply.promised),
    accepted:
      accepted === null || accepted === undefined
        ? undefined
        : { ballot: parseBallot(accepted.ballot), record: parseRecord(accepted.record) },
  }
}
