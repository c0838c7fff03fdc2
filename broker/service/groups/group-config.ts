// Per-group configs: Kafka's names, their allowed values, and the settings that result for a group.

import { LogloomError } from '../../../wire/errors.ts'
import type { Settings } from '../../core/config/settings.ts'
import { groupSessionTimeoutMsMax } from '../../core/state/group-limits.ts'
import {
  deliveryCountLimitDefault,
  type GroupConfig,
} from '../../core/state/groups/group-configs.ts'
import { recordLocksMax } from '../../core/state/share/share-partition.ts'
import { deliveryCountLimitMax, recordLockDurationMsMax } from '../../core/state/share-limits.ts'
import type { HandlerContext } from '../context.ts'

export interface GroupSettings {
  readonly consumerSessionTimeoutMs: number
  readonly consumerHeartbeatIntervalMs: number
  readonly shareSessionTimeoutMs: number
  readonly shareHeartbeatIntervalMs: number
  readonly lockMs: number
  readonly recordLocksMax: number
  readonly autoOffsetReset: 'earliest' | 'latest' | { readonly durationMs: number }
  readonly uncommitted: boolean
  readonly allowsRenew: boolean
}

interface GroupConfigDef {
  readonly type: 'int' | 'boolean' | 'string' | 'list'
  readonly default: string | ((settings: Settings) => number)
  readonly accepts: (value: string) => boolean
  /** The allowed values, for error messages. */
  readonly allowed: string
  /** Absent if the config has no effect. */
  readonly doc?: string
}

type Values = Omit<GroupConfigDef, 'doc'>

const int32Max = 2 ** 31 - 1
const valueLengthMax = 1000

const int = (
  value: number | ((settings: Settings) => number),
  min: number,
  max: number,
): Values => ({
  type: 'int',
  default: typeof value === 'number' ? String(value) : value,
  accepts: text => /^\s*\+?\d+\s*$/.test(text) && Number(text) >= min && Number(text) <= max,
  allowed: `an integer from ${min} to ${max}`,
})

const boolean = (value: boolean): Values => ({
  type: 'boolean',
  default: String(value),
  accepts: text => /^(true|false)$/i.test(text),
  allowed: 'true or false',
})

const text = (type: 'string' | 'list', value: string): Values => ({
  type,
  default: value,
  accepts: () => true,
  allowed: `at most ${valueLengthMax} characters`,
})

export const groupConfigDefs = {
  'consumer.assignment.interval.ms': int(1000, 0, 15_000),
  'consumer.heartbeat.interval.ms': {
    ...int(settings => settings.groupConsumerHeartbeatIntervalMs, 1, groupSessionTimeoutMsMax),
    doc: 'The heartbeat interval of members with group.protocol=consumer.',
  },
  'consumer.session.timeout.ms': {
    ...int(settings => settings.groupConsumerSessionTimeoutMs, 1, groupSessionTimeoutMsMax),
    doc: 'The session timeout of members with group.protocol=consumer.',
  },
  'errors.deadletterqueue.copy.record.enable': boolean(false),
  // Accepting a topic would silently drop the records that its owner expects there.
  'errors.deadletterqueue.topic.name': {
    ...text('string', ''),
    accepts: value => value === '',
    allowed: 'an empty name, since only SDK workers write dead letters (option deadLetter)',
  },
  'share.assignment.interval.ms': int(1000, 0, 15_000),
  'share.auto.offset.reset': {
    ...text('string', 'latest'),
    accepts: value => parseOffsetReset(value) !== undefined,
    allowed: 'earliest, latest, or by_duration: with an ISO 8601 duration such as PT1H',
    doc: "Where Kafka's share consumers start in a topic that is new to the group.",
  },
  'share.delivery.count.limit': {
    ...int(deliveryCountLimitDefault, 2, deliveryCountLimitMax),
    doc: 'Deliveries of a record before it is archived.',
  },
  'share.heartbeat.interval.ms': {
    ...int(5000, 1, groupSessionTimeoutMsMax),
    doc: "The heartbeat interval of Kafka's share consumers.",
  },
  'share.isolation.level': {
    ...text('string', 'read_committed'),
    accepts: value => value === 'read_committed' || value === 'read_uncommitted',
    allowed: 'read_committed or read_uncommitted',
    doc: "Whether Kafka's share consumers get records of open and aborted transactions.",
  },
  'share.partition.max.record.locks': {
    ...int(recordLocksMax, 100, 4000),
    doc: `Maximum locked records per partition. A value above ${recordLocksMax} acts as ${recordLocksMax}.`,
  },
  'share.record.lock.duration.ms': {
    ...int(30_000, 1000, recordLockDurationMsMax),
    doc: "How long a record stays locked to one of Kafka's share consumers.",
  },
  'share.renew.acknowledge.enable': {
    ...boolean(true),
    doc: "Whether Kafka's share consumers may renew their locks.",
  },
  'share.session.timeout.ms': {
    ...int(45_000, 1, groupSessionTimeoutMsMax),
    doc: "The session timeout of Kafka's share consumers.",
  },
  'streams.assignment.interval.ms': int(1000, 0, 15_000),
  'streams.assignor.name': text('string', 'sticky'),
  'streams.heartbeat.interval.ms': int(5000, 1, int32Max),
  'streams.initial.rebalance.delay.ms': int(3000, 0, int32Max),
  'streams.num.standby.replicas': int(0, 0, int32Max),
  'streams.rack.aware.assignment.tags': text('list', ''),
  'streams.session.timeout.ms': int(45_000, 1, int32Max),
} satisfies Readonly<Record<string, GroupConfigDef>>

type GroupConfigName = keyof typeof groupConfigDefs

/** Undefined for an unknown name. */
export function groupConfigDef(name: string): GroupConfigDef | undefined {
  return Object.hasOwn(groupConfigDefs, name) ? groupConfigDefs[name as GroupConfigName] : undefined
}

export function defaultOf({ default: value }: GroupConfigDef, settings: Settings): string {
  return typeof value === 'string' ? value : String(value(settings))
}

/** The group's own configs, or else the defaults. The group need not exist. */
export function groupSettings({ broker, settings }: HandlerContext, group: string): GroupSettings {
  return settingsOf(broker.groupConfigs.get(group) ?? {}, settings)
}

function settingsOf(config: GroupConfig, settings: Settings): GroupSettings {
  const get = (name: GroupConfigName): string =>
    config[name] ?? defaultOf(groupConfigDefs[name], settings)
  return {
    consumerSessionTimeoutMs: Number(get('consumer.session.timeout.ms')),
    consumerHeartbeatIntervalMs: Number(get('consumer.heartbeat.interval.ms')),
    shareSessionTimeoutMs: Number(get('share.session.timeout.ms')),
    shareHeartbeatIntervalMs: Number(get('share.heartbeat.interval.ms')),
    lockMs: Number(get('share.record.lock.duration.ms')),
    recordLocksMax: Math.min(Number(get('share.partition.max.record.locks')), recordLocksMax),
    autoOffsetReset: parseOffsetReset(get('share.auto.offset.reset')) ?? 'latest',
    uncommitted: get('share.isolation.level') === 'read_uncommitted',
    allowsRenew: get('share.renew.acknowledge.enable').toLowerCase() === 'true',
  }
}

/** Validates each name and value. @throws INVALID_CONFIG */
export function checkGroupConfig(config: GroupConfig): void {
  for (const [name, value] of Object.entries(config)) {
    const def = groupConfigDef(name)
    if (def === undefined)
      throw invalid(name, 'unknown group config: kafka-configs --describe --all lists the names')
    if (value.length > valueLengthMax || !def.accepts(value))
      throw invalid(
        name,
        `invalid value ${JSON.stringify(value.slice(0, 100))}: use ${def.allowed}`,
      )
  }
}

/** Rejects a complete config with which members would time out between heartbeats. @throws INVALID_CONFIG */
export function checkHeartbeatIntervals(config: GroupConfig, settings: Settings): void {
  for (const protocol of ['consumer', 'share'] as const) {
    const names = [`${protocol}.session.timeout.ms`, `${protocol}.heartbeat.interval.ms`] as const
    if (names.every(name => config[name] === undefined)) continue
    const [timeoutMs = 0, intervalMs = 0] = names.map(name =>
      Number(config[name] ?? defaultOf(groupConfigDefs[name], settings)),
    )
    if (timeoutMs <= intervalMs)
      throw invalid(
        names[0],
        `${timeoutMs} must be greater than ${names[1]}, which is ${intervalMs}`,
      )
  }
}

function invalid(name: string, problem: string): LogloomError {
  const key = name.slice(0, 100)
  return new LogloomError('INVALID_CONFIG', `${key}: ${problem}`, { key })
}

const byDuration =
  /^by_duration:P(?=.)(?:(\d+)D)?(?:T(?=.)(?:(\d+)H)?(?:(\d+)M)?(?:(\d+(?:\.\d*)?)S)?)?$/i

/** Undefined if the value is invalid. */
function parseOffsetReset(value: string): GroupSettings['autoOffsetReset'] | undefined {
  if (value === 'earliest' || value === 'latest') return value
  const match = byDuration.exec(value)
  if (match === null) return undefined
  const [, days = 0, hours = 0, minutes = 0, seconds = 0] = match
  const totalMinutes = (Number(days) * 24 + Number(hours)) * 60 + Number(minutes)
  const durationMs = Math.round((totalMinutes * 60 + Number(seconds)) * 1000)
  return Number.isSafeInteger(durationMs) ? { durationMs } : undefined
}
