// The dry runs of destructive operations, for the SDK and the HTTP API. Each returns what its operation would return
// now, or throws what it would throw for the state that it can read.
//
// They only read, because a broker without dry runs would ignore a `dryRun` field in the operation itself, and delete.

import { isProtected, protectionMessage } from './deletion-protection.ts'
import { LogloomError } from './errors.ts'
import type { Frame } from './frames/frame.ts'
import type { Responses } from './responses/responses.ts'

/** Sends a request that changes nothing. */
export type Query = <Op extends keyof Responses>(op: Op, fields: Frame) => Promise<Responses[Op]>

/** @throws UNKNOWN_TOPIC, TOPIC_PROTECTED, AUTHORIZATION_FAILED */
export async function dryDeleteTopic(
  query: Query,
  topic: string,
): Promise<Responses['deleteTopic']> {
  const description = await query('describeTopic', { topic, brief: true })
  const { denied = [] } = description as { readonly denied?: readonly string[] }
  if (denied.includes('delete'))
    throw new LogloomError('AUTHORIZATION_FAILED', `you may not delete topic ${topic}`, { topic })
  if (isProtected(description))
    throw new LogloomError('TOPIC_PROTECTED', protectionMessage(topic), { topic })
  return { topic, topicId: description.topicId }
}

/** The values of `config` are returned as given. @throws UNKNOWN_TOPIC, INVALID_CONFIG */
export async function dryAlterTopic(
  query: Query,
  topic: string,
  config: Readonly<Record<string, string>>,
  unset: readonly string[] = [],
): Promise<Responses['alterTopic']> {
  const current = await query('describeTopic', { topic, ifAltered: { config, unset } })
  const kept = Object.entries(current.config).filter(([key]) => !unset.includes(key))
  return { topic, config: { ...Object.fromEntries(kept), ...config } }
}

/** @throws UNKNOWN_TOPIC, UNKNOWN_PARTITION, OFFSET_OUT_OF_RANGE, POLICY_VIOLATION */
export async function dryDeleteRecords(
  query: Query,
  topic: string,
  partition: number,
  before: number,
): Promise<Responses['deleteRecords']> {
  const { config, partitions } = await query('describeTopic', { topic })
  const { startOffset: start, endOffset: end } = partitions[partition] ?? {}
  if (start === undefined || end === undefined)
    throw new LogloomError('UNKNOWN_PARTITION', `${topic} has no partition ${partition}`)
  if (config['cleanup.policy'] === 'compact')
    throw new LogloomError('POLICY_VIOLATION', `${topic} has cleanup.policy=compact`, { topic })
  if (!(before >= 0 && before <= end))
    throw new LogloomError('OFFSET_OUT_OF_RANGE', `offset ${before} is not from 0 to ${end}`, {
      start,
      end,
    })
  return { partition, startOffset: Math.max(start, before) }
}

/** @throws UNKNOWN_GROUP, GROUP_NOT_EMPTY */
export async function dryDeleteGroup(
  query: Query,
  group: string,
): Promise<Responses['deleteGroup']> {
  const { members } = await query('describeGroup', { group })
  if (members.length > 0)
    throw new LogloomError('GROUP_NOT_EMPTY', `group ${group} has members`, { group })
  return { group }
}

/** It does not look for live records before `lsn`. @throws OFFSET_OUT_OF_RANGE */
export async function dryTrimLog(query: Query, lsn: number): Promise<{ readonly trim: number }> {
  const { trim: start, applied: end } = await query('describeLog', {})
  if (lsn <= end) return { trim: Math.max(start, lsn) }
  throw new LogloomError(
    'OFFSET_OUT_OF_RANGE',
    `position ${lsn} is beyond the applied tail ${end}`,
    { start, end },
  )
}
