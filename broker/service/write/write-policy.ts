// The rules of a write, derived from the topic and the caller (docs/develop/write-rules.md). All protocols use them.
//
// Decoding would dominate the cost of a write, so a batch is decoded only if its header cannot show that the rules
// hold. The header of an end user's batch is never trusted.

import {
  type BatchHeader,
  type BatchRecord,
  batchHeaderBytes,
  type Codec,
  checkBatch,
  findKeyless,
  readBatchHeader,
  supportedCodecs,
} from '../../../wire/batches/batch.ts'
import { corrupt, noHeaders } from '../../../wire/batches/batch-body.ts'
import { type RecordInput, tooManyHeaders } from '../../../wire/batches/batch-builder.ts'
import { hasCode, LogloomError } from '../../../wire/errors.ts'
import type { OutputLimit } from '../../../wire/kafka/decompress.ts'
import {
  declaredTimestamps,
  type StoredHeader,
  wrapperBytes,
} from '../../../wire/kafka/kafka-batch.ts'
import { wireLimits } from '../../../wire/limits.ts'
import type { EncodedRecord } from '../../../wire/schemas.ts'
import { hasAppendTime, withAppendTime } from '../../core/batches/append-time.ts'
import { checkWholeBatch } from '../../core/batches/batch-part.ts'
import { checkSingleMember } from '../../core/batches/gzip-member.ts'
import { declaredRawBytes, uncountedBodyBytesMax } from '../../core/batches/large-body.ts'
import { walkStored } from '../../core/batches/stored-batch.ts'
import type { Access } from '../../core/security/authorizer.ts'
import { type AllowedKeys, requireWrite } from '../../core/security/record-key.ts'
import { cleanupPolicy } from '../../core/state/topics/topic-policy.ts'
import type { TopicState } from '../../core/state/topics/topics.ts'
import type { ApplicationContext } from '../application-context.ts'
import {
  type EndUserRules,
  hooksOf,
  type RecordRule,
  type TopicServiceHooks,
} from '../topic-hooks.ts'
import {
  batchTooLarge,
  hasTimestampLimit,
  messageBytesMax,
  type TimestampRange,
  timestampError,
  timestampRange,
} from './record-limits.ts'

/** Receives each record that breaks a rule. */
export type OnInvalid = (index: number, field: 'key' | 'timestamp' | 'rule', reason: string) => void

/** Kafka's default for `message.timestamp.after.max.ms`. */
const kafkaAfterMs = 3_600_000
/** The default for end users, whose devices may be set to the wrong time zone. */
const endUserAfterMs = 86_400_000
const anyTimestamp: TimestampRange = { now: 0, min: 0, max: Number.MAX_SAFE_INTEGER }
/** No record is smaller than this, in either batch format. */
const recordBytesMin = 5
const keyMissing = 'a compacted topic (cleanup.policy=compact) needs a key'
const headersMax = wireLimits.batchElementsMax - 1
const rawLimit: OutputLimit = {
  bytesMax: wireLimits.batchRawBytesMax,
  exceeded: () => {
    const limit = wireLimits.batchRawBytesMax
    const message = `the batch decompresses to more than ${limit} bytes (batchRawBytesMax): send smaller batches`
    throw new LogloomError('MESSAGE_TOO_LARGE', message, { limit })
  },
}

export class WritePolicy {
  readonly topic: TopicState
  /** The size limit of a batch. */
  readonly bytesMax: number
  /** The hooks of the application that owns the topic. */
  readonly hooks: TopicServiceHooks | undefined
  /** The time that replaces the records' timestamps, if the topic has `LogAppendTime`. */
  readonly appendTime: number | undefined
  /** Whether an application has a rule for the topic's records. */
  readonly hasRule: boolean
  private readonly context: ApplicationContext
  private readonly access: Access | undefined
  private readonly keys: AllowedKeys | undefined
  /** Defined if the caller is an end user: its token has a subject, or is limited to some keys. */
  private readonly endUserRules: readonly EndUserRules[] | undefined
  private readonly rule: RecordRule | undefined
  private readonly timestamps: TimestampRange = anyTimestamp

  /** Without `access`, only the rules of the topic apply. @throws AUTHORIZATION_FAILED */
  constructor(context: ApplicationContext, topic: TopicState, access?: Access, format?: 'kafka') {
    this.context = context
    this.topic = topic
    this.access = access
    this.keys = requireWrite(access, topic.name)
    this.bytesMax = messageBytesMax(context, topic)
    this.hooks = hooksOf(context, topic)
    for (const rules of context.applications.rules) this.rule ??= rules.recordRule?.(topic)
    this.hasRule = this.rule !== undefined
    if (access !== undefined && (this.keys ?? access.principal.subject) !== undefined) {
      this.endUserRules = context.applications.rules.flatMap(
        each => each.forEndUser?.(topic, access) ?? [],
      )
      for (const { keyGrantHint: hint } of this.endUserRules) {
        if (this.keys !== undefined && hint !== undefined) this.deny('its grant has a key', hint)
      }
    }
    const afterMs = format === 'kafka' ? kafkaAfterMs : this.endUserRules && endUserAfterMs
    if (hasAppendTime(topic)) this.appendTime = Math.floor(context.broker.clockGuard.clientTime)
    else if (afterMs !== undefined || hasTimestampLimit(topic))
      this.timestamps = timestampRange(topic, context.broker.clockGuard.clientTime, afterMs)
  }

  /** The size limit of a batch as a Kafka client sends it. Only the limit of all topics counts its wrapper. */
  get kafkaBytesMax(): number {
    return Math.min(this.bytesMax, this.context.settings.topicBatchBytesMax - wrapperBytes)
  }

  /** The error for a batch that exceeds {@link bytesMax}. */
  tooLarge(bytes: number): LogloomError {
    return batchTooLarge(this.context, this.topic, bytes)
  }

  /** Checks a record that the broker will encode. @throws AUTHORIZATION_FAILED, INVALID_RECORD, MESSAGE_TOO_LARGE */
  checkRecord(record: RecordInput, index: number): void {
    const { key = null, timestamp } = record
    this.authorize(record)
    const { headers = noHeaders } = record
    checkHeaderCount((Array.isArray(headers) ? headers : Object.keys(headers)).length)
    if (key === null && cleanupPolicy(this.topic).compact) this.reject(index, 'key', keyMissing)
    const error = timestamp === undefined ? undefined : timestampError(timestamp, this.timestamps)
    if (error !== undefined) this.reject(index, 'timestamp', error)
    if (this.rule !== undefined) this.checkRule(record, index)
  }

  /** The part of {@link checkRecord} that applies to a table's rows too. @throws INVALID_RECORD */
  checkRule(record: RecordInput, index: number): void {
    const reason = this.rule?.(asEncoded(record))
    if (reason !== undefined) this.reject(index, 'rule', reason)
  }

  /** Whether {@link checkRule} would fail. A broker that is behind may be wrong about that, so catch up first. */
  breaksRule(record: RecordInput): boolean {
    return this.rule?.(asEncoded(record)) !== undefined
  }

  /**
   * Checks the size, header and CRC of a native batch. {@link checkBody} MUST follow.
   * @throws MESSAGE_TOO_LARGE, BATCH_CORRUPT, UNSUPPORTED_CODEC, INVALID_RECORD
   */
  checkHeader(batch: Uint8Array): BatchHeader {
    if (batch.length > this.bytesMax) throw this.tooLarge(batch.length)
    const header = checkBatch(batch, this)
    const { baseTimestamp, count, span } = header
    if (baseTimestamp < 0) corrupt(`baseTimestamp ${baseTimestamp} is before 1970`)
    // Compaction keeps the span of a batch, so the copy of a compacted one is within the limit on records.
    const limit = this.endUserRules === undefined ? wireLimits.batchElementsMax : count
    if (span <= limit) return header
    throw new LogloomError(
      'INVALID_RECORD',
      `a sparse batch of ${count} records spans ${span} offsets, the limit for this writer is ${limit}`,
      { topic: this.topic.name, limit, actual: span },
      { hint: 'encode the records without offset deltas' },
    )
  }

  /**
   * Checks the records of a native batch. Returns undefined if its header suffices.
   * @throws AUTHORIZATION_FAILED, INVALID_RECORD, MESSAGE_TOO_LARGE, BATCH_CORRUPT, UNSUPPORTED_CODEC
   */
  checkBody(batch: Uint8Array, header: BatchHeader): Promise<void> | undefined {
    const decoded = this.decodeIfNeeded(batch, header)
    if (this.endUserRules !== undefined || header.keyed || !this.needsKeys) return decoded
    const checkKeys = async (): Promise<void> => {
      const index = await findKeyless(batch, header)
      if (index >= 0) this.reject(index, 'key', keyMissing)
    }
    return decoded?.then(checkKeys) ?? checkKeys()
  }

  /** Call it last. @returns the native batch with {@link appendTime}; undefined if the topic keeps its timestamps */
  stamp(
    batch: Uint8Array,
    header: BatchHeader,
  ): Promise<{ batch: Uint8Array; header: BatchHeader }> | undefined {
    if (this.appendTime === undefined) return undefined
    return withAppendTime(batch, header, this.appendTime).then(stamped => ({
      batch: stamped,
      header: readBatchHeader(stamped),
    }))
  }

  /** Whether a batch of either format needs {@link checkRecords}. */
  mustDecode(batch: Uint8Array, header: StoredHeader): boolean {
    return this.mayBreakRules(batch, header) || this.mayHaveTooManyHeaders(batch, header)
  }

  /** An application limits the batches of its own topics. */
  private mayHaveTooManyHeaders(batch: Uint8Array, { codec, kafka }: StoredHeader): boolean {
    const isDecodable = kafka !== undefined || supportedCodecs.includes(codec as Codec)
    return (
      this.hooks === undefined && isDecodable && declaredRawBytes(batch) > uncountedBodyBytesMax
    )
  }

  private mayBreakRules(batch: Uint8Array, header: StoredHeader): boolean {
    const { min, max } = this.timestamps
    const isCompressed = header.codec !== 'none'
    const countMax = isCompressed ? wireLimits.batchElementsMax : batch.length / recordBytesMin
    if (this.endUserRules !== undefined || header.count > countMax || header.maxTimestamp > max)
      return true
    if (this.isDecodedByApplication) return true
    if (header.kafka === undefined) return header.baseTimestamp < min
    // Kafka's header has neither a flag for keys nor a lower bound for timestamps.
    if (this.needsKeys || min > 0) return true
    return isCompressed && max < Number.MAX_SAFE_INTEGER && hasTimestampLimit(this.topic)
  }

  /**
   * Decodes a batch of either format, which verifies its count and offsets, and checks each record.
   * @returns the largest timestamp
   * @throws AUTHORIZATION_FAILED, MESSAGE_TOO_LARGE, BATCH_CORRUPT, UNSUPPORTED_CODEC
   */
  async checkRecords(
    batch: Uint8Array,
    header: StoredHeader,
    onInvalid: OnInvalid,
  ): Promise<number> {
    const { codec, kafka } = header
    // The fields of a large native batch would be copied, so they are read only if a rule needs them.
    const readsHeaders = (this.endUserRules ?? this.rule) !== undefined
    const readsFields = kafka !== undefined || readsHeaders
    const needsKeys = readsFields && this.needsKeys
    // As in Kafka, a record without a timestamp is always accepted.
    const mayBeUnset = kafka !== undefined && declaredTimestamps(batch).base < 0
    // An end user's quota counts compressed bytes, and reading a header costs much more than its few bits.
    const limitsWholeBatch = this.endUserRules !== undefined || this.isDecodedByApplication
    let [max, headerTotal] = [0, 0]
    let breaksRule = false
    const check = (record: BatchRecord, headerCount: number): boolean => {
      const { key, offsetDelta, timestamp } = record
      checkHeaderCount(headerCount)
      headerTotal += headerCount
      if (limitsWholeBatch) checkWholeBatch(header, headerTotal)
      this.authorize(record)
      breaksRule ||= this.rule?.(record) !== undefined
      max = Math.max(max, timestamp)
      const error =
        mayBeUnset && timestamp <= 0
          ? undefined
          : timestampError(Math.max(0, timestamp), this.timestamps)
      if (needsKeys && key === null) onInvalid(offsetDelta, 'key', keyMissing)
      else if (error !== undefined) onInvalid(offsetDelta, 'timestamp', error)
      return true
    }
    const walk = {
      from: 0,
      recordBytesMax: readsFields ? wireLimits.batchRawBytesMax : -1,
      headersMax: readsHeaders ? headersMax : 0,
      visit: (record: BatchRecord) => check(record, record.headers.length),
      visitWithoutHeaders: check,
      checkHeaderCount,
    }
    await walkStored(batch, walk, rawLimit)
    if (breaksRule) {
      await this.context.broker.fresh()
      const visit = (record: BatchRecord): boolean => {
        const reason = this.rule?.(record)
        if (reason !== undefined) onInvalid(record.offsetDelta, 'rule', reason)
        return true
      }
      await walkStored(batch, { ...walk, visit }, rawLimit)
    }
    // A Kafka batch that a browser cannot decompress is converted for it.
    if (this.endUserRules !== undefined && codec === 'gzip' && kafka === undefined)
      await checkSingleMember(batch.subarray(batchHeaderBytes))
    return max
  }

  /** The time index stores the header's maximum. `actual` is that of the records. @throws BATCH_CORRUPT */
  checkMaxTimestamp({ maxTimestamp }: StoredHeader, actual: number): void {
    const isTooLow = maxTimestamp < actual && this.endUserRules !== undefined
    if (isTooLow || maxTimestamp > this.timestamps.max) {
      corrupt(`the largest timestamp of the records is ${actual}, the header says ${maxTimestamp}`)
    }
  }

  private decodeIfNeeded(batch: Uint8Array, header: BatchHeader): Promise<void> | undefined {
    if (!this.mustDecode(batch, header)) return undefined
    const checked = this.checkRecords(batch, header, this.reject.bind(this))
    return checked.then(
      max => this.checkMaxTimestamp(header, max),
      (error: unknown) => {
        // Whatever its size, the malformed body of a trusted writer is reported to its readers.
        if (!hasCode(error, ['BATCH_CORRUPT']) || this.mayBreakRules(batch, header)) throw error
      },
    )
  }

  private get isDecodedByApplication(): boolean {
    if (this.rule !== undefined) return true
    for (const rules of this.context.applications.rules) {
      if (rules.needsDecoding?.(this.topic) === true) return true
    }
    return false
  }

  /** An application checks the keys in the batches of its own topics. */
  private get needsKeys(): boolean {
    return this.hooks === undefined && cleanupPolicy(this.topic).compact
  }

  private authorize({ key, headers }: RecordInput): void {
    this.keys?.require(key)
    if (this.endUserRules === undefined || headers === undefined) return
    for (const { reservedHeaders } of this.endUserRules) {
      for (const [name] of Array.isArray(headers) ? headers : Object.entries(headers)) {
        const prefix = reservedHeaders.find(each => name.startsWith(each))
        if (prefix !== undefined)
          this.deny(`the headers ${prefix}* are reserved`, 'remove them from the record')
      }
    }
  }

  private deny(reason: string, hint: string): never {
    const { message, details } = (this.access as Access).denial('topic', this.topic.name, 'write')
    throw new LogloomError('AUTHORIZATION_FAILED', `${message}: ${reason}`, details, { hint })
  }

  private reject(...[index, field, reason]: Parameters<OnInvalid>): never {
    const topic = this.topic.name
    if (field === 'rule')
      throw new LogloomError(
        'INVALID_RECORD',
        `record ${index}: ${reason}`,
        { topic, index },
        { hint: 'correct the record' },
      )
    if (field === 'timestamp') {
      const hint = `correct the timestamp or the producer's clock, or raise the limit of topic ${topic}`
      throw new LogloomError(
        'INVALID_RECORD',
        `record ${index}: ${reason}`,
        { topic, index },
        { hint },
      )
    }
    const message =
      `record ${index} has no key: ${topic} is compacted (cleanup.policy=compact), ` +
      'which keeps the last record of each key'
    throw new LogloomError('INVALID_RECORD', message, { topic, index })
  }
}

function asEncoded({ key = null, value = null, headers = noHeaders }: RecordInput): EncodedRecord {
  const bytesOf = (field: string | Uint8Array) =>
    typeof field === 'string' ? Buffer.from(field) : field
  const pairs = Array.isArray(headers) ? headers : Object.entries(headers)
  return {
    key: key === null ? null : bytesOf(key),
    value: value === null ? null : bytesOf(value),
    headers: pairs.map(([name, field]) => [name, bytesOf(field)]),
  }
}

/** @throws MESSAGE_TOO_LARGE */
function checkHeaderCount(count: number): void {
  if (count > headersMax) throw tooManyHeaders(count)
}
