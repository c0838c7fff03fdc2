// The only module that builds and proposes the commands that append records, and that counts those records.
// The records of a client MUST have passed its `WritePolicy`.

import type { Frame } from '../../../wire/frames/frame.ts'
import type { EngineApi } from '../../core/api.ts'
import {
  isDecision,
  type ProposalOutcome,
  type ProposalResult,
} from '../../core/engine/proposal.ts'
import type {
  ApplicationCommand,
  BatchCommand,
  Command,
  PartitionBatch,
} from '../../core/state/commands.ts'
import type { Rejection } from '../../core/state/decisions.ts'
import type { ApplicationContext } from '../application-context.ts'
import { confirmDuplicate } from './lost-duplicates.ts'

/** Optional fields are assigned, because spreads are slow enough to matter for a small batch. */
export type Mutable<T> = { -readonly [K in keyof T]: T[K] }
export type ProduceCommand = Mutable<BatchCommand>
type PublishCommand = Extract<Command, { type: 'publish' }>

/** Without `stats`, nothing is counted. */
type Target = Pick<ApplicationContext, 'broker'> & Partial<Pick<ApplicationContext, 'stats'>>

/** A command for `ApplicationMachine.prepare`, and the batches that it may append. */
export interface WriteAction {
  readonly command: ApplicationCommand
  readonly batches: readonly PartitionBatch[]
  /** Builds the action to propose instead, after a CONFLICT that has not used up the sequence number. */
  readonly fallback?: () => Promise<WriteAction>
  /** The batches that it has appended, given its result. Default: all. */
  readonly appended?: (result: Frame) => readonly PartitionBatch[]
  /** The hint of the client's error, for a rejection that the action has caused. */
  readonly hintFor?: (rejection: Rejection) => string | undefined
}

export interface AtomicWrite extends Partial<Omit<PublishCommand, 'type' | 'action' | 'inline'>> {
  readonly action?: WriteAction | undefined
  /** The broker's own records, such as tombstones. They are accepted while the log is full, and are not counted. */
  readonly isMaintenance?: boolean
}

export function produceCommand(
  topicId: number,
  partition: number,
  batch: Uint8Array,
  header: PartitionBatch['header'],
): ProduceCommand {
  return { type: 'produce', topicId, partition, batch, header }
}

/** Appends batches atomically. A rejection by apply is returned. @throws like `Broker.propose` */
export function appendRecords(
  { broker, stats }: Target,
  write: AtomicWrite,
): Promise<ProposalResult> {
  const { batches = [], expect = [], action, isMaintenance, ...fields } = write
  const command: Mutable<PublishCommand> = { type: 'publish', batches, expect, ...fields }
  if (action !== undefined) {
    command.batches = batches.concat(action.batches)
    command.action = { ...action.command, batches: action.batches.length }
  }
  if (isMaintenance === true) command.usesHeadroom = true
  return broker.propose(command).then(decision => {
    if (!decision.ok) return decision
    if (decision.duplicate === true) return confirmDuplicate(broker, decision)
    if (stats === undefined || isMaintenance === true) return decision
    const appended = action?.appended?.(decision.result ?? {}).concat(batches)
    for (const batch of appended ?? command.batches) countBatch(broker, stats, batch)
    return decision
  })
}

/**
 * Appends batches independently of each other, in order, and counts those that are neither rejected nor duplicates.
 * It proposes synchronously, and never rejects: an error is its batch's outcome.
 */
export async function proposeBatches(
  { broker, stats }: Target & { readonly broker: Pick<EngineApi, 'proposeBatches'> },
  commands: readonly ProduceCommand[],
): Promise<readonly ProposalOutcome[]> {
  const outcomes = await broker.proposeBatches(commands)
  let confirmed: Promise<ProposalOutcome>[] | undefined
  outcomes.forEach((outcome, i) => {
    if (!isDecision(outcome) || !outcome.ok) return
    if (outcome.duplicate === true) {
      confirmed ??= outcomes.map(each => Promise.resolve(each))
      confirmed[i] = confirmDuplicate(broker, outcome)
    } else if (stats !== undefined) countBatch(broker, stats, commands[i] as ProduceCommand)
  })
  return confirmed === undefined ? outcomes : Promise.all(confirmed)
}

function countBatch(
  broker: Target['broker'],
  stats: ApplicationContext['stats'],
  { topicId, header, batch }: PartitionBatch,
): void {
  const name = broker.topicById(topicId)?.name
  if (name !== undefined) stats.produced(name, header.count, batch.length)
}
