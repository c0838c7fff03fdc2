// What the members of one Kafka group were assigned and have committed, whichever protocol they use.
//
// Checks: a partition has one owner per epoch; a former owner cannot commit once the next one has the partition; and
// an offset fetch returns neither a rejected commit nor one that an acknowledged commit has replaced.

import type { Clock } from '../../../loglets/ports/ports.ts'
import { check } from './kafka-client.ts'

/** The generation of a classic member counts as its epoch. A static member is named by its instance id. */
export interface Owner {
  readonly name: string
  readonly epoch: number
}

export interface Commit {
  /** Identifies the commit in offset fetches. */
  readonly metadata: string
  readonly index: number
  readonly offset: number
  readonly sentAt: number
  readonly isFenced: boolean
  acknowledgedAt: number
  isRejected: boolean
}

export class GroupModel {
  readonly groupId: string
  /** The values that any member has read. */
  readonly consumed = new Set<string>()
  private readonly clock: Clock
  /** By partition and epoch. */
  private readonly owners = new Map<number, Map<number, string>>()
  private readonly commits: Commit[] = []

  constructor(groupId: string, clock: Clock) {
    this.groupId = groupId
    this.clock = clock
  }

  assign({ epoch, name }: Owner, index: number): void {
    const owners = this.owners.get(index) ?? new Map<number, string>()
    const owner = owners.get(epoch) ?? name
    check(
      owner === name,
      `${this.groupId}: ${owner} and ${name} own partition ${index} in epoch ${epoch}`,
    )
    this.owners.set(index, owners.set(epoch, name))
  }

  beginCommit(owner: Owner, index: number, offset: number): Commit {
    const owners = [...(this.owners.get(index) ?? [])]
    const commit = {
      metadata: `commit ${this.commits.length}`,
      index,
      offset,
      sentAt: this.clock.now(),
      isFenced: owners.some(([epoch, name]) => epoch > owner.epoch && name !== owner.name),
      acknowledgedAt: Number.POSITIVE_INFINITY,
      isRejected: false,
    }
    this.commits.push(commit)
    return commit
  }

  endCommit(commit: Commit, isAccepted: boolean): void {
    commit.isRejected = !isAccepted
    if (!isAccepted) return
    check(!commit.isFenced, `${this.groupId}: a former owner committed partition ${commit.index}`)
    commit.acknowledgedAt = this.clock.now()
  }

  checkFetched(
    fetched: Pick<Commit, 'index' | 'offset'> & { readonly metadata: string | null },
    requestedAt: number,
  ): void {
    const commits = this.commits.filter(({ index }) => index === fetched.index)
    const found = commits.find(({ metadata }) => metadata === fetched.metadata)
    const subject = `${this.groupId}: offset ${fetched.offset} of partition ${fetched.index}`
    check(fetched.offset === (found?.offset ?? -1), `${subject} was never committed`)
    check(
      found === undefined || !(found.isRejected || found.isFenced),
      `${subject} is from a rejected commit`,
    )
    const isStale = commits.some(
      each => each.acknowledgedAt < requestedAt && each.sentAt > (found?.acknowledgedAt ?? -1),
    )
    check(!isStale, `${subject} is older than an acknowledged commit`)
  }
}
