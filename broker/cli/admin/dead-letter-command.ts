// `logloom dead-letter …`: lists dead letters, and replays them to the group or queue that failed.

import { type Command, InvalidArgumentError } from 'commander'
import type { Admin, DeadLetterOptions } from '../../../client/index.ts'
import { findDeadLetterTopics } from '../../../wire/dead-letter-topics.ts'
import { type DeadLetter, deadLettersConfigKey } from '../../../wire/dead-letters.ts'
import { invalidRequest, LogloomError } from '../../../wire/errors.ts'
import { withoutUndefined } from '../../../wire/without-undefined.ts'
import { withBroker } from '../base/broker-client.ts'
import { type GlobalOptions, globalsOf, integer, subcommandFactory } from '../base/options.ts'
import { printStderr, writeJson, writeResult, writeText } from '../base/output.ts'
import { printableBytes, printableLine } from '../base/printable.ts'
import { parseStartOffset } from '../base/start-offset.ts'
import { formatTable } from '../base/table.ts'

interface Flags extends Omit<DeadLetterOptions, 'offsets'> {
  readonly offset?: readonly number[]
  readonly all?: true
  readonly into?: string
  readonly dryRun?: true
  readonly limit?: number
}

const limitDefault = 100
const errorLengthShown = 80

export function addDeadLetterCommand(program: Command): void {
  const parent = program
    .command('dead-letter')
    .description('list dead letters, and replay (redrive) them to the group or queue that failed')
  const add = subcommandFactory(parent)
  withSelection(
    add(
      'list',
      'list the dead letters that have not been replayed',
      'list orders.dlq',
      'list orders.dlq --group billing --since -1h',
    ),
  ).action((topic: string, flags: Flags, command: Command) =>
    list(topic, flags, globalsOf(command)),
  )
  withSelection(
    add(
      'replay',
      'deliver dead letters again, once each, to the group or queue that failed',
      'replay orders.dlq --all',
      "replay orders.dlq --group billing --error 'connection refused'",
    ),
  )
    .option('--all', 'replay all pending dead letters; required without a selection')
    .option(
      '--into <topic>',
      'for a restored copy: the live topic that its letters came from, or a copy of that',
    )
    .option('--dry-run', 'only list what would be replayed')
    .action((topic: string, flags: Flags, command: Command) =>
      (flags.dryRun ? list : replay)(topic, flags, globalsOf(command)),
    )
}

function withSelection(command: Command): Command {
  return command
    .argument('<topic>', 'the dead-letter topic')
    .option('-g, --group <name>', 'only those of this group or queue')
    .option('--source <topic>', 'only those that came from this topic')
    .option('--key <key>', 'only those with this key')
    .option('--error <text>', 'only those whose error message has this text, ignoring case')
    .option(
      '--since <time>',
      'only those written at or after a time, such as -1h or 2027-01-05T12:00Z',
      parseTime,
    )
    .option('--until <time>', 'only those written before a time', parseTime)
    .option(
      '-p, --partition <number>',
      'only those in this partition of the dead-letter topic',
      integer(0),
    )
    .option(
      '--offset <offsets>',
      'only those at these offsets of the dead-letter topic, such as 3,8; repeatable',
      parseOffsets,
    )
    .option('--limit <count>', `maximum number to list (default: ${limitDefault})`, integer(1))
}

function parseTime(text: string): number {
  const position = parseStartOffset(text.startsWith('@') ? text : `@${text}`)
  if (typeof position === 'object' && 'timestamp' in position) return position.timestamp
  throw new InvalidArgumentError('use a time, such as -1h or 2027-01-05T12:00Z')
}

function parseOffsets(text: string, earlier: readonly number[] = []): readonly number[] {
  return [...earlier, ...text.split(',').map(each => integer(0)(each))]
}

function selectionOf({ error, group, key, offset, partition, since, source, until }: Flags) {
  const selection = { error, group, key, offsets: offset, partition, since, source, until }
  return withoutUndefined(selection) as DeadLetterOptions
}

function list(topic: string, flags: Flags, { url, format }: GlobalOptions): Promise<void> {
  return withBroker(url, async client => {
    const letters: DeadLetter[] = []
    let total = 0
    for await (const letter of client.admin().listDeadLetters(topic, selectionOf(flags)))
      if (total++ < (flags.limit ?? limitDefault)) letters.push(letter)
    const shown = letters.map(letter => ({
      ...letter,
      key: letter.key && printableBytes(letter.key),
    }))
    if (total === 0) await explainNone(client.admin(), topic)
    if (format === 'json') return writeJson({ total, letters: shown })
    const rows = shown.map(({ error, group, key, offset, origin, partition, timestamp }) => [
      partition,
      offset,
      new Date(timestamp).toISOString(),
      group,
      origin && `${origin.topic}[${origin.partition}] ${origin.offset}`,
      key,
      error?.slice(0, errorLengthShown) ?? null,
    ])
    await writeText(
      formatTable(['PARTITION', 'OFFSET', 'FAILED AT', 'GROUP', 'ORIGIN', 'KEY', 'ERROR'], rows),
    )
    if (total > letters.length) printStderr(`${letters.length} of ${total} dead letters\n`)
  })
}

/** The usual cause is that the user has named the source topic. */
async function explainNone(admin: Admin, topic: string): Promise<void> {
  const { config } = await admin.describeTopic(topic)
  if (config[deadLettersConfigKey] === 'true') return
  const others = await findDeadLetterTopics(admin, topic)
  const where =
    others.length === 0 ? '' : `; the dead letters of its readers are in ${others.join(', ')}`
  printStderr(
    `note: ${topic} is not marked as a dead-letter topic, and has no such pending letter${where}\n`,
  )
}

function replay(topic: string, flags: Flags, { url, format }: GlobalOptions): Promise<void> {
  const selection = selectionOf(flags)
  if (flags.limit !== undefined)
    throw invalidRequest('--limit applies only to a list', {
      hint: 'select with --offset, or add --dry-run',
    })
  if (!flags.all && Object.keys(selection).length === 0)
    throw invalidRequest('no dead letters are selected', {
      hint: 'add --all, or a selection such as --group',
    })
  return withBroker(url, async client => {
    const result = await client
      .admin()
      .replayDeadLetters(topic, { ...selection, ...withoutUndefined({ into: flags.into }) })
    const { replayed, skipped, warnings } = result
    for (const warning of warnings) printStderr(`warning: ${printableLine(warning)}\n`)
    await writeResult(
      format,
      result,
      `replayed ${replayed} dead letter${replayed === 1 ? '' : 's'} from ${topic}\n`,
    )
    if (skipped === 0) return
    throw new LogloomError(
      'INVALID_RECORD',
      `${skipped} of the selected dead letters were not replayed`,
      { skipped },
      { hint: `see the warnings, and \`logloom dead-letter list ${topic}\`` },
    )
  })
}
