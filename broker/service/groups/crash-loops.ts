// Notices a consumer group whose members keep exiting at the same committed offsets, as they do if a record crashes its
// process. Queues learn that from their expired locks. A group's member cannot report it, and its successor cannot
// know. Each broker sees only its own connections, so in a cluster this may take more crashes.

import { setRecent } from '../../../wire/lru.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import type { Access } from '../../core/security/authorizer.ts'
import { committed } from '../../core/state/groups/group.ts'
import { type Counter, countFailure } from './count-failure.ts'
import type { LastErrors } from './last-errors.ts'

interface Disconnect {
  readonly memberId: string
  /** Log time, ms. */
  readonly at: number
  /** Where the member's partitions had unread records. */
  readonly positions: readonly Position[]
}

interface Position {
  readonly topicId: number
  readonly partition: number
  readonly offset: number
  /** How many members in a row have disconnected there. */
  readonly members: number
}

/** A single crash is usually a deployment or an outage. */
const membersMin = 2
const intervalMsMax = 600_000
const groupsMax = 1000
const positionsMax = 32

export class CrashLoops {
  /** By group, oldest first. */
  private readonly disconnects = new Map<string, Disconnect>()

  /** Call this when a member's connection closes although the member has not left. */
  onDisconnect(
    context: Counter & { readonly lastErrors: LastErrors },
    name: string,
    memberId: string,
  ): void {
    const { broker } = context
    const group = broker.group(name)
    const last = this.recent(context, name)
    // The same member has only lost its connection again.
    if (group === undefined || last?.memberId === memberId) return
    const positions: Position[] = []
    const replayTopics = broker.replayTopics(name)
    const held = [...group.holdings.of(memberId)].flatMap(({ topicId, partition }) => {
      const replay = replayTopics.get(broker.topicById(topicId)?.name ?? '')
      return [{ topicId, partition }, ...(replay ? [{ topicId: replay.id, partition }] : [])]
    })
    for (const { topicId, partition } of held) {
      const start = broker.deliveredTopic(topicId)?.partitions[partition]?.start
      const offset = committed(group, topicId, partition)?.offset ?? start
      if (offset === undefined || broker.lagRecords(topicId, partition, offset) === 0) continue
      const same = last?.positions.find(
        each => each.topicId === topicId && each.partition === partition && each.offset === offset,
      )
      const position = { topicId, partition, offset, members: (same?.members ?? 0) + 1 }
      if (same !== undefined) positions.unshift(position)
      else if (positions.length < positionsMax) positions.push(position)
    }
    if (positions.length === 0) return
    const disconnect = { memberId, at: broker.now, positions: positions.slice(0, positionsMax) }
    setRecent(this.disconnects, name, disconnect, groupsMax)
    const [first] = this.stuck(context, name)
    if (first === undefined) return
    countFailure(context, name, { kind: 'crashed', count: 1, ...first })
    const { topic, partition, offset, members } = first
    const topicId = broker.topicByName(topic)?.id
    // A handler's own error at that record says more.
    const known = context.lastErrors.of(group)
    const isExplained =
      known?.kind === 'stopped' && known.topicId === topicId && known.offset >= offset
    if (topicId === undefined || isExplained) return
    const message = `${members} members in a row have exited without committing this record`
    context.lastErrors.add(name, { kind: 'crashed', topicId, partition, offset, message })
  }

  /** The field of a join's response that warns the new member. */
  warningFor(context: Counter, name: string, access: Access | undefined): { crashes?: string } {
    const stuck = this.stuck(context, name)
    const [first, ...others] = stuck.filter(
      ({ topic }) => access?.mayDescribe('topic', topic) !== false,
    )
    if (first === undefined) return {}
    const { topic, partition, offset, members } = first
    const more = others.length === 0 ? '' : ` or in ${pluralize(others.length, 'other partition')}`
    const crashes =
      `${members} members in a row have exited without committing ${topic}[${partition}] ${offset}. If a record ` +
      `crashes the process, it is that one or a later one${more}: see docs/develop/failures.md`
    return { crashes }
  }

  /** The positions that several members in a row have left uncommitted, and that still are. */
  private stuck(context: Counter, name: string) {
    const { broker } = context
    const group = broker.group(name)
    return (this.recent(context, name)?.positions ?? []).flatMap(({ topicId, ...position }) => {
      const topic = broker.deliveredTopic(topicId)?.name
      const now =
        (group && committed(group, topicId, position.partition)?.offset) ?? position.offset
      const isStuck = position.members >= membersMin && now === position.offset
      return isStuck && topic !== undefined ? [{ topic, ...position }] : []
    })
  }

  private recent({ broker }: Counter, name: string): Disconnect | undefined {
    const last = this.disconnects.get(name)
    return last !== undefined && broker.now - last.at < intervalMsMax ? last : undefined
  }
}
