// The limit of a queue, which is stored in its topic's settings. The share group enforces it.

import { type JobLimit, limitConfigKeys } from '../../../../wire/jobs.ts'
import type { DeliveryLimit } from '../../../core/state/share/delivery-limit.ts'
import type { TopicState } from '../../../core/state/topics/topics.ts'

const perMsDefault = 1000

export const limitSettings = {
  [limitConfigKeys.rate]: {
    type: 'string',
    default: '',
    min: 1,
    doc: `The most records that a share group gets within ${limitConfigKeys.perMs}.`,
  },
  [limitConfigKeys.perMs]: {
    type: 'long',
    default: String(perMsDefault),
    min: 1,
    doc: `The period of ${limitConfigKeys.rate}.`,
  },
  [limitConfigKeys.concurrency]: {
    type: 'string',
    default: '',
    min: 1,
    doc: 'The most records that a share group has locked at a time.',
  },
} as const

/** Undefined if the queue has no limit. */
export function readLimit({ config }: TopicState): JobLimit | undefined {
  const [rate, concurrency] = [config[limitConfigKeys.rate], config[limitConfigKeys.concurrency]]
  if ((rate ?? concurrency) === undefined) return undefined
  const perMs = Number(config[limitConfigKeys.perMs] ?? perMsDefault)
  return {
    ...(rate !== undefined && { rate: Number(rate), perMs }),
    ...(concurrency !== undefined && { concurrency: Number(concurrency) }),
  }
}

export function deliveryLimit(topic: TopicState): DeliveryLimit | undefined {
  const limit = readLimit(topic)
  return limit && { rate: Infinity, perMs: perMsDefault, concurrency: Infinity, ...limit }
}
