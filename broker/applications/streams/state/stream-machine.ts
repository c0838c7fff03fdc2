// The replicated state of streams. The core stores and serves their topics (stream-topics.ts); this machine
// decides which appends take effect, and when a stream is deleted.
//
// Guarantees: a closed stream never changes. An append with a writer takes effect at most once, and its retry is
// reported as a duplicate even after the stream was closed. Nothing expires while a snapshot is running. A stream
// that is attached to a lease fails after that lease has expired or in a restore, and is not idle until then. A lease
// ends with its last stream.

import { isStreamTopic, streamLimits, streamNameOf } from '../../../../wire/streams.ts'
import type {
  ApplicationHost,
  ApplicationMachine,
  LimitUsage,
  PreparedAction,
  StateApplication,
  TopicRules,
} from '../../../core/state/application.ts'
import {
  type ApplyContext,
  done,
  limitReached,
  type Outcome,
  type Rejection,
  rejected,
  unknownTopic,
} from '../../../core/state/decisions.ts'
import { topicRestoring } from '../../../core/state/restore/restore-machine.ts'
import type { ClockWait } from '../../../core/state/time/clock-wait.ts'
import type { TimeCorrection } from '../../../core/state/time/corrections.ts'
import { isHidden, type TopicState } from '../../../core/state/topics/topics.ts'
import { type LeaseMachine, leaseState } from '../../leases/state/lease-machine.ts'
import {
  type AppendResult,
  type AppendStream,
  type AttachStreamWriter,
  type CreateStream,
  type StreamCommand,
  streamsPerCommandMax,
  type Writer,
} from './commands.ts'
import { deadlineOf, extendsAfter, findHoldEnd, mayHaveWrongTime, timeOf } from './deadlines.ts'
import { type StreamRow, StreamRows, type WriterRow } from './stream-rows.ts'
import {
  checkStreamLimits,
  isClosedStream,
  streamIdsMax,
  streamKeys,
  streamStateOf,
  streamStatusOf,
  streamsMax,
} from './stream-topics.ts'

export const streamState: StateApplication<StreamMachine> = {
  name: 'streams',
  contents: 'streams',
  prefix: 37,
  commands: {
    createStream: { code: 168 },
    appendStream: { code: 169 },
    deleteStream: { code: 170, isNeverRejected: true },
    touchStreams: { code: 171, isNeverRejected: true },
    expireStreams: { code: 172, isNeverRejected: true },
    attachStreamWriter: { code: 173 },
    failAbandonedStreams: { code: 174, isNeverRejected: true },
  },
  statusOf: streamStatusOf,
  open: host => new StreamMachine(host),
}

/** The deadline of a stream that a restore has created, or that waits for the end of a snapshot to be deleted. */
const atOnce = 0
/** How often a stream that is being restored is checked. Its TTL starts at the first check after the restore. */
const restoringMs = 10_000
const abandoned = {
  close: 'failed',
  reason: 'the writer stopped responding',
  isInitial: false,
  seq: null,
} as const

export class StreamMachine implements ApplicationMachine {
  readonly rows: StreamRows
  private readonly host: ApplicationHost
  private readonly leases: LeaseMachine

  constructor(host: ApplicationHost) {
    this.host = host
    this.rows = new StreamRows(host.rows)
    this.leases = host.machine(leaseState)
    // A lease can have too many streams to fail them in the same command.
    this.leases.onEnd(lease =>
      this.rows.setExpired(lease, this.rows.attachedTo(lease, 1).length > 0),
    )
  }

  /** Only restores reach these hooks. */
  readonly topicRules: TopicRules = {
    created: topic => {
      if (!isStreamTopic(topic.name)) return
      this.rows.update(topic.id, { deadline: atOnce, isRestored: true })
      // Its pipe cannot continue, because the topic id has changed.
      const isAbandoned = streamStateOf(topic) === 'open' && streamKeys.piped in topic.config
      if (isAbandoned && this.host.flags().failsRestoredPipes) {
        this.host.managedTopics.configure(topic, {
          [streamKeys.state]: abandoned.close,
          [streamKeys.reason]: abandoned.reason,
        })
      }
    },
    deleted: ({ id, name }) => {
      if (!isStreamTopic(name)) return
      this.detach(id)
      this.rows.delete(id)
    },
    trimLimit: () => Number.POSITIVE_INFINITY,
  }

  /** Whether `expireStreams` would have an effect, if it were applied at this log time. */
  hasDue(time: number): boolean {
    return this.rows.due(time, 1).length > 0 && !this.host.isHeld(time)
  }

  limits(): readonly LimitUsage[] {
    const { partitionCount: count, nextTopicId } = this.host.topics
    const restore = 'restore a snapshot into a new cluster'
    return [
      ['streams and partitions', count, streamsMax.value, 'delete unused streams or topics'],
      ['topic and stream ids', nextTopicId - 1, streamIdsMax.value, restore],
    ]
  }

  /** Whether the stream has expired, and is kept only in case the clock returns. */
  hasExpired(topicId: number, now: number): boolean {
    if (this.host.time().wait.kind !== 'ahead') return false
    const { deadline, heldUntil, lease } = this.rows.get(topicId)
    return Boolean(heldUntil) && !lease && (deadline ?? Infinity) <= now
  }

  /** Restarts the TTL of the streams whose last use may have had the wrong time, and holds the others. */
  timeCorrected(correction: TimeCorrection): void {
    const { wait } = this.host.time()
    for (const topicId of this.rows.due(Number.MAX_SAFE_INTEGER - 1, Infinity)) {
      const topic = this.find(topicId)
      const { deadline, heldUntil: before = null, isRestored } = this.rows.get(topicId)
      if (topic === undefined || isRestored) {
        this.rows.update(topicId, { deadline: atOnce })
        continue
      }
      const isWrong = mayHaveWrongTime(topic, deadline, correction)
      const corrected = isWrong ? deadlineOf(topic, correction.to) : deadline
      const heldUntil = corrected === deadline ? findHoldEnd(deadline, wait) : null
      if (isWrong || heldUntil !== before) {
        this.rows.update(topicId, { deadline: corrected, ...(heldUntil !== null && { heldUntil }) })
      }
    }
  }

  apply(command: StreamCommand, context: ApplyContext): Outcome {
    switch (command.type) {
      case 'createStream':
        return this.create(command, context)
      case 'attachStreamWriter':
        return this.attach(command)
      case 'failAbandonedStreams':
        this.failAbandoned(timeOf(command.now, context.time))
        return done
      case 'deleteStream': {
        const topic = this.find(command.topicId)
        if (topic !== undefined) this.delete(topic, context)
        return done
      }
      case 'touchStreams':
        for (const id of command.topicIds) {
          const topic = this.find(id)
          if (topic !== undefined) this.touch(topic, timeOf(command.now, context.time))
        }
        return done
      case 'expireStreams':
        break
    }
    return {
      ok: true,
      result: { expired: this.expire(timeOf(command.now, context.time), context) },
    }
  }

  prepare(action: { readonly type: string }, context: ApplyContext): PreparedAction | Rejection {
    const command = action as AppendStream
    const { topicId, writer, batches, isInitial } = command
    const topic = this.find(topicId)
    const isCreating = topic !== undefined && streamStateOf(topic) === 'creating'
    if (topic === undefined || (isCreating && !isInitial)) return unknownTopic(topicId)
    const last = writer === null ? undefined : this.rows.writer(topicId, writer.id)
    const isRetry =
      writer?.epoch === last?.epoch && (writer?.sequence ?? 1) <= (last?.sequence ?? 0)
    const isClosedAgain = batches === 0 && isClosedStream(topic)
    if (isRetry || isClosedAgain || (isInitial && !isCreating))
      return () => resultOf(topic, true, isRetry ? last : undefined)
    const rejection = checkOpen(topic) ?? checkWriter(writer, last) ?? checkSeq(topic, command.seq)
    if (rejection !== undefined) return rejection
    const isNew = writer !== null && last === undefined
    const evicted = isNew ? this.makeSpace(topicId, context) : undefined
    if (typeof evicted === 'object') return evicted
    return publish => {
      const offset = endOf(topic)
      for (let i = 0; i < batches; i++) publish.append(i)
      this.changeState(topic, command, timeOf(command.now, context.time))
      if (writer === null) return resultOf(topic, false, { offset })
      const row = { epoch: writer.epoch, sequence: writer.sequence, offset, time: context.time }
      if (evicted !== undefined) this.rows.deleteWriter(topicId, evicted)
      this.rows.putWriter(topicId, writer.id, row, last)
      return resultOf(topic, false, row)
    }
  }

  /** The stream with this id, unless it is deleted or being restored. */
  private find(topicId: number): TopicState | undefined {
    const topic = this.host.topics.byId.get(topicId)
    if (topic === undefined || isHidden(topic)) return undefined
    return (streamStateOf(topic) ?? 'deleted') === 'deleted' ? undefined : topic
  }

  /** An existing stream is not an error here: the service compares its config with the request. */
  private create(command: CreateStream, context: ApplyContext): Outcome {
    const { topic: name, config, creator, now } = command
    const existing = this.host.managedTopics.get(name)
    const hasExpired = existing !== undefined && this.hasExpired(existing.id, context.time)
    if (hasExpired && existing.config[streamKeys.expiresAt] !== config[streamKeys.expiresAt]) {
      this.delete(existing, context)
    } else if (existing !== undefined) {
      // Many applications create their streams at each start, which must not delete them if the clock is wrong.
      if (hasExpired) this.touch(existing, timeOf(now, context.time))
      if (isHidden(existing)) return topicRestoring(name, existing.restore?.id ?? '')
      const created = creator !== null && creator === this.rows.get(existing.id).creator
      return { ok: true, result: { topicId: existing.id, created } }
    }
    const rejection = checkStreamLimits(this.host.topics)
    if (rejection !== undefined) return rejection
    const topic = this.host.managedTopics.create(name, config, context)
    this.rows.update(topic.id, { creator, deadline: deadlineOf(topic, timeOf(now, context.time)) })
    return { ok: true, result: { topicId: topic.id, created: true } }
  }

  /** A stream that is not open is no error here: the writer's next heartbeat reports it. */
  private attach({ topicId, lease, ttlMs, owner }: AttachStreamWriter): Outcome {
    const topic = this.find(topicId)
    if (topic === undefined || streamStateOf(topic) !== 'open') return done
    const outcome = this.leases.apply(
      this.leases.isLive(lease)
        ? { type: 'renewLeases', ids: [lease] }
        : { type: 'grantLease', id: lease, ttlMs, owner, token: null },
    )
    if (!outcome.ok) return outcome
    this.rows.setExpired(lease, false)
    if (this.rows.get(topicId).lease === lease) return done
    this.detach(topicId)
    this.rows.update(topicId, { lease })
    this.host.managedTopics.configure(topic, { [streamKeys.piped]: 'true' })
    return done
  }

  private detach(topicId: number): void {
    const { lease } = this.rows.get(topicId)
    if (!lease) return
    this.rows.update(topicId, { lease: null })
    if (this.rows.attachedTo(lease, 1).length > 0) return
    this.rows.setExpired(lease, false)
    this.leases.apply({ type: 'endLease', id: lease })
  }

  private failAbandoned(time: number): void {
    for (let count = 0; count < streamsPerCommandMax; count++) {
      const lease = this.rows.firstExpiredLease()
      const [topicId] = lease === undefined ? [] : this.rows.attachedTo(lease, 1)
      if (topicId === undefined) return
      this.changeState(this.host.topics.byId.get(topicId) as TopicState, abandoned, time)
    }
  }

  private changeState(
    topic: TopicState,
    command: Pick<AppendStream, keyof typeof abandoned>,
    time: number,
  ): void {
    const { close, isInitial, reason, seq } = command
    const state = close ?? (isInitial ? 'open' : null)
    if (state !== null || seq !== null) {
      this.host.managedTopics.configure(topic, {
        ...(state !== null && { [streamKeys.state]: state }),
        ...(reason !== null && { [streamKeys.reason]: reason }),
        ...(seq !== null && { [streamKeys.seq]: seq }),
      })
    }
    if (close !== null) this.detach(topic.id)
    if (isInitial) this.rows.update(topic.id, { deadline: deadlineOf(topic, time) })
    else this.touch(topic, time)
  }

  private touch(topic: TopicState, time: number): void {
    if (time > extendsAfter(topic, this.rows.get(topic.id).deadline))
      this.rows.update(topic.id, { deadline: deadlineOf(topic, time), isRestored: false })
  }

  /** @returns the id of the writer that a new one replaces, if it must replace one */
  private makeSpace(topicId: number, { time }: ApplyContext): string | Rejection | undefined {
    const { streamWritersMax } = streamLimits
    if (this.rows.get(topicId).writers < streamWritersMax) return undefined
    const idle = this.rows.idleWriter(topicId, time)
    if (idle !== undefined) return idle
    return limitReached('recent writers of one stream', streamWritersMax, 'streamWritersMax')
  }

  /** While a snapshot is running, this only frees the name. */
  private delete(topic: TopicState, { time }: ApplyContext, row = this.rows.get(topic.id)): void {
    if (row.lease) this.detach(topic.id)
    if (this.host.isHeld(time)) {
      this.host.managedTopics.configure(topic, { [streamKeys.state]: 'deleted' })
      this.rows.update(topic.id, { deadline: atOnce })
    } else {
      this.host.managedTopics.delete(topic)
      this.rows.delete(topic.id, row)
    }
  }

  /** @returns the number of streams that have expired */
  private expire(time: number, context: ApplyContext): number {
    if (this.host.isHeld(context.time)) return 0
    const { wait } = this.host.time()
    let expired = 0
    for (const topicId of this.rows.due(time, streamsPerCommandMax)) {
      const topic = this.host.topics.byId.get(topicId) as TopicState
      const row = this.rows.get(topicId)
      if (isHidden(topic)) {
        this.rows.update(topicId, { deadline: time + restoringMs })
      } else if (streamStateOf(topic) === 'deleted') {
        this.delete(topic, context, row)
      } else if (!this.postpone(topic, row, time, wait)) {
        this.delete(topic, context, row)
        expired++
      }
    }
    return expired
  }

  /** Reschedules a stream that is due but must not expire yet. @returns whether it did */
  private postpone(topic: TopicState, row: StreamRow, time: number, wait: ClockWait): boolean {
    const deadline = deadlineOf(topic, time)
    // On a slow link, the heartbeats that restart the TTL can wait behind other data.
    const isPiping = Boolean(row.lease) && (deadline ?? Infinity) > time
    if (row.isRestored || isPiping) {
      this.rows.update(topic.id, { deadline, isRestored: false })
      return true
    }
    // A fixed time inside the gap may come from a client whose clock is right.
    const isInGap = wait.kind === 'ahead' && (deadline ?? Infinity) < wait.resumedAt
    if (!isInGap && !row.heldUntil) return false
    const heldUntil = findHoldEnd(row.deadline, wait) ?? 0
    if (heldUntil <= time) return false
    this.rows.update(topic.id, { heldUntil })
    return true
  }
}

const endOf = ({ partitions }: TopicState): number => partitions[0]?.next ?? 0

function resultOf(
  topic: TopicState,
  duplicate: boolean,
  last: Partial<WriterRow> = {},
): AppendResult {
  const endOffset = endOf(topic)
  const { offset = endOffset, sequence = null } = last
  return { offset, endOffset, state: streamStateOf(topic) ?? '', duplicate, sequence }
}

function checkOpen(topic: TopicState): Rejection | undefined {
  if (!isClosedStream(topic)) return undefined
  const details = { topic: topic.name, topicId: topic.id, end: endOf(topic) }
  return rejected('STREAM_CLOSED', `stream ${streamNameOf(topic.name)} is closed`, details)
}

function checkWriter(writer: Writer | null, last: WriterRow | undefined): Rejection | undefined {
  if (writer === null) return undefined
  const { epoch, sequence } = writer
  if (last !== undefined && epoch < last.epoch) {
    const message = `the writer is at epoch ${last.epoch}, but the request has epoch ${epoch}`
    return rejected('PRODUCER_FENCED', message, { producerEpoch: last.epoch })
  }
  const expected = epoch === last?.epoch ? last.sequence + 1 : 0
  if (sequence === expected) return undefined
  const details = { expected, actual: sequence }
  return last !== undefined && epoch > last.epoch
    ? rejected('INVALID_REQUEST', `a new epoch must start at sequence 0, not ${sequence}`, details)
    : rejected('OUT_OF_ORDER_SEQUENCE', `expected sequence ${expected}, not ${sequence}`, details)
}

function checkSeq({ config }: TopicState, seq: string | null): Rejection | undefined {
  const last = config[streamKeys.seq]
  if (seq === null || last === undefined || seq > last) return undefined
  const message = `Stream-Seq ${JSON.stringify(seq)} does not sort after ${JSON.stringify(last)}`
  return rejected('OFFSET_CONFLICT', message, { expected: last, actual: seq })
}
