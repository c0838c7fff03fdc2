// Declares `logloom table …`. The implementation in rows.ts is loaded on demand.

import { type Command, Option } from 'commander'
import { previewDeletions } from '../../../wire/text/previews/topic-previews.ts'
import { formatBytes } from '../../../wire/text/units.ts'
import { describeTopic, requireTable } from '../admin/topic-command.ts'
import { withBroker } from '../base/broker-client.ts'
import { UsageError } from '../base/exit-codes.ts'
import {
  duration,
  type GlobalOptions,
  globalsOf,
  integer,
  keyValue,
  subcommandFactory,
} from '../base/options.ts'
import { writeResult } from '../base/output.ts'
import { formatTable } from '../base/table.ts'
import { type GuardOptions, guard, withGuardFlags } from '../preview/guard.ts'

interface CreateOptions {
  readonly config?: Record<string, string>
  readonly ifNotExists?: boolean
}

const jsonValuesHelp = 'with --json, embed JSON values instead of quoting them'

export function addTableCommand(program: Command): void {
  const table = program
    .command('table')
    .description('manage tables, and read and write their rows')
    .option('--json', 'same as --format json')
    .option('--escapes', String.raw`interpret \xNN, \n, \r, \t, \0 and \\ in keys`)
    .hook('preAction', () => {
      if (table.opts()['json'] === true) program.setOptionValue('format', 'json')
    })
  const add = subcommandFactory(table)
  const rows = () => import('./rows.ts')
  add('create <table>', 'create a table', 'create stock --if-not-exists')
    .option('--config <key=value>', 'topic setting; repeatable', keyValue)
    .option('--if-not-exists', 'succeed if the table already exists')
    .action((name: string, o: CreateOptions, command: Command) =>
      create(name, o, globalsOf(command)),
    )
  add('list', 'list tables', 'list --json').action((_, command: Command) =>
    list(globalsOf(command)),
  )
  add('describe <table>', "show a table's size, settings and offsets", 'describe stock').action(
    (name: string, _, command: Command) =>
      describeTopic(name, globalsOf(command), { isTable: true }),
  )
  withGuardFlags(add('delete <table>', 'delete a table with all its rows', 'delete stock'))
    .allowExcessArguments()
    .action((name: string, _, command: Command) => {
      if (command.args.length === 1) return deleteTable(name, command.optsWithGlobals())
      const hint = 'to delete a row, use `logloom table remove TABLE KEY`'
      throw new UsageError('table delete: expected one table, and no key', hint)
    })
  add(
    'get <table> <key>',
    "print a row's value; exits with 3 if there is no such row",
    'get stock fruit/apple',
    'get stock fruit/apple --json | jq .revision',
  )
    .option('--json-values', jsonValuesHelp)
    .action(async (name: string, key: string, _, command: Command) =>
      (await rows()).get(name, key, command.optsWithGlobals()),
    )
  add(
    'put <table> <key> [value]',
    'write a row; without a value, read it from --file or stdin',
    'put stock fruit/apple 5 --if-absent --ttl 1h',
    'put stock fruit/apple 4 --if-revision 17',
    'put images logo --file logo.png',
  )
    .option('--file <path>', 'file that contains the value')
    .addOption(new Option('--if-absent', 'exit with 4 if the row exists').conflicts('ifRevision'))
    .option('--if-revision <n>', 'exit with 4 unless the row has this revision', integer(0))
    .option('--ttl <time>', 'delete the row after this time: 30s, 1h', duration(undefined, 1))
    .option('--no-ttl', 'remove the TTL or lease that --if-revision would keep')
    .action(async (name: string, key: string, value: string | undefined, _, command: Command) =>
      (await rows()).put(name, key, value, command.optsWithGlobals()),
    )
  withGuardFlags(
    add('remove <table> <key>', 'delete a row, if there is one', 'remove stock fruit/apple'),
  )
    .option('--if-revision <n>', 'exit with 4 unless the row has this revision', integer(0))
    .action(async (name: string, key: string, _, command: Command) =>
      (await rows()).remove(name, key, command.optsWithGlobals()),
    )
  add(
    'rows <table>',
    'print rows in key order',
    'rows stock --prefix fruit/ --follow',
    'rows stock --reverse --limit 10 --json',
  )
    .option('--prefix <key>', 'only keys with this prefix')
    .option('--from <key>', 'lowest key, inclusive')
    .option('--to <key>', 'highest key, exclusive')
    .option('--reverse', 'descending order')
    .option('--limit <n>', 'stop after this many rows', integer(1))
    .addOption(
      new Option('--follow', 'then print each change; combines only with --prefix').conflicts([
        'from',
        'to',
        'reverse',
        'limit',
      ]),
    )
    .option('--json-values', jsonValuesHelp)
    .action(async (name: string, _, command: Command) =>
      (await rows()).printRows(name, command.optsWithGlobals()),
    )
}

function create(name: string, options: CreateOptions, o: GlobalOptions): Promise<void> {
  return withBroker(o.url, async client => {
    const result = await client.admin().createTable(name, options)
    await writeResult(o.format, result, `${result.created ? 'created' : 'exists'} ${name}\n`)
  })
}

function deleteTable(name: string, o: GuardOptions): Promise<void> {
  return withBroker(o.url, async (client, connection) => {
    requireTable(await client.admin().describeTopic(name))
    const preview = () => previewDeletions(connection, [name])
    if (!(await guard(connection, o, { question: `Delete ${name}?`, preview }))) return
    await writeResult(o.format, await client.admin().deleteTopic(name), `deleted ${name}\n`)
  })
}

function list(o: GlobalOptions): Promise<void> {
  return withBroker(o.url, async client => {
    const tables = await client.admin().listTables()
    const rows = tables.map(t => [t.table, t.rows, formatBytes(t.bytes)])
    await writeResult(o.format, { tables }, formatTable(['NAME', 'ROWS', 'SIZE'], rows))
  })
}
