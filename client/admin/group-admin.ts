// Describes groups, and resets their offsets (protocol.md 10.4).

import { invalidRequest, LogloomError } from '../../wire/errors.ts'
import type { Responses } from '../../wire/responses/responses.ts'
import { type KnownOptions, trueOrFalse } from '../base/check-options.ts'
import { type OffsetSpec, toWirePosition } from '../base/start-position.ts'
import type { AdminOptions } from './admin-options.ts'
import type { AdminSender } from './admin-sender.ts'

export interface ResetOffsetsOptions {
  /** The new position: a start position as for reads, or a relative shift in records. */
  readonly to: OffsetSpec | { readonly shift: number }
  /** Resets all partitions of these topics. Default: the partitions that have a committed offset. */
  readonly topics?: readonly string[]
  /** Limits the reset to these partitions of `topics`. Default: all. */
  readonly partitions?: readonly number[]
  /** Reports the new offsets without applying them. */
  readonly dryRun?: boolean | undefined
}

export const resetFields: KnownOptions<ResetOffsetsOptions & AdminOptions> = {
  call: 'resetOffsets',
  names: {
    to: true,
    topics: true,
    partitions: true,
    dryRun: trueOrFalse,
    signal: true,
    timeoutMs: true,
  },
  selectors: ['topics', 'partitions'],
}

/** @throws UNKNOWN_GROUP; INCONSISTENT_GROUP_PROTOCOL if the group has another type */
export async function describeGroup<R extends Responses['describeGroup']>(
  sender: AdminSender,
  type: R['type'],
  group: string,
  options: AdminOptions,
): Promise<R> {
  const found = await sender.query('describeGroup', { group }, options)
  if (found.type === type) return found as R
  const message = `${group} is a ${found.type} group`
  throw new LogloomError('INCONSISTENT_GROUP_PROTOCOL', message, { group, kind: found.type })
}

export async function resetOffsets(
  sender: AdminSender,
  group: string,
  {
    to,
    topics,
    partitions,
    dryRun,
    ...o
  }: Omit<ResetOffsetsOptions, 'topics'> &
    AdminOptions & { readonly topics: readonly string[] | undefined },
): Promise<Responses['resetOffsets']> {
  if (partitions !== undefined && topics === undefined)
    throw invalidRequest('resetOffsets requires topics when partitions is given', {
      field: 'topics',
    })
  const selected = partitions && topics?.map(topic => ({ topic, partitions }))
  const fields = {
    group,
    to: toWirePosition('to', to),
    ...(topics && { topics: selected ?? topics }),
    ...(dryRun && { dryRun }),
  }
  const isShift = typeof to === 'object' && to !== null && 'shift' in to
  if (isShift && dryRun !== true) return sender.sendOnce('resetOffsets', fields, o)
  return sender.query('resetOffsets', fields, o)
}
