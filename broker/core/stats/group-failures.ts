// The failures of consumer groups and share groups that this broker has counted since it started. Like other
// statistics, they are not in the log, so they can be counted while it is full or unavailable.

import { setRecent } from '../../../wire/lru.ts'
import type {
  FailureCount,
  FailureKind,
  GroupFailure,
} from '../../../wire/responses/group-failures.ts'
import type { Unbranded } from '../../../wire/responses/responses.ts'

export interface FailingGroup {
  readonly type: 'consumer' | 'share'
  readonly byKind: Map<FailureKind, Unbranded<GroupFailure>>
}

export class GroupFailures {
  /** The group that failed most recently is last. */
  readonly groups = new Map<string, FailingGroup>()
  private readonly groupsMax: number

  constructor(groupsMax: number) {
    this.groupsMax = Math.max(1, groupsMax)
  }

  /** Beyond the limit, it forgets the group whose last failure is the oldest. */
  add(
    name: string,
    type: FailingGroup['type'],
    { kind, count, topic, partition, offset }: Unbranded<FailureCount>,
    at: number,
  ): void {
    const { groups } = this
    const known = groups.get(name)
    const group: FailingGroup = known?.type === type ? known : { type, byKind: new Map() }
    const total = count + (group.byKind.get(kind)?.count ?? 0)
    group.byKind.set(kind, { kind, count: total, topic, partition, offset, at })
    setRecent(groups, name, group, this.groupsMax)
  }

  /** Forgets deleted and expired groups. */
  keep(exists: (name: string) => boolean): void {
    for (const name of this.groups.keys()) if (!exists(name)) this.groups.delete(name)
  }
}
