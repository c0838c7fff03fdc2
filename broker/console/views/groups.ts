// The Groups view: consumer groups and share groups, with their members and lag.

import type {
  GroupDescription,
  GroupListing,
  GroupMemberDescription,
  GroupPartition,
  ShareGroupDescription,
  SharePartitionDescription,
} from '../../../client/index.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { workersGroupName } from '../../../wire/jobs.ts'
import { skipExpiredCommand } from '../../../wire/text/shell-quote.ts'
import { type Column, numberColumn, pagedTable, textColumn } from '../data-table.ts'
import { badge, card, fill, h, heading, notice, panel, refill, tiles } from '../dom.ts'
import { count, seconds, sum } from '../format.ts'
import { jobQueueLink } from '../jobs/queue-link.ts'
import { linkColumn } from '../route.ts'
import { polled, type View, type ViewContext } from '../view.ts'
import { groupActions, leftTopicNotices, skipButton } from './group-actions.ts'
import { groupFailures } from './group-failures.ts'

type Member = GroupMemberDescription & { readonly assignment: string }
type ShareMember = ShareGroupDescription['members'][number]

const tones = { stable: 'good', rebalancing: 'warn', empty: 'dim' } as const

export const groupsView: View = (context, path) => {
  if (path.length === 0) return fill(context.main, heading(['Groups']), groupList(context))
  const name = path.join('/')
  fill(
    context.main,
    heading(
      ['Group ', h('code', {}, name)],
      jobQueueLink(context, queue => name === workersGroupName(queue)),
      ...groupActions(context, name),
    ),
    groupFailures(context, name, { action: error => skipButton(context, name, error) }),
    groupDetails(context, name),
  )
}

/** All groups, or those that read `topic`, with their lag on it. */
export function groupList(context: ViewContext, topic?: string): HTMLElement {
  const list = pagedTable<GroupListing>(
    'Groups',
    [
      linkColumn('Group', 'groups', g => g.group),
      textColumn('Type', g => (g.type === 'share' ? 'share (queue)' : 'consumer')),
      { title: 'State', value: g => g.state, cell: g => badge(g.state, tones[g.state]) },
      numberColumn('Members', g => g.members),
      numberColumn(topic === undefined ? 'Lag' : 'Lag on this topic', g => g.lag),
    ],
    (topic === undefined ? 'No groups yet.' : 'No group reads this topic.') +
      (context.stats.health?.caller === undefined
        ? ''
        : ' You see only groups that you may describe.'),
  )
  const options = topic === undefined ? {} : { topic }
  const load = (): Promise<readonly GroupListing[]> => context.client.admin().listGroups(options)
  return polled(context, load, list.show, panel(list.element))
}

const partitionColumns: readonly Column<{ readonly topic: string; readonly partition: number }>[] =
  [linkColumn('Topic', 'topics', p => p.topic), numberColumn('Partition', p => p.partition, String)]

const memberColumns: readonly Column<Omit<ShareMember, 'records'>>[] = [
  { title: 'Member', value: m => m.memberId, cell: m => memberCell(m.memberId) },
  textColumn('Client id', m => m.clientId),
  textColumn('Host', m => m.host),
]

/** Cuts a generated id after the first part of its UUID. The tooltip and the filter have the whole id. */
function memberCell(id: string, isRevoking = false): HTMLElement {
  const short = id.replace(/([0-9a-f]{8})(-[0-9a-f]{4}){3}-[0-9a-f]{12}(@.*)?$/, '$1…')
  return h('span', { title: id }, short, isRevoking && ' (revoking)')
}

function groupDetails(context: ViewContext, name: string): HTMLElement {
  const admin = context.client.admin()
  const [consumer, share] = [consumerGroup(context), shareGroup(context)]
  let isShare = false
  const describe = (): Promise<GroupDescription | ShareGroupDescription> =>
    isShare ? admin.describeShareGroup(name) : admin.describeGroup(name)
  const load = (): ReturnType<typeof describe> =>
    describe().catch((error: unknown) => {
      if (!(error instanceof LogloomError) || error.code !== 'INCONSISTENT_GROUP_PROTOCOL')
        throw error
      isShare = !isShare
      return describe()
    })
  const body = h('div')
  const render = (group: GroupDescription | ShareGroupDescription): void => {
    const element = group.type === 'share' ? share(group) : consumer(group)
    if (body.firstChild !== element) fill(body, element)
  }
  return polled(context, load, render, body)
}

/** @returns a function that updates and returns the element */
function consumerGroup(context: ViewContext): (group: GroupDescription) => HTMLElement {
  const summary = h('div')
  const members = pagedTable<Member>(
    'Members',
    [
      ...memberColumns,
      textColumn('Instance id', m => m.groupInstanceId),
      textColumn('Broker', m => (m.attached ? m.node : 'disconnected (grace period)')),
      textColumn('Subscription', m => [...m.topics, m.pattern].filter(Boolean).join(', ')),
      textColumn('Assignment', m => m.assignment),
    ],
    "No active members. The group's committed offsets are kept.",
  )
  const partitions = pagedTable<GroupPartition>(
    'Partitions',
    [
      ...partitionColumns,
      numberColumn('Committed', p => p.offset),
      numberColumn('End', p => p.endOffset),
      numberColumn('Lag', p => p.lag),
      numberColumn('Replaying', p => p.replaying ?? 0),
      numberColumn('Expired', p => p.expired ?? 0),
      numberColumn('Time lag', p => p.lagMs && p.lagMs / 1000, seconds),
      {
        title: 'Member',
        value: p => p.memberId && `${p.memberId}${p.revoking ? ' (revoking)' : ''}`,
        cell: p => (p.memberId === null ? '–' : memberCell(p.memberId, p.revoking)),
      },
    ],
    'No partitions are assigned or have a committed offset.',
  )
  const cards = [card('Members', members.element), card('Partitions', partitions.element)]
  const element = h('div', {}, summary, ...cards)
  return group => {
    const lagMs = group.partitions.reduce((max, p) => Math.max(max, p.lagMs ?? 0), 0)
    // A Kafka consumer that seeks by itself has no known position until it commits.
    const isKnown = group.partitions.length === 0 || group.partitions.some(p => p.lag !== null)
    const expired = sum(group.partitions, p => p.expired ?? 0)
    const skip = skipExpiredCommand(group.group)
    refill(
      summary,
      ...leftTopicNotices(context, group),
      expired > 0 &&
        notice(
          'Retention or a trim has deleted unread records. To skip them, stop the group and run ',
          h('code', {}, skip),
        ),
      tiles([
        ['State', group.state],
        ['Members', count(group.members.length)],
        ['Lag', isKnown ? count(sum(group.partitions, p => p.lag)) : '–'],
        ['Time lag', seconds(isKnown ? lagMs / 1000 : undefined)],
        expired > 0 ? ['Expired', count(expired), 'bad'] : ['Expired', '0'],
        ['Assignor', group.assignor || '–'],
        ['Generation', count(group.generation)],
      ]),
    )
    const assignments = assignmentsOf(group.partitions)
    members.show(group.members.map(m => ({ ...m, assignment: assignments.get(m.memberId) ?? '' })))
    partitions.show(group.partitions)
    return element
  }
}

function shareGroup(context: ViewContext): (group: ShareGroupDescription) => HTMLElement {
  const summary = h('div')
  const members = pagedTable<ShareMember>(
    'Members',
    [...memberColumns, numberColumn('Records in flight', m => m.records)],
    'No members are listed. An SDK worker is listed only while it has records in flight.',
  )
  const partitions = pagedTable<SharePartitionDescription>(
    'Partitions',
    [
      ...partitionColumns,
      numberColumn('Start', p => p.startOffset),
      numberColumn('Next', p => p.nextOffset),
      numberColumn('End', p => p.endOffset),
      numberColumn('In flight', p => p.held),
      numberColumn('Waiting', p => p.waiting),
      numberColumn('Lag', p => (p.hasLeft ? null : p.lag)),
    ],
    'The group has not read any partition yet.',
  )
  const cards = [card('Members', members.element), card('Partitions', partitions.element)]
  const element = h('div', {}, summary, ...cards)
  return group => {
    const total = (pick: (p: SharePartitionDescription) => number): string =>
      count(sum(group.partitions, pick))
    refill(
      summary,
      ...leftTopicNotices(context, group),
      tiles([
        ['State', group.state],
        ['Lag', total(p => p.lag)],
        ['In flight', total(p => p.held)],
        ['Delivered', total(p => p.delivered)],
        ['Redelivered', total(p => p.redelivered)],
        ['Dead letters', total(p => p.deadLettered ?? 0)],
        ['Dropped', total(p => p.archived)],
        ['Expired', total(p => p.expired ?? 0)],
        ['Delivery limit', count(group.deliveryCountLimit)],
      ]),
    )
    members.show(group.members)
    partitions.show(group.partitions)
    return element
  }
}

/** Each member's partitions, such as `orders 0–3, 7; payments 1`. `partitions` is sorted by topic and number. */
function assignmentsOf(partitions: readonly GroupPartition[]): ReadonlyMap<string, string> {
  const texts = new Map<string, string>()
  const previous = new Map<string, GroupPartition>()
  for (const [i, current] of partitions.entries()) {
    const { memberId, topic, partition } = current
    if (memberId === null) continue
    const last = previous.get(memberId)
    const isInRange = last?.topic === topic && last.partition === partition - 1
    previous.set(memberId, current)
    const next = partitions[i + 1]
    const continues =
      next?.memberId === memberId && next.topic === topic && next.partition === partition + 1
    if (isInRange && continues) continue
    const start = last === undefined ? `${topic} ` : last.topic === topic ? ', ' : `; ${topic} `
    texts.set(memberId, `${texts.get(memberId) ?? ''}${isInRange ? '–' : start}${partition}`)
  }
  return texts
}
