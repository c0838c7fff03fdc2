// Validates the cached responses of a producer's command lane (protocol.md 5).
//
// A lane stores sequence numbers and responses, but not requests. If a client reused a sequence number for a different
// request, that request would seem to succeed without having run. A cached response that does not match the request is
// therefore an error.

import { LogloomError } from '../../../wire/errors.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import type { ProposalResult } from '../../core/engine/proposal.ts'
import type { PartitionOffset } from '../../core/state/commands.ts'
import type { HandlerContext } from '../context.ts'

type Accepted = ProposalResult & { readonly ok: true }

export interface ResultShape<Field extends string> {
  /** Fields that must have these values. */
  readonly matching?: { readonly [Name in Field]?: unknown }
  /** Other required fields. */
  readonly required?: readonly Field[]
  readonly optional?: readonly Field[]
}

/** The command's result. @throws INVALID_REQUEST if it belongs to a different request */
export function resultOf<Result extends Frame>(
  { duplicate, offsets, result = {} }: Accepted,
  { matching = {}, required = [], optional = [] }: NoInfer<ResultShape<keyof Result & string>> = {},
): Result {
  const known = [...Object.keys(matching), ...required, ...optional]
  const isMatch =
    offsets === undefined &&
    Object.entries(matching).every(([name, value]) => result[name] === value) &&
    required.every(name => Object.hasOwn(result, name)) &&
    Object.keys(result).every(name => known.includes(name))
  if (duplicate === true && !isMatch) throw sequenceReused()
  return { ...result } as Result
}

/**
 * The base offsets of a publish's batches. With `partitionedByBroker`, a retry may have chosen different partitions
 * than the original, and the result names those that were actually written.
 * @throws INVALID_REQUEST if the cached response belongs to a different request; OUTCOME_UNKNOWN if that cannot
 * be told, because a topic that it names was deleted
 */
export function offsetsOf(
  { broker }: HandlerContext,
  decision: Accepted,
  batches: readonly Pick<PartitionOffset, 'topicId' | 'partition'>[],
  partitionedByBroker: boolean,
  hasAction = false,
): readonly PartitionOffset[] {
  const { duplicate, offsets = [], result } = decision
  if (duplicate !== true) return offsets
  const isMismatch =
    (result !== undefined) !== hasAction ||
    offsets.length !== batches.length ||
    offsets.some(({ topicId, partition }, i) => {
      const requested = batches[i]
      return (
        topicId !== requested?.topicId ||
        (!partitionedByBroker && partition !== requested.partition)
      )
    })
  if (!isMismatch) return offsets
  if (offsets.every(({ topicId }) => broker.topicById(topicId) !== undefined))
    throw sequenceReused()
  throw new LogloomError(
    'OUTCOME_UNKNOWN',
    'a request with this sequence has taken effect, probably an earlier attempt of this one, ' +
      'but a topic that it wrote was deleted since',
    { decided: true },
    { hint: 'check its other writes before you repeat it' },
  )
}

/** Whether a retry was prepared for a topic that had been deleted, and the original went to a newer one. */
export function hasStaleTopic(
  { broker }: HandlerContext,
  { offsets = [] }: Accepted,
  batches: readonly Pick<PartitionOffset, 'topicId'>[],
): boolean {
  return batches.some(
    ({ topicId }, i) =>
      topicId < (offsets[i]?.topicId ?? 0) && broker.topicById(topicId) === undefined,
  )
}

export function sequenceReused(): LogloomError {
  return new LogloomError(
    'INVALID_REQUEST',
    'field producer: this sequence was already used by another request, so this one was not executed',
    { field: 'producer', decided: true },
    {
      hint: 'use the next sequence for every new request of a producer, and reuse it only for retries',
    },
  )
}
