// Produce: each batch is one command. A request's batches are appended together, but are rejected individually.
//
// A request often has a hundred batches of one record each, so the batches of a topic share its policy and one promise.
// A batch gets its own only if it has to wait: for the broker to catch up, or for its records to be decoded.

import { allSliced, mapSliced, yieldIfNeeded } from '../../../wire/async/time-slice.ts'
import { LogloomError } from '../../../wire/errors.ts'
import type { RequestOf, ResponseOf } from '../../../wire/kafka/codec/api.ts'
import { wrapperBytes } from '../../../wire/kafka/kafka-batch.ts'
import { produce as api } from '../../../wire/kafka/messages/records.ts'
import { isDecision, type ProposalOutcome } from '../../core/engine/proposal.ts'
import { logFailureCodes } from '../../core/load/client-writes.ts'
import { requireWrite } from '../../core/security/record-key.ts'
import type { TopicState } from '../../core/state/topics/topics.ts'
import { rejectionError } from '../../service/propose.ts'
import { prepareBatch, type TopicServiceHooks } from '../../service/topic-hooks.ts'
import { type ProduceCommand, produceCommand } from '../../service/write/append.ts'
import { WritePolicy } from '../../service/write/write-policy.ts'
import { defineHandler, type RequestContext, reportError } from '../api-handler.ts'
import { mapPartitions } from '../by-topic.ts'
import { ApiError, kafkaCodeOf, kafkaError } from '../errors.ts'
import { ensureProducerOwner } from '../expired-producer.ts'
import { BatchValidator, InvalidRecordsError, type ProducedBatch } from '../produced-batch.ts'
import { reportRecovery } from '../transactional.ts'

type Request = RequestOf<typeof api>
type Topic = Request['topics'][number]
type Partition = Topic['partitions'][number]
type TopicResult = ResponseOf<typeof api>['topics'][number]
type PartitionResult = TopicResult['partitions'][number]

const abortableSince = 11
/** From this version, producing adds the partition to the transaction implicitly (KIP-890). */
const implicitAddSince = 12

/** A validated batch, ready to be proposed. */
interface ValidBatch {
  readonly command: ProduceCommand
  readonly topic: string
  /** The hooks of the application that owns the topic. */
  readonly hooks: TopicServiceHooks | undefined
  readonly start: number
  readonly logAppendTimeMs: number
}

/** A validated batch, or the error response for an invalid one. */
type Prepared = ValidBatch | PartitionResult

/** What the batches of a request share. */
interface Scope {
  readonly validator: BatchValidator
  /** The policy of the last topic that the caller may write to. */
  policy: WritePolicy | undefined
}

interface ProposedTopic {
  readonly prepared: readonly Prepared[]
  /** One for each valid batch. */
  readonly outcomes: Promise<readonly ProposalOutcome[]>
}

const logFailures: ReadonlySet<number> = new Set(
  logFailureCodes.map(code => kafkaCodeOf(new LogloomError(code, code))),
)

export const produce = defineHandler({
  api,
  // Clients never send version 0, but older ones disable compression unless it is advertised.
  versions: [0, 12],
  category: 'produce',
  async handle(ctx, request) {
    const results = await proposeInOrder(ctx, request)
    const hasFailed = results.some(({ partitions }) => partitions.some(p => p.errorCode !== 0))
    if (hasFailed) {
      const codes = results.flatMap(({ partitions }) => partitions.map(p => p.errorCode))
      ctx.call.writeOutcome = codes.some(code => logFailures.has(code)) ? 'failed' : 'rejected'
    }
    if (request.acks !== 0) return { topics: results }
    // With acks=0, closing the connection is the only way to report an error.
    if (hasFailed) ctx.closeConnection()
    return undefined
  },
  onFailure({ firstBatches }, { topics }, error) {
    for (const { name, partitions } of topics) {
      for (const { index, records } of partitions) firstBatches.refuse(name, index, records, error)
    }
  },
  errorResponse: ({ topics }, errorCode) => ({
    topics: mapPartitions(topics, ({ index }) => ({ index, errorCode, baseOffset: -1 })),
  }),
})

async function proposeInOrder(ctx: RequestContext, request: Request) {
  const { caller } = ctx
  const previous = caller.lastProduce
  const { promise: proposed, resolve: release } = Promise.withResolvers<void>()
  caller.lastProduce = proposed
  let topics: readonly ProposedTopic[]
  const scope: Scope = { validator: new BatchValidator(request.topics), policy: undefined }
  try {
    const prepared = await allSliced(request.topics, ({ name, partitions }) =>
      allSliced(partitions, partition => prepare(ctx, request, name, partition, scope)),
    )
    if (previous !== undefined) await previous
    if (!caller.firstBatches.isEmpty) {
      await caller.firstBatches.waitBefore(prepared.flat().filter(isValid))
    }
    topics = await mapSliced(prepared, partitions => proposeTopic(ctx, partitions))
  } finally {
    release()
    if (caller.lastProduce === proposed) caller.lastProduce = undefined
  }
  return ctx.large.withoutPermit(collect(ctx, request, topics))
}

function collect(
  ctx: RequestContext,
  { topics }: Request,
  proposed: readonly ProposedTopic[],
): Promise<readonly TopicResult[]> {
  return allSliced([...topics.entries()], async ([i, { name }]) => {
    const { prepared, outcomes: pending } = proposed[i] as ProposedTopic
    const outcomes = await pending
    let next = 0
    const partitions = await allSliced(prepared, each =>
      isValid(each) ? outcomeResult(ctx, each, outcomes[next++] as ProposalOutcome) : each,
    )
    if (partitions.some(({ errorCode }) => errorCode === 0)) {
      ctx.call.decidedAt = ctx.context.broker.clock.now()
    }
    return { name, partitions }
  })
}

function prepare(
  ctx: RequestContext,
  { acks }: Request,
  name: string,
  partition: Partition,
  scope: Scope,
): Prepared | Promise<Prepared> {
  const { index } = partition
  if (acks !== 0 && acks !== 1 && acks !== -1)
    return errorResult(
      index,
      kafkaError.invalidRequiredAcks,
      `invalid acks ${acks}: use -1, 0 or 1`,
    )
  let topic = scope.policy?.topic
  if (topic?.name !== name) {
    try {
      requireWrite(ctx.caller.access, name)
    } catch (error) {
      return failureResult(ctx, index, error, -1)
    }
    topic = ctx.context.broker.topicByName(name)
  }
  return topic?.partitions[index] === undefined
    ? validateAfterCatchUp(ctx, name, partition, scope)
    : validate(ctx, topic, partition, scope)
}

async function validateAfterCatchUp(
  ctx: RequestContext,
  name: string,
  partition: Partition,
  scope: Scope,
): Promise<Prepared> {
  try {
    const topic = await ctx.topics.find(name)
    await ctx.topics.findPartition(topic, partition.index)
    // Settings and permissions may have changed too.
    scope.policy = undefined
    return await validate(ctx, topic, partition, scope)
  } catch (error) {
    ctx.caller.firstBatches.refuse(name, partition.index, partition.records, error)
    return failureResult(ctx, partition.index, error, -1)
  }
}

/** Validates a batch for a partition that exists. */
function validate(
  ctx: RequestContext,
  topic: TopicState,
  { index, records }: Partition,
  scope: Scope,
): Prepared | Promise<Prepared> {
  const { start } = ctx.context.topics.partition(topic, index)
  try {
    if (scope.policy?.topic !== topic)
      scope.policy = new WritePolicy(ctx.context, topic, ctx.caller.access, 'kafka')
    const { policy } = scope
    const checked = scope.validator.validate(records, policy)
    const valid =
      checked instanceof Promise
        ? checked.then(batch => accept(ctx, policy, index, start, batch))
        : accept(ctx, policy, index, start, checked)
    if (!(valid instanceof Promise)) return valid
    return valid.catch(error => {
      ctx.caller.firstBatches.refuse(topic.name, index, records, error)
      return failureResult(ctx, index, error, start)
    })
  } catch (error) {
    return failureResult(ctx, index, error, start)
  }
}

/** Builds the command for a valid batch. @throws like {@link ensureProducerOwner} */
function accept(
  ctx: RequestContext,
  { topic, hooks, appendTime: logAppendTimeMs = -1 }: WritePolicy,
  index: number,
  start: number,
  { batch, header }: ProducedBatch,
): ValidBatch | Promise<ValidBatch> {
  const { producerEpoch, producerId } = header
  const command = produceCommand(topic.id, index, batch, header)
  if (ctx.version >= implicitAddSince && header.kafka?.transactional === true) command.joins = true
  const accepted = { command, topic: topic.name, hooks, start, logAppendTimeMs }
  const check = producerId === 0 ? undefined : ensureProducerOwner(ctx, producerId, producerEpoch)
  return check === undefined ? accepted : check.then(() => accepted)
}

function isValid(prepared: Prepared): prepared is ValidBatch {
  return 'command' in prepared
}

function proposeTopic(
  ctx: RequestContext,
  prepared: readonly Prepared[],
): ProposedTopic | Promise<ProposedTopic> {
  const batches = prepared.filter(isValid)
  if (batches.some(({ hooks }) => hooks !== undefined)) return proposeOwned(ctx, prepared, batches)
  return { prepared, outcomes: ctx.caller.firstBatches.propose(ctx.context, batches) }
}

/**
 * Prepares and proposes the batches of an application's topic one at a time. This keeps their order, and a connection
 * holds only one decompressed batch that is not yet counted in the proposer's backlog.
 */
async function proposeOwned(
  { caller: { firstBatches }, context }: RequestContext,
  prepared: readonly Prepared[],
  batches: readonly ValidBatch[],
): Promise<ProposedTopic> {
  const proposed: Promise<readonly ProposalOutcome[]>[] = []
  for (const { command, hooks, topic } of batches) {
    try {
      await yieldIfNeeded()
      const batch = { topic, command: hooks ? await prepareBatch(hooks, command) : command }
      proposed.push(firstBatches.propose(context, [batch]))
    } catch (error) {
      firstBatches.refuse(topic, command.partition, command.batch.subarray(wrapperBytes), error)
      proposed.push(Promise.resolve([error as Error]))
    }
  }
  return { prepared, outcomes: Promise.all(proposed).then(all => all.flat()) }
}

function outcomeResult(
  ctx: RequestContext,
  batch: ValidBatch,
  outcome: ProposalOutcome,
): PartitionResult {
  if (!isDecision(outcome)) return appendFailure(ctx, batch, outcome)
  if (!outcome.ok && outcome.code === 'OUTCOME_UNKNOWN') {
    // The usual code is retriable, but each retry of a lost batch would fail again.
    const message = 'the batch was appended, but the log has lost it: send it with a new producer'
    return appendFailure(ctx, batch, new ApiError(kafkaError.invalidRecord, message))
  }
  if (!outcome.ok) return appendFailure(ctx, batch, rejectionError(outcome))
  const { command, logAppendTimeMs, start } = batch
  const baseOffset = outcome.offsets?.[0]?.offset ?? 0
  return {
    index: command.partition,
    errorCode: 0,
    baseOffset,
    logAppendTimeMs,
    logStartOffset: start,
  }
}

function appendFailure(
  ctx: RequestContext,
  { command, start }: ValidBatch,
  error: unknown,
): PartitionResult {
  const failure = failureResult(ctx, command.partition, error, start)
  if (command.header.kafka?.transactional !== true) return failure
  reportRecovery(ctx, error)
  return { ...failure, errorCode: codeOf(ctx, failure.errorCode) }
}

/** The error code for a transactional batch. From version 11, clients understand TRANSACTION_ABORTABLE. */
function codeOf({ version }: RequestContext, code: number): number {
  if (code === kafkaError.unknownProducerId) return kafkaError.invalidProducerIdMapping
  const isAbortable = code === kafkaError.invalidTxnState && version >= abortableSince
  return isAbortable ? kafkaError.transactionAbortable : code
}

/** Clients use `logStartOffset` to distinguish deleted records from lost ones. */
function failureResult(
  ctx: RequestContext,
  index: number,
  error: unknown,
  logStartOffset: number,
): PartitionResult {
  reportError(ctx, 'produce', error)
  const { message } = error as Error
  const result = { ...errorResult(index, kafkaCodeOf(error), message), logStartOffset }
  return error instanceof InvalidRecordsError
    ? { ...result, recordErrors: error.recordErrors }
    : result
}

function errorResult(index: number, errorCode: number, errorMessage: string): PartitionResult {
  return { index, errorCode, baseOffset: -1, errorMessage }
}
