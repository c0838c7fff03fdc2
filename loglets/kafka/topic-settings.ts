// The settings that a loglet's topic is created with, and why each one must stay as it is.

import { entryBytesMax } from '../contract.ts'
import { majority } from '../majority.ts'
import { sealTimestamp } from './record-batch.ts'

export interface TopicConfig {
  readonly name: string
  readonly value: string | null
}

interface Rule extends TopicConfig {
  readonly value: string
  /** Default: only `value` is. */
  readonly isSafe?: (value: string) => boolean
  readonly risk: string
}

const batchBytesMax = entryBytesMax + (1 << 20)
const noLimit = String(2n ** 63n - 1n)

const atLeast = (min: number) => (value: string) => Number(value) >= min

const rulesFor = (replicas: number): readonly Rule[] => [
  {
    name: 'min.insync.replicas',
    value: String(majority(replicas)),
    isSafe: atLeast(majority(replicas)),
    risk: 'a minority of the replicas can acknowledge a write',
  },
  {
    name: 'unclean.leader.election.enable',
    value: 'false',
    risk: 'a leader election can lose acknowledged writes',
  },
  { name: 'retention.ms', value: '-1', risk: 'Kafka deletes live records' },
  { name: 'retention.bytes', value: '-1', risk: 'Kafka deletes live records' },
  { name: 'cleanup.policy', value: 'delete', risk: 'Kafka rejects writes or trims' },
  { name: 'message.timestamp.type', value: 'CreateTime', risk: 'the log cannot be sealed' },
  {
    name: 'message.timestamp.after.max.ms',
    value: noLimit,
    isSafe: atLeast(sealTimestamp),
    risk: 'the log cannot be sealed',
  },
  {
    name: 'message.timestamp.before.max.ms',
    value: noLimit,
    isSafe: atLeast(sealTimestamp),
    risk: 'Kafka rejects delayed writes',
  },
  {
    name: 'compression.type',
    value: 'producer',
    isSafe: value => value === 'producer' || value === 'uncompressed',
    risk: 'Kafka compresses every batch again',
  },
  {
    name: 'max.message.bytes',
    value: String(batchBytesMax),
    isSafe: atLeast(batchBytesMax),
    risk: 'Kafka rejects large entries',
  },
  // Kafka frees the space of a trimmed prefix one segment at a time.
  {
    name: 'segment.bytes',
    value: String(256 << 20),
    isSafe: atLeast(batchBytesMax),
    risk: 'Kafka rejects large entries',
  },
]

export const topicConfigsFor = (replicas: number): readonly TopicConfig[] =>
  rulesFor(replicas).map(({ name, value }) => ({ name, value }))

/** One sentence for each unsafe setting, starting with the remedy. */
export function unsafeSettings(
  topic: string,
  configs: readonly TopicConfig[],
  replicas: number,
): readonly string[] {
  return rulesFor(replicas).flatMap(({ name, value, risk, isSafe = each => each === value }) => {
    const actual = configs.find(config => config.name === name)?.value ?? 'no value'
    return isSafe(actual)
      ? []
      : `set ${name}=${value} on the Kafka topic ${topic}: with ${actual}, ${risk}`
  })
}
