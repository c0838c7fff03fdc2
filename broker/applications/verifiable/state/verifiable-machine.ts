// The replicated state of verifiable topics. The trees are in internal topics (tree.ts); the rows only say under which
// origin and key they are signed. Snapshots leave the rows out, so a restored tree gets a new origin.
//
//   0, topic id, partition, generation  → the tree's signer
//   1, copy id                          → a copied data directory or bucket that has joined this log
//   2                                   → the id of the last such copy

import { packFrame } from '../../../../wire/frames/frame.ts'
import { rangeOfPrefix } from '../../../../wire/tables.ts'
import { isInternalTopicName, isReplayTopicName } from '../../../../wire/topic-name.ts'
import type {
  ApplicationHost,
  ApplicationMachine,
  StateApplication,
  TopicChange,
  TopicRules,
} from '../../../core/state/application.ts'
import {
  type ApplyContext,
  done,
  limitReached,
  type Outcome,
  type Rejection,
  rejected,
  unknownTopic,
} from '../../../core/state/decisions.ts'
import type { TopicState } from '../../../core/state/topics/topics.ts'
import { unpackTrusted } from '../../../core/state/trusted-frame.ts'
import { checkConfigChange, isVerifiable } from './topic-rules.ts'
import { hashedTo, type Tree, treeLevels } from './tree.ts'

export type Signer = {
  /** The random part of the origin. */
  readonly seed: string
  /** See `encodePublicKey`. */
  readonly publicKey: string
}

type Target = { readonly topicId: number; readonly partition: number }

export type VerifiableCommand =
  /** Creates the partition's first tree if it has none, and gives `signer` to each of its trees that lacks one. */
  | (Target & { readonly type: 'openTree'; readonly signer: Signer | null })
  /** Replaces the signers. With `first`, adds a tree that starts there; `discard` deletes the others before. */
  | (Target & {
      readonly type: 'resetOrigin'
      readonly signer: Signer
      readonly first: number | null
      readonly discard: boolean
    })
  /** Changes all origins, once for each copy. */
  | { readonly type: 'registerCopy'; readonly copyId: string }

export const treesPerPartitionMax = 64

export const verifiableState: StateApplication<VerifiableMachine> = {
  name: 'verifiable',
  prefix: 35,
  commands: {
    openTree: { code: 152 },
    resetOrigin: { code: 153 },
    registerCopy: { code: 154 },
  },
  open: host => new VerifiableMachine(host),
}

const signerKey = (...path: readonly number[]): Buffer =>
  Buffer.from(`\x00${path.map(part => `${part}/`).join('')}`)
const copyKey = (copyId: string): Buffer => Buffer.from(`\x01${copyId}`)
const lineageKey = Buffer.of(2)

export class VerifiableMachine implements ApplicationMachine {
  /** The verifiable topics, including those that are being restored. */
  readonly sources = new Set<TopicState>()
  readonly topicRules: TopicRules = {
    checkChange: (command, topic) =>
      checkConfigChange(command, topic) ?? this.check(command, topic),
    created: topic => {
      if (isVerifiable(topic)) this.sources.add(topic)
    },
    deleted: topic => {
      if (this.sources.delete(topic)) this.host.rows.deleteRange(rangeOfPrefix(signerKey(topic.id)))
    },
    trimLimit: (topic, partition) =>
      this.sources.has(topic) ? hashedTo(this.treesOf(topic, partition).at(-1)) : Infinity,
  }
  private readonly host: ApplicationHost

  constructor(host: ApplicationHost) {
    this.host = host
    for (const topic of host.topics.byId.values()) this.topicRules.created?.(topic)
  }

  /** Oldest first. Only the last one grows. */
  treesOf(source: TopicState, partition: number): readonly Tree[] {
    const trees: Tree[] = []
    for (let generation = 0; ; generation++) {
      const store = this.host.internalTopics.get(source, `${partition}.${generation}`)
      if (store === undefined) return trees
      trees.push({ source, partition, generation, store, first: Number(store.config['first']) })
    }
  }

  signerOf({ source, partition, generation }: Tree): Signer | undefined {
    const row = this.host.rows.get(signerKey(source.id, partition, generation))
    return row && (unpackTrusted(row) as Signer)
  }

  get hasSigners(): boolean {
    return this.host.rows.range({ ...rangeOfPrefix(signerKey()), limit: 1 }).length > 0
  }

  hasCopy(copyId: string): boolean {
    return this.host.rows.get(copyKey(copyId)) !== undefined
  }

  /** Differs between a log and each of its copies. */
  get lineage(): string {
    return Buffer.from(this.host.rows.get(lineageKey) ?? []).toString()
  }

  apply(command: VerifiableCommand, context: ApplyContext): Outcome {
    const { rows, topics, internalTopics } = this.host
    if (command.type === 'registerCopy') {
      if (this.hasCopy(command.copyId)) return done
      rows.put(copyKey(command.copyId), Buffer.of(1))
      rows.put(lineageKey, Buffer.from(command.copyId))
      return done
    }
    const { topicId, partition, signer } = command
    const source = topics.byId.get(topicId)
    const state = source?.partitions[partition]
    if (source === undefined || state === undefined) return unknownTopic(topicId)
    const isReset = command.type === 'resetOrigin'
    if (isReset && command.discard) {
      for (const { store } of this.treesOf(source, partition)) internalTopics.delete(store)
      rows.deleteRange(rangeOfPrefix(signerKey(topicId, partition)))
    }
    const generation = this.treesOf(source, partition).length
    const first = isReset ? command.first : null
    if (first !== null || generation === 0) {
      if (generation >= treesPerPartitionMax)
        return limitReached('trees of one partition', treesPerPartitionMax, 'treesPerPartitionMax')
      const config = { first: String(Math.max(first ?? 0, state.start)) }
      const topic = { partitions: treeLevels, config }
      const store = internalTopics.create(source, `${partition}.${generation}`, topic, context)
      if ('ok' in store) return store
    }
    for (const tree of this.treesOf(source, partition)) {
      // A tree that has ended keeps its origin, unless the key has changed.
      const known = this.signerOf(tree)
      const isReplaced = isReset && (first === null || known?.publicKey !== signer?.publicKey)
      if (signer !== null && (known === undefined || isReplaced))
        rows.put(signerKey(topicId, partition, tree.generation), packFrame(signer))
    }
    return done
  }

  private check(command: TopicChange, topic: TopicState | undefined): Rejection | undefined {
    if (command.type === 'restoreTopic' && isInternalTopicName(command.topic)) {
      if (isReplayTopicName(command.topic) && this.host.flags().restoresReplayTopics)
        return undefined
      const isTree = command.epochs.at(-1)?.[0] === treeLevels
      if (isTree && /^\d{1,15}$/.test(command.config['first'] ?? '')) return undefined
      const details = { topic: command.topic }
      return rejected('INVALID_REQUEST', `${command.topic} is not a Merkle tree`, details)
    }
    if (command.type !== 'deleteRecords' || topic === undefined) return undefined
    const { partition, before } = command
    const limit = this.topicRules.trimLimit(topic, partition)
    if (before <= limit || before > (topic.partitions[partition]?.next ?? 0)) return undefined
    return rejected(
      'POLICY_VIOLATION',
      `${topic.name}[${partition}] is verifiable and hashed up to offset ${limit}, ` +
        `so it cannot be trimmed to ${before} yet`,
      { topic: topic.name, limit, actual: before },
    )
  }
}
