// The values of settings that only one of the brokers accepts.

import type { SettingChange } from './operations/settings.ts'
import type { Step } from './step.ts'

const intMax = 2n ** 31n - 1n
const longMax = 2n ** 63n - 1n

/** Kafka's ranges, where Logloom's are wider. Those of groups are the defaults of its broker settings. */
const kafkaRanges: Readonly<Record<string, readonly [min: bigint, max: bigint]>> = {
  'compression.gzip.level': [1n, 9n],
  'compression.lz4.level': [1n, 17n],
  'compression.zstd.level': [-131_072n, 22n],
  'file.delete.delay.ms': [0n, longMax],
  'flush.messages': [1n, longMax],
  'flush.ms': [0n, longMax],
  'index.interval.bytes': [0n, intMax],
  'local.retention.bytes': [-2n, longMax],
  'local.retention.ms': [-2n, longMax],
  'max.compaction.lag.ms': [1n, longMax],
  'message.timestamp.after.max.ms': [0n, longMax],
  'message.timestamp.before.max.ms': [0n, longMax],
  'min.insync.replicas': [1n, intMax],
  'segment.bytes': [1_048_576n, intMax],
  'segment.index.bytes': [4n, intMax],
  'segment.jitter.ms': [0n, longMax],
  'segment.ms': [1n, longMax],
  'consumer.heartbeat.interval.ms': [5000n, 15_000n],
  'consumer.session.timeout.ms': [45_000n, 60_000n],
  'share.delivery.count.limit': [2n, 10n],
  'share.heartbeat.interval.ms': [5000n, 15_000n],
  'share.record.lock.duration.ms': [15_000n, 60_000n],
  'share.session.timeout.ms': [45_000n, 60_000n],
}

export function isAcceptedOnlyByLogloom(step: Step): boolean {
  const names = changesOf(step).map(([, name]) => name)
  if (step.op === 'replaceSettings' && new Set(names).size < names.length) return true
  return changesOf(step).some(([operation, name, text]) => {
    if (operation === 'delete' || text === null) return false
    const value = text.trim()
    if (operation === 'append' && value === '') return true
    // Numbers in JavaScript's notations, and a space within a word.
    if (/^(\d+e\d+|\d+\.0|0x[\da-f]+|[a-z]+ [a-z]+)$/i.test(value)) return true
    // The list is not parsed, so `*` can also be one of several entries.
    if (name.endsWith('.throttled.replicas'))
      return operation === 'append' || /^(all|0:)$/.test(value)
    const [min, max] = kafkaRanges[name] ?? []
    if (min === undefined || max === undefined || !/^[+-]?\d+$/.test(value)) return false
    return BigInt(value) < min || BigInt(value) > max
  })
}

export function isAcceptedOnlyByKafka(step: Step): boolean {
  return changesOf(step).some(([operation, name, value]) => {
    if (name === 'cleanup.policy')
      return operation === 'subtract' || (operation === 'set' && value === '')
    if (name === 'retention.bytes') return operation === 'set' && Number(value) < -1
    return name === 'max.message.bytes' && operation === 'set' && Number(value) < 128
  })
}

function changesOf(step: Step): readonly SettingChange[] {
  if ('configs' in step) return step.configs.map(setting => ['set', ...setting])
  return 'changes' in step ? step.changes : []
}
