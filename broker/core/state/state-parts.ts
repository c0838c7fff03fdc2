import type { Applications } from './applications.ts'
import type { GroupMachine } from './groups/group-machine.ts'
import type { Producers } from './producers/producers.ts'
import type { ShareMachine } from './share/share-machine.ts'
import type { StateHash } from './state-hash.ts'
import type { TopicRegistry } from './topics/topic-registry.ts'
import type { TouchedPartitions } from './topics/touched-partitions.ts'

/** The parts of the state that the append, topic, transaction and restore commands all use. */
export interface StateParts {
  readonly topics: TopicRegistry
  readonly producers: Producers
  readonly groups: GroupMachine
  readonly shares: ShareMachine
  readonly applications: Applications
  readonly hash: StateHash
  readonly touched: TouchedPartitions
}
