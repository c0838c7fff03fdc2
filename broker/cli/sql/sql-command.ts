// Declares `logloom sql`. The implementation in sql.ts is loaded on demand.

import { type Command, InvalidArgumentError, Option } from 'commander'
import { collect, examples, integer } from '../base/options.ts'
import type { LineRange } from './files/skipped-lines.ts'
import type { SqlOptions } from './sql-options.ts'

export function addSqlCommand(program: Command): void {
  const choice = (flags: string, description: string, ...values: string[]): Option =>
    new Option(flags, description).choices(values)
  program
    .command('sql')
    .description('query and change topics and tables with SQL, which runs on this machine')
    .argument('[statements]', 'run as one transaction; by default read stdin, or open a prompt')
    .option('--file <path>', 'run a script (- for stdin); each statement commits by itself')
    .option(
      '--param <value>',
      'value of $1, then $2 and so on, cast like a string literal; repeatable',
      collect,
    )
    .option('--as-of <position>', 'read the data as it was at this log position', integer(0))
    .option('--bulk', 'let a large write commit in several transactions')
    .option('--json', 'same as --format json: one object per row')
    .option('--csv', 'print rows as CSV')
    .addOption(
      new Option(
        '--output <file>',
        'export the last result to a .parquet, .csv or .ndjson file',
      ).conflicts('csv'),
    )
    .option(
      '--raw',
      'write CSV without the byte order mark and the apostrophes that keep spreadsheets from changing text',
    )
    .addOption(choice('--date-order <order>', 'how to read 01/02/2026 in files', 'dmy', 'mdy'))
    .addOption(choice('--decimal-separator <name>', 'how to read 1,234 in files', 'point', 'comma'))
    .option(
      '--null <text>',
      'read a cell or top-level field with this text as null; repeatable',
      collect,
    )
    .option('--skip-lines <lines>', 'leave out these lines of a file, as in 1-2,40', lineRanges)
    .option(
      '--columns <names>',
      'name the columns of a CSV file without a header: a,b,c',
      columnNames,
    )
    .option('--threads <n>', "DuckDB's threads (default: one per CPU)", integer(1, 1024))
    .addHelpText(
      'after',
      examples(
        'logloom sql "select status, count(*) from orders group by 1"',
        "logloom sql 'from orders where total > $1' --param 100 --json",
        'logloom sql "from orders" --output orders.parquet',
        `logloom sql "INSERT INTO stock SELECT * FROM 'stock.csv'" --bulk`,
        'logloom sql --file schema.sql',
      ),
    )
    .action(async (text: string | undefined, o: SqlOptions, command: Command) => {
      if (o.json === true) program.setOptionValue('format', 'json')
      const { EngineProcess } = await import('../../applications/sql/session/engine-process.ts')
      const engine = new EngineProcess({ isConfined: false, threads: o.threads })
      // It loads DuckDB while this process loads the client and connects.
      engine.prestart()
      await (await import('./sql.ts')).sql(text, engine, command.optsWithGlobals())
    })
}

function lineRanges(text: string, previous: readonly LineRange[] = []): LineRange[] {
  const ranges = text.split(',').map((range): LineRange => {
    const [, first, last = first] = /^([1-9]\d*)(?:-(\d+))?$/.exec(range.trim()) ?? []
    if (Number(first) <= Number(last)) return [Number(first), Number(last)]
    throw new InvalidArgumentError('It must be line numbers or ranges, as in 1-2,40.')
  })
  return [...previous, ...ranges]
}

function columnNames(text: string): string[] {
  const names = text.split(',').map(name => name.trim())
  if (new Set(['', ...names.map(name => name.toLowerCase())]).size > names.length) return names
  throw new InvalidArgumentError('The names must not be empty, and must differ in more than case.')
}
