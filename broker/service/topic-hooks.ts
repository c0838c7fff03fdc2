// The service's hooks for an application that owns topics. They run before a command is proposed, so that bad input
// never reaches the log; apply repeats the checks that depend on the state.

import type { LogloomError } from '../../wire/errors.ts'
import type { EncodedRecord } from '../../wire/schemas.ts'
import { isManagedTopicName } from '../../wire/topic-name.ts'
import type { StateView } from '../core/api.ts'
import type { Access } from '../core/security/authorizer.ts'
import type { TopicChange } from '../core/state/application.ts'
import type { PartitionBatch } from '../core/state/commands.ts'
import type { TopicState } from '../core/state/topics/topics.ts'

export type OwnedBatch = Pick<PartitionBatch, 'topicId' | 'batch' | 'header'>

export interface TopicServiceHooks {
  owns(topic: Pick<TopicState, 'config'>): boolean
  /** For a new topic that it owns. */
  readonly defaults: { readonly partitions: number; readonly config: TopicState['config'] }
  /** Called for all topics, so that it can reject a change of owner. @throws the reason to reject the command */
  checkChange(command: TopicChange, topic?: TopicState): void
  /**
   * Validates the batches that one request has for its topics, and returns them as they must be stored, in the same
   * order. Synchronous unless a batch has Kafka's format and is compressed. With `isAtomic`, they go into one command.
   */
  prepareBatches(
    batches: readonly OwnedBatch[],
    isAtomic: boolean,
  ): readonly OwnedBatch[] | Promise<readonly OwnedBatch[]>
  /** @throws if a snapshot of the current state would lack some of the application's data */
  checkSnapshot(): void
}

export interface EndUserRules {
  /** Records must not have headers whose names start with these. */
  readonly reservedHeaders: readonly string[]
  /** If set, a grant with a key is denied, and this is the hint of the error. */
  readonly keyGrantHint?: string
}

/** @returns the reason to reject a record, with the remedy. It is asked again after the broker has caught up. */
export type RecordRule = (record: EncodedRecord) => string | undefined

/** For an application that restricts changes, but owns no topics. A check throws the reason to reject the change. */
export interface ServiceRules extends Partial<Pick<TopicServiceHooks, 'checkChange'>> {
  /** Called before the log is switched, or a segment is moved, to a loglet of this spec. It may be malformed. */
  checkLoglet?(spec: string): void | Promise<void>
  /** Called before a client deletes a group, and for a dry run. */
  checkGroupDeletion?(group: string): void
  /** Called once all checks of that deletion have passed. */
  prepareGroupDeletion?(group: string): Promise<void>
  /** The settings that a new topic gets unless `given` has them. */
  defaultConfig?(given: TopicState['config']): TopicState['config']
  /** Its restrictions on an end user who writes to this topic, if it has any. */
  forEndUser?(topic: TopicState, access: Access): EndUserRules | undefined
  /** Called for each put of a `commit`. Records for the changelog, which a restore sends too, are not checked. */
  checkRow?(table: TopicState, key: Uint8Array, value: Uint8Array): void
  /** For the records of one write by a client. @throws if clients may not write to the topic at all */
  recordRule?(topic: TopicState): RecordRule | undefined
  /** Whether a batch for this topic is accepted only if its records can be decoded. */
  needsDecoding?(topic: TopicState): boolean
}

/** For the application that has managed topics. */
export interface ManagedTopicHooks {
  /** For a subscription. Catches up with the log first. @throws if there is no such topic, or it has another id */
  find(name: string, topicId: number | undefined): Promise<TopicState>
  notFoundError(name: string): LogloomError
  /** What a subscriber gets after the last record of a closed topic. */
  endError(topic: TopicState): LogloomError
  /** Called when a client starts to read, and for each push of records. */
  onRead(topic: TopicState): void
}

export interface ApplicationHooks {
  readonly topics: readonly TopicServiceHooks[]
  readonly rules: readonly ServiceRules[]
  readonly managedTopics: ManagedTopicHooks | undefined
}

interface WithHooks {
  readonly broker: Pick<StateView, 'topicById'>
  readonly applications: ApplicationHooks
}

/** The hooks of the application that owns the topic, if there is one. */
export function hooksOf(
  { applications }: WithHooks,
  topic: Pick<TopicState, 'config'>,
): TopicServiceHooks | undefined {
  for (const hooks of applications.topics) if (hooks.owns(topic)) return hooks
  return undefined
}

/** The applications' default settings for a new topic. */
export function defaultConfigOf(
  context: WithHooks,
  config: TopicState['config'],
): TopicState['config'] {
  const all = { ...hooksOf(context, { config })?.defaults.config }
  for (const rules of context.applications.rules) Object.assign(all, rules.defaultConfig?.(config))
  return all
}

/** @throws if an application rejects the command */
export function checkTopicChange(
  { applications }: WithHooks,
  command: TopicChange,
  topic?: TopicState,
): void {
  for (const hooks of [...applications.topics, ...applications.rules])
    hooks.checkChange?.(command, topic)
}

/** Undefined for a name that is not that of a managed topic. */
export function managerOf(
  { applications }: WithHooks,
  name: string,
): ManagedTopicHooks | undefined {
  return isManagedTopicName(name) ? applications.managedTopics : undefined
}

/** {@link TopicServiceHooks.prepareBatches} for one batch, whose other fields are kept. */
export function prepareBatch<B extends OwnedBatch>(
  hooks: TopicServiceHooks,
  batch: B,
): B | Promise<B> {
  const merge = ([prepared]: readonly OwnedBatch[]): B => ({ ...batch, ...prepared })
  const preparing = hooks.prepareBatches([batch], true)
  return preparing instanceof Promise ? preparing.then(merge) : merge(preparing)
}

/** Prepares those batches of an atomic write that are for topics of an application. The order is kept. */
export async function prepareOwned(
  { broker, applications }: WithHooks,
  batches: readonly PartitionBatch[],
): Promise<readonly PartitionBatch[]> {
  let all = batches
  for (const hooks of applications.topics) {
    const owned = all.filter(({ topicId }) => {
      const topic = broker.topicById(topicId)
      return topic !== undefined && hooks.owns(topic)
    })
    if (owned.length === 0) continue
    const prepared = await hooks.prepareBatches(owned, true)
    const replacements = new Map(owned.map((batch, i) => [batch, { ...batch, ...prepared[i] }]))
    all = all.map(batch => replacements.get(batch) ?? batch)
  }
  return all
}
