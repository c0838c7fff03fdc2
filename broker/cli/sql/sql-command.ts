// Declares `logloom sql`. The implementation in sql.ts is loaded on demand.

import { type Command, Option } from 'commander'
import { collect, examples, integer } from '../base/options.ts'
import { asOfOption } from '../undo/as-of.ts'
import { addFileOptions } from './file-options.ts'
import type { SqlOptions } from './sql-options.ts'

export function addSqlCommand(program: Command): void {
  const sql = program
    .command('sql')
    .description('query and change topics and tables with SQL, which runs on this machine')
    .argument('[statements]', 'run as one transaction; by default read stdin, or open a prompt')
    .option('--file <path>', 'run a script (- for stdin); each statement commits by itself')
    .option(
      '--param <value>',
      'value of $1, then $2 and so on, cast like a string literal; repeatable',
      collect,
    )
    .addOption(asOfOption())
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
  addFileOptions(sql)
    .option('--threads <n>', "DuckDB's threads (default: one per CPU)", integer(1, 1024))
    .option(
      '--yes',
      'at the prompt, do not ask before a statement drops a table or changes all its rows',
    )
    .addHelpText(
      'after',
      examples(
        'logloom sql "select status, count(*) from orders group by 1"',
        "logloom sql 'from orders where total > $1' --param 100 --json",
        'logloom sql "from orders" --output orders.parquet',
        `logloom sql "INSERT INTO stock SELECT * FROM 'stock.csv'" --bulk`,
        'logloom sql "from stock" --as-of -10m',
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
