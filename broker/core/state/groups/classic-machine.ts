// Applies commands for classic groups, and offset commits from Kafka clients. Deterministic; uses log time.
//
// A generation never decreases. Commits are accepted only from members of the current generation, or from any client
// while the group is empty. state-machine.ts has already checked that the sender is the group's coordinator.

import type { ApplyFlags } from '../apply-flags.ts'
import { type ApplyContext, done, type Outcome, type Rejection, rejected } from '../decisions.ts'
import type { StateHash } from '../state-hash.ts'
import type { TopicRegistry } from '../topics/topic-registry.ts'
import type { BalancedGroup } from './balance.ts'
import { memberCount, membersFrom } from './classic.ts'
import type { ClassicOffset, GroupCommand } from './commands.ts'
import { committed } from './group.ts'
import { mayCommitWith } from './member-epoch.ts'
import { canDowngrade, downgrade } from './migration.ts'
import { type GroupRegistry } from './registry.ts'
import { withoutTopic } from './subscription-history.ts'

type Of<T extends GroupCommand['type']> = GroupCommand & { readonly type: T }
export type ClassicCommand = Of<'arrangeClassicGroup' | 'commitClassicOffsets' | 'deleteOffsets'>

/** A commit from a member, with its generation or epoch, or from a non-member, with generation -1. */
type Commit = Pick<Of<'commitClassicOffsets'>, 'group' | 'memberId' | 'generation' | 'offsets'>

export interface ClassicDependencies {
  readonly registry: GroupRegistry
  readonly topics: TopicRegistry
  readonly hash: StateHash
  /** Called when anything other than a group's offsets has changed. */
  readonly changed: (group: BalancedGroup) => void
  /** Calls `write`, which stores the offsets, and assigns the partitions that they make readable. */
  readonly advance: (
    group: BalancedGroup,
    offsets: readonly ClassicOffset[],
    time: number,
    write: () => void,
  ) => void
  readonly flags: () => ApplyFlags
}

export class ClassicMachine {
  private readonly deps: ClassicDependencies

  constructor(deps: ClassicDependencies) {
    this.deps = deps
  }

  apply(command: ClassicCommand, context: ApplyContext): Outcome {
    if (command.type === 'arrangeClassicGroup') return this.storeAssignment(command, context)
    if (command.type === 'commitClassicOffsets') return this.commit(command, context)
    return this.deleteOffsets(command.group, command.partitions)
  }

  /** Empties a classic group. Its coordinator unloads it at the next request. */
  removeMembers(group: BalancedGroup, { time }: ApplyContext): void {
    const { classic } = group
    if (classic === undefined || classic.members.size === 0) return
    this.deps.registry.setClassic(group, {
      ...classic,
      protocol: '',
      leader: '',
      members: new Map(),
    })
    group.generation++
    group.emptySince = time
    this.deps.changed(group)
  }

  private storeAssignment(command: Of<'arrangeClassicGroup'>, { time }: ApplyContext): Outcome {
    const { registry, hash, changed } = this.deps
    const { group: name, generation, protocolType, protocol, leader } = command
    const known = registry.byName.get(name)
    const rejection = registry.byName.checkCapacity(name)
    if (rejection !== undefined) return rejection
    const isDowngrade =
      this.deps.flags().migratesGroups && leader === '' && command.members.length > 0
    if (known !== undefined && isDowngrade) {
      if (!canDowngrade(known, generation, command.members)) return nativeProtocolConflict(known)
      downgrade(known, registry)
    }
    if (known !== undefined && known.members.size > 0) return nativeProtocolConflict(known)
    if (known !== undefined && generation < known.generation)
      return rejected(
        'STALE_GENERATION',
        `group ${name} is at generation ${known.generation}, not ${generation}`,
        { group: name, limit: known.generation, actual: generation },
      )
    const group = known ?? registry.create(name, 'sticky', time)
    const members = membersFrom(command.members)
    group.generation = generation
    registry.setClassic(group, { protocolType, protocol, leader, members })
    if (members.size === 0) group.emptySince = time
    hash.string(name)
    hash.number(generation)
    for (const { id, assignment } of members.values()) {
      hash.string(id)
      hash.number(assignment.length)
    }
    changed(group)
    return done
  }

  private commit(command: Of<'commitClassicOffsets'>, context: ApplyContext): Outcome {
    const rejection = this.checkCommit(command)
    if (rejection !== undefined) return rejection
    this.applyCommit(command, context)
    return done
  }

  /** Returns the rejection for an invalid commit, or undefined. Has no side effects. */
  checkCommit(commit: Commit): Rejection | undefined {
    const { registry, flags } = this.deps
    const { group: name, memberId, generation: epoch, offsets } = commit
    const known = registry.byName.get(name)
    const member = flags().servesBothProtocols ? known?.members.get(memberId) : undefined
    if (known !== undefined && member !== undefined)
      return mayCommitWith(known, member, epoch, offsets)
        ? undefined
        : rejected(
            'STALE_GENERATION',
            `member ${memberId} of group ${name} is not at epoch ${epoch}`,
            { group: name, memberId, actual: epoch },
          )
    return checkCommitter(known, commit) ?? registry.byName.checkCapacity(name)
  }

  /** Like {@link checkCommit}, for a transaction's offsets. Older clients send no member id. */
  checkTransactionalCommit(commit: Commit): Rejection | undefined {
    const { registry, flags } = this.deps
    const known = registry.byName.get(commit.group)
    const isAnonymous = commit.memberId === '' && commit.generation < 0
    const isAllowed =
      known !== undefined && (known.members.size === 0 || flags().servesBothProtocols)
    return isAnonymous && isAllowed ? undefined : this.checkCommit(commit)
  }

  /** Applies a commit that passed {@link checkCommit}. Skips partitions that have been deleted since. */
  applyCommit(
    { group: name, memberId, generation, offsets }: Commit,
    { time }: ApplyContext,
  ): void {
    const { advance, registry, hash, topics, changed, flags } = this.deps
    const group = registry.byName.get(name) ?? registry.create(name, 'sticky', time)
    if (memberId === '') {
      group.emptySince = time
      changed(group)
    }
    hash.string(name)
    hash.number(generation)
    registry.markProgress(group)
    const write = (): void => {
      for (const [topicId, partition, offset, metadata, leaderEpoch] of offsets) {
        if (topics.partition(topicId, partition) === undefined) continue
        const value = { offset, metadata, committedAt: time }
        registry.commit(
          group,
          topicId,
          partition,
          leaderEpoch === undefined ? value : { ...value, leaderEpoch },
        )
        hash.number(topicId)
        hash.number(partition)
        hash.number(offset)
        if (leaderEpoch !== undefined) hash.number(leaderEpoch)
      }
    }
    if (flags().servesBothProtocols) advance(group, offsets, time, write)
    else write()
  }

  deleteOffsets(name: string, partitions: Of<'deleteOffsets'>['partitions']): Outcome {
    const { registry, hash, changed, flags, topics } = this.deps
    const group = registry.byName.get(name)
    if (group === undefined)
      return rejected('UNKNOWN_GROUP', `group ${name} does not exist`, { group: name })
    if (group.members.size > 0 && !flags().servesBothProtocols) return nativeProtocolConflict(group)
    hash.string(name)
    for (const [topicId, partition] of partitions) {
      if (committed(group, topicId, partition) === undefined) continue
      registry.deleteOffset(group, topicId, partition)
      hash.number(topicId)
      hash.number(partition)
    }
    for (const topicId of new Set(partitions.map(([id]) => id)))
      group.history &&= withoutTopic(group.history, topics.byId.get(topicId)?.name ?? '')
    changed(group)
    return done
  }
}

function checkCommitter(
  group: BalancedGroup | undefined,
  { group: name, memberId, generation }: Commit,
): Rejection | undefined {
  const members = group === undefined ? 0 : memberCount(group)
  if (memberId === '') {
    if (members === 0) return undefined
    const message = `group ${name} has ${members} members, so only members can commit its offsets`
    return rejected('GROUP_NOT_EMPTY', message, { group: name, actual: members })
  }
  if (group?.classic?.members.has(memberId) !== true)
    return rejected('UNKNOWN_MEMBER', `group ${name} has no member ${memberId}`, {
      group: name,
      memberId,
    })
  if (generation === group.generation) return undefined
  return rejected(
    'STALE_GENERATION',
    `group ${name} is at generation ${group.generation}, but ${memberId} committed with ${generation}`,
    { group: name, memberId, limit: group.generation, actual: generation },
  )
}

function nativeProtocolConflict({ name }: BalancedGroup): Rejection {
  return rejected(
    'INCONSISTENT_GROUP_PROTOCOL',
    `members of group ${name} use Logloom's native protocol: stop them first, or use another group`,
    { group: name, kind: 'consumer' },
  )
}

/** The rejection for a command from a broker that is not the group's coordinator in the current term. */
export function notCoordinator(group: string): Rejection {
  return rejected('NOT_COORDINATOR', `another broker coordinates group ${group}`, { group })
}
