// `logloom group …`: list, describe, reset and delete consumer groups.

import { type Command, InvalidArgumentError } from 'commander'
import type {
  Client,
  GroupDescription,
  GroupFailure,
  GroupFailures,
  OffsetReset,
  OffsetSpec,
  ShareGroupDescription,
} from '../../../client/index.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { timeFormatsHelp } from '../../../wire/text/iso-time.ts'
import { formatList } from '../../../wire/text/list.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import {
  committedPartitions,
  previewGroupDeletion,
  previewOffsetDeletion,
  previewReset,
} from '../../../wire/text/previews/group-previews.ts'
import {
  deleteOffsetsCommand,
  shellCommand,
  skipExpiredCommand,
} from '../../../wire/text/shell-quote.ts'
import { withoutUndefined } from '../../../wire/without-undefined.ts'
import { withBroker } from '../base/broker-client.ts'
import { UsageError } from '../base/exit-codes.ts'
import { warn } from '../base/failure.ts'
import { type GlobalOptions, globalsOf, integer, subcommandFactory } from '../base/options.ts'
import { type Format, writeJson, writeText } from '../base/output.ts'
import { printableLine } from '../base/printable.ts'
import { offsetFormats, parseStartOffset } from '../base/start-offset.ts'
import { formatFields, formatTable } from '../base/table.ts'
import { confirmOnTerminal, type GuardOptions, withGuardFlags } from '../preview/guard.ts'

/** Maximum number of partitions in the details of an error. */
const partitionsShownMax = 5

type Target = OffsetSpec | { readonly shift: number }

interface ResetOptions extends GuardOptions {
  readonly to: Target
  readonly topic?: readonly string[]
  readonly partition?: readonly number[]
}

export function addGroupCommand(program: Command): void {
  const group = program
    .command('group')
    .description('show the lag of consumer groups and queues; reset or delete them')
  const add = subcommandFactory(group)
  add('list', 'list groups with their member count and lag', 'list', 'list --format json').action(
    (_, command: Command) => list(globalsOf(command)),
  )
  add(
    'describe <group>',
    "show a group's members, offsets, lag, failures and last error",
    'describe billing',
  ).action((name: string, _, command: Command) => describe(name, globalsOf(command)))
  withGuardFlags(
    add(
      'reset <group>',
      'reset the offsets of a group with no active members',
      'reset billing --to beginning --dry-run',
      'reset billing --to shift:-100',
      'reset billing --to @2026-01-31T08:00:00Z --topic orders,payments',
      'reset billing --to 1200 --topic orders --partition 3',
    )
      .requiredOption(
        '--to <where>',
        'beginning, end, an offset N, -N (the last N records), @TIME, or shift:N (relative)',
        parseTarget,
      )
      .option(
        '--topic <names>',
        'comma-separated topics (default: those with committed offsets)',
        names,
      )
      .option('--partition <numbers>', 'comma-separated partitions of --topic', numbers),
    'show the new offsets without committing them',
  ).action((name: string, _, command: Command) => reset(name, command.optsWithGlobals()))
  withGuardFlags(
    add('delete <group>', 'delete an empty group and its offsets', 'delete billing'),
  ).action((name: string, _, command: Command) => remove(name, command.optsWithGlobals()))
  withGuardFlags(
    add(
      'delete-offsets <group>',
      "delete a group's offsets in topics that it no longer reads",
      'delete-offsets billing --topic orders-v1',
    ).requiredOption('--topic <names>', 'comma-separated topics', names),
  ).action((name: string, _, command: Command) => deleteOffsets(name, command.optsWithGlobals()))
}

function list({ url, format }: GlobalOptions): Promise<void> {
  return withBroker(url, async client => {
    const groups = await client.admin().listGroups()
    if (format === 'json') return writeJson({ groups })
    const rows = groups.map(g => [g.group, g.type, g.state, g.members, g.assignor || null, g.lag])
    return writeText(formatTable(['GROUP', 'TYPE', 'STATE', 'MEMBERS', 'ASSIGNOR', 'LAG'], rows))
  })
}

function describe(name: string, { url, format }: GlobalOptions): Promise<void> {
  return withBroker(url, async client => {
    const group = await describeAny(client, name)
    const failures = await client.admin().describeFailures(name)
    if (format === 'json') return writeJson({ ...group, ...failures })
    const text = group.type === 'share' ? formatShareGroup(group) : formatGroup(group)
    return writeText(
      [
        text,
        ...formatLastError(group, failures),
        ...formatFailures(failures.failures),
        ...formatExpired(group),
        ...formatLeft(group),
      ].join('\n'),
    )
  })
}

function formatFailures(failures: readonly GroupFailure[]): readonly string[] {
  const rows = failures.map(f => [
    f.kind,
    f.count,
    f.topic,
    f.partition,
    f.offset,
    new Date(f.at).toISOString(),
  ])
  return rows.length === 0
    ? []
    : [formatTable(['FAILURE', 'COUNT', 'TOPIC', 'PARTITION', 'OFFSET', 'LATEST'], rows)]
}

function formatLastError(
  { group, type }: GroupDescription | ShareGroupDescription,
  { lastError, deadLetterTopics = [] }: GroupFailures,
): readonly string[] {
  const command = (...words: readonly (string | number)[]): string =>
    shellCommand(['logloom', ...words.map(String)])
  const letters = deadLetterTopics.map(topic =>
    command('dead-letter', 'list', topic, '--group', group),
  )
  const fields: Record<string, string> = {}
  if (lastError !== undefined) {
    const { kind, topic, partition, offset, at, message, isFinished } = lastError
    const where = ['--partition', partition]
    fields['LAST ERROR'] =
      message ?? "(hidden: it needs read on the whole topic, and no end user's token)"
    fields['OUTCOME'] = `${kind} at ${new Date(at).toISOString()}`
    fields['RECORD'] =
      `${topic}[${partition}] ${offset}${isFinished ? ', which the group has passed' : ''}`
    fields['TO SEE IT'] = command('consume', topic, ...where, '--offset', offset, '-n', 1)
    if (type === 'consumer' && isFinished === false)
      fields['TO SKIP PAST IT'] = command(
        'group',
        'reset',
        group,
        '--topic',
        topic,
        ...where,
        '--to',
        offset + 1,
      )
  }
  if (letters.length > 0) fields['DEAD LETTERS'] = letters.join('; ')
  return Object.keys(fields).length === 0 ? [] : [formatFields(fields)]
}

/** A queue's table has a column for them. */
function formatExpired(group: GroupDescription | ShareGroupDescription): readonly string[] {
  const partitions =
    group.type === 'share' ? [] : group.partitions.filter(p => (p.expired ?? 0) > 0)
  if (partitions.length === 0) return []
  const records = pluralize(
    partitions.reduce((sum, p) => sum + (p.expired ?? 0), 0),
    'unread record',
  )
  const where = formatList(partitions.map(p => `${p.topic}-${p.partition}`))
  const command = printableLine(skipExpiredCommand(group.group))
  return [
    `Retention or a trim has deleted ${records} of ${where}.\nTo skip them, stop the group and run: ${command}\n`,
  ]
}

function formatLeft(group: GroupDescription | ShareGroupDescription): readonly string[] {
  const topics = [...new Set(group.partitions.filter(p => p.hasLeft).map(p => p.topic))]
  if (topics.length === 0) return []
  const command = printableLine(deleteOffsetsCommand(group.group, topics))
  return [
    `The group no longer reads ${formatList(topics)}, so it has no lag there, and those offsets will expire.\n` +
      `To delete them now, run: ${command}\n`,
  ]
}

async function describeAny(
  client: Client,
  name: string,
): Promise<GroupDescription | ShareGroupDescription> {
  const admin = client.admin()
  try {
    return await admin.describeGroup(name)
  } catch (error) {
    if ((error as LogloomError).code !== 'INCONSISTENT_GROUP_PROTOCOL') throw error
    return admin.describeShareGroup(name)
  }
}

function formatShareGroup(group: ShareGroupDescription): string {
  const rows = group.partitions.map(p => [
    p.topic,
    p.partition,
    p.startOffset,
    p.nextOffset,
    p.endOffset,
    p.hasLeft ? null : p.lag,
    p.held,
    p.waiting,
    p.redelivered,
    p.archived,
    p.deadLettered ?? '-',
    p.expired ?? '-',
  ])
  const fields = {
    GROUP: group.group,
    TYPE: group.type,
    STATE: group.state,
    'DELIVERY LIMIT': group.deliveryCountLimit,
    'KEEP DEAD LETTERS': String(group.keepsDead),
  }
  const members = group.members.map(m => [m.memberId, m.records, m.clientId ?? '-', m.host ?? '-'])
  const headers = [
    'START',
    'NEXT',
    'END',
    'LAG',
    'IN FLIGHT',
    'WAITING',
    'REDELIVERED',
    'ARCHIVED',
    'DEAD LETTERS',
    'EXPIRED',
  ]
  return [
    formatFields(fields),
    formatTable(['MEMBER', 'IN FLIGHT', 'CLIENT', 'HOST'], members),
    formatTable(['TOPIC', 'PARTITION', ...headers], rows),
  ].join('\n')
}

function formatGroup({
  group,
  state,
  assignor,
  generation,
  members,
  partitions,
}: GroupDescription): string {
  const fields = { GROUP: group, STATE: state, ASSIGNOR: assignor || null, GENERATION: generation }
  const memberRows = members.map(m => [
    m.memberId,
    m.groupInstanceId,
    m.attached ? m.node : '(disconnected)',
    m.partitions,
    m.clientId || null,
    m.host ?? null,
  ])
  const rows = partitions.map(p => [
    p.topic,
    p.partition,
    p.offset,
    p.endOffset,
    p.lag,
    p.lagMs === null ? null : Math.round(p.lagMs / 100) / 10,
    p.memberId === null ? null : p.memberId + (p.revoking ? ' (revoking)' : ''),
  ])
  return [
    formatFields(fields),
    formatTable(['MEMBER', 'INSTANCE', 'NODE', 'PARTITIONS', 'CLIENT ID', 'HOST'], memberRows),
    formatTable(['TOPIC', 'PARTITION', 'OFFSET', 'END', 'LAG', 'TIME LAG (S)', 'MEMBER'], rows),
  ].join('\n')
}

function reset(name: string, o: ResetOptions): Promise<void> {
  const { url, format, to, topic, partition, dryRun } = o
  if (partition !== undefined && topic === undefined)
    throw new UsageError('group reset: --partition requires --topic', 'add --topic')
  return withBroker(url, async (client, connection) => {
    const admin = client.admin()
    const request = { to, ...withoutUndefined({ topics: topic, partitions: partition }) }
    // The broker would clamp an out-of-range offset, so do a dry run first and reject it here.
    const preview = await admin.resetOffsets(name, { ...request, dryRun: true })
    if (typeof to === 'number') assertInRange(preview.offsets, to)
    await confirmOnTerminal(connection, o, {
      question: `Reset ${name}?`,
      preview: () => previewReset(name, preview.offsets),
      details: () => formatResets(preview.offsets),
    })
    const { offsets } = dryRun === true ? preview : await admin.resetOffsets(name, request)
    if (typeof to === 'object' && 'shift' in to && to.shift !== 0)
      warnIfClamped(offsets, to.shift, format)
    if (format === 'json') return writeJson({ group: name, offsets, dryRun: dryRun === true })
    return writeText(formatResets(offsets))
  })
}

function formatResets(offsets: readonly OffsetReset[]): string {
  const rows = offsets.map(each => [each.topic, each.partition, each.from, each.to])
  return formatTable(['TOPIC', 'PARTITION', 'FROM', 'TO'], rows)
}

/** @throws OFFSET_OUT_OF_RANGE naming the partitions that lack the offset */
function assertInRange(offsets: readonly OffsetReset[], requested: number): void {
  const outside = offsets.filter(({ to }) => to !== requested)
  if (outside.length === 0) return
  const bounds = outside.map(
    ({ topic, partition, to }) =>
      `${topic}-${partition} ${to < requested ? 'ends' : 'begins'} at ${to}`,
  )
  throw new LogloomError(
    'OFFSET_OUT_OF_RANGE',
    `no offsets were reset: offset ${requested} is out of range, ${formatList(bounds)}`,
    { offset: requested, partitions: outside.slice(0, partitionsShownMax) },
    {
      hint: 'use --to end or --to beginning, or select partitions with --topic and --partition',
    },
  )
}

/** Warns about shifts that were clamped to the beginning or end of a partition. */
function warnIfClamped(offsets: readonly OffsetReset[], shift: number, format: Format): void {
  const clamped = offsets.filter(
    ({ from, to, skipped = 0 }) =>
      from !== null && to - from !== shift + Math.sign(shift) * skipped,
  )
  if (clamped.length === 0) return
  const boundary = shift < 0 ? 'beginning' : 'end'
  const names = formatList(clamped.map(each => `${each.topic}-${each.partition}`))
  const amount = pluralize(Math.abs(shift), 'record')
  warn(`the shift of ${amount} stopped at the ${boundary} of ${names}`, format)
}

function remove(name: string, o: GuardOptions): Promise<void> {
  const { url, format, dryRun } = o
  return withBroker(url, async (client, connection) => {
    const group = await describeAny(client, name)
    await confirmOnTerminal(connection, o, {
      question: `Delete group ${name}?`,
      preview: () => previewGroupDeletion(group),
    })
    if (dryRun !== true) await client.admin().deleteGroup(name)
    const offsets = committedPartitions(group).length
    if (format === 'json') return writeJson({ group: name, offsets, dryRun: dryRun === true })
    const verb = dryRun === true ? 'would delete' : 'deleted'
    return writeText(
      `${verb} group ${printableLine(name)} and its offsets for ${pluralize(offsets, 'partition')}\n`,
    )
  })
}

function deleteOffsets(
  name: string,
  o: GuardOptions & { readonly topic: readonly string[] },
): Promise<void> {
  const { url, format, topic: topics, dryRun = false } = o
  return withBroker(url, async (client, connection) => {
    const admin = client.admin()
    const preview = await admin.deleteOffsets(name, { topics, dryRun: true })
    await confirmOnTerminal(connection, o, {
      question: `Delete these offsets of ${name}?`,
      preview: () => previewOffsetDeletion(name, preview.offsets),
    })
    const { offsets } = dryRun ? preview : await admin.deleteOffsets(name, { topics })
    if (format === 'json') return writeJson({ group: name, offsets, dryRun })
    const what = `the offsets of group ${printableLine(name)} for ${pluralize(offsets.length, 'partition')}`
    return writeText(`${dryRun ? 'would delete' : 'deleted'} ${what}\n`)
  })
}

function parseTarget(text: string): Target {
  const shift = /^shift:(-?\d+)$/.exec(text)?.[1]
  if (shift !== undefined && Number.isSafeInteger(Number(shift))) return { shift: Number(shift) }
  if (text.startsWith('@')) return parseStartOffset(text)
  try {
    return parseStartOffset(text)
  } catch {
    throw new InvalidArgumentError(`It must be ${offsetFormats}, shift:N, or ${timeFormatsHelp}.`)
  }
}

function names(text: string): readonly string[] {
  const list = text.split(',').filter(name => name !== '')
  if (list.length === 0)
    throw new InvalidArgumentError('It must be a comma-separated list of topics.')
  return list
}

function numbers(text: string): readonly number[] {
  return text.split(',').map(integer(0))
}
