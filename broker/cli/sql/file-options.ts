// The options that say how to read a CSV or JSON file, for `logloom sql` and `logloom produce`.

import { type Command, InvalidArgumentError } from 'commander'
import { choiceOption, collect } from '../base/options.ts'
import type { LineRange } from './files/skipped-lines.ts'

/** Adds the options of `CsvOptions`. @returns the command */
export function addFileOptions(command: Command): Command {
  return command
    .addOption(
      choiceOption('--date-order <order>', 'how to read 01/02/2026 in files', ['dmy', 'mdy']),
    )
    .addOption(
      choiceOption('--decimal-separator <name>', 'how to read 1,234 in files', ['point', 'comma']),
    )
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
