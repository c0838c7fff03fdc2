// `logloom history`: lists destructive changes with the commands that undo them, and sets the history window
// (docs/operate/undo.md).

import type { Command } from 'commander'
import type { HistoryDescription } from '../../../wire/responses/history.ts'
import { formatChange, formatWindow } from '../../../wire/text/history.ts'
import { formatIsoSeconds } from '../../../wire/text/iso-time.ts'
import { withoutUndefined } from '../../../wire/without-undefined.ts'
import { withConnection } from '../base/broker-client.ts'
import {
  duration,
  examples,
  type GlobalOptions,
  integer,
  subcommandFactory,
} from '../base/options.ts'
import { writeResult } from '../base/output.ts'
import { printableLine } from '../base/printable.ts'
import { formatFields, formatTable } from '../base/table.ts'
import { type GuardOptions, guard, withGuardFlags } from '../preview/guard.ts'
import { previewWindow } from '../preview/log-previews.ts'

interface ListFlags extends GlobalOptions {
  readonly topic?: string
  readonly group?: string
  readonly limit: number
}

interface SetFlags extends GuardOptions {
  readonly mirror?: boolean
}

/** The first restore point of a large state takes long. */
const setTimeoutMs = 3_600_000

export function addHistoryCommand(program: Command): void {
  const history = program
    .command('history')
    .description('list deletions and other changes, with the commands that undo them')
    .option('--topic <name>', 'only the events of this topic, table or queue')
    .option('--group <name>', 'only the events of this group')
    .option('--limit <n>', 'how many of the latest events to list', integer(1, 1000), 20)
    .addHelpText(
      'after',
      examples('logloom history', 'logloom history --topic orders', 'logloom history set 24h'),
    )
    .action((_, command: Command) => list(command.optsWithGlobals()))
  withGuardFlags(
    subcommandFactory(history)(
      'set',
      'set how long mistakes can be undone',
      'set 24h',
      'set 7d --mirror',
      'set off',
    )
      .argument('<window>', 'a duration, or off', parseWindow)
      .option('--mirror', "set the mirror's window instead of the log's"),
    'show what would no longer be restorable',
  ).action((windowMs: number, _, command: Command) => set(windowMs, command.optsWithGlobals()))
}

function parseWindow(text: string): number {
  return text === 'off' || text === '0' ? 0 : duration(undefined, 1000)(text)
}

function list({ url, format, topic, group, limit }: ListFlags): Promise<void> {
  return withConnection(url, async connection => {
    const response = await connection.call(
      'describeHistory',
      withoutUndefined({ topic, group, limit }),
    )
    const history = response as unknown as HistoryDescription
    return writeResult(format, history, `${formatWindows(history)}\n${formatEvents(history)}`)
  })
}

function set(windowMs: number, o: SetFlags): Promise<void> {
  const { url, format, mirror } = o
  return withConnection(url, async connection => {
    const preview = () => previewWindow(connection, windowMs, mirror === true)
    if (!(await guard(connection, o, { question: 'Change the window?', preview }))) return
    const fields = mirror === true ? { mirrorWindowMs: windowMs } : { windowMs }
    const response = await connection.call('setHistory', fields, { timeoutMs: setTimeoutMs })
    return writeResult(format, response, formatWindows(response as unknown as HistoryDescription))
  })
}

function formatWindows({ mirror, ...own }: Omit<HistoryDescription, 'events'>): string {
  return formatFields({
    WINDOW: formatWindow(own),
    ...(mirror && { MIRROR: formatWindow(mirror) }),
  })
}

/** Each event's commands follow on lines of their own, so that they can be copied. */
function formatEvents(history: HistoryDescription): string {
  const { events } = history
  if (events.length === 0) return 'no events\n'
  const rows = events.map(event => [
    event.id,
    formatIsoSeconds(event.time),
    event.position,
    event.principal ?? null,
    printableLine(formatChange(event, history)),
  ])
  const [header, ...lines] = formatTable(
    ['EVENT', 'TIME', 'POSITION', 'PRINCIPAL', 'CHANGE'],
    rows,
  ).split('\n')
  const blocks = events.map(({ undo, obstacle, restoring }, i) => [
    lines[i],
    ...(restoring === undefined ? [] : [`    restore ${restoring} is running`]),
    ...(obstacle === undefined ? [] : [`    note: ${printableLine(obstacle)}`]),
    ...undo.map(command => `    undo: ${printableLine(command)}`),
  ])
  return `${[header, ...blocks.flat()].join('\n')}\n`
}
