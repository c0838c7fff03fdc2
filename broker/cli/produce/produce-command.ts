// Declares `logloom produce`. The implementation in produce.ts is loaded on demand.

import { type Command } from 'commander'
import { UsageError } from '../base/exit-codes.ts'
import { choiceOption, collect, duration, examples, header, integer } from '../base/options.ts'
import { addFileOptions } from '../sql/file-options.ts'
import type { ProduceOptions } from './produce.ts'

export function addProduceCommand(program: Command): void {
  const declared = program
    .command('produce')
    .description('write each line of stdin as a record; exits with 0 only if all are acked')
    .argument('<topic>', 'created if missing, unless auto-creation is disabled')
    .addOption(
      choiceOption(
        '--input <format>',
        'input format; json reads the output of `consume --format json`, and csv makes a JSON object of each row',
        ['lines', 'json', 'csv'],
      ).default('lines'),
    )
    .option(
      '--file <path...>',
      'write each file as one record (- for stdin), or read it with --input csv; must follow the topic',
    )
    .option('-D, --delimiter <text>', String.raw`record delimiter (default: \n)`)
    .option('-k, --key <text>', 'key for all records')
    .option('-K, --key-delimiter <text>', 'split each line into key and value at the first <text>')
    .option(
      '--key-field <name>',
      'use this field of JSON lines, of a JSON array or of CSV rows as the key',
    )
    .option('-H, --header <name=value>', 'header for all records; repeatable', header)
    .option('-Z, --tombstone', 'write empty values as null (tombstones)')
    .option('--raw', 'keep byte order marks, UTF-16 and carriage returns unchanged')
    .option(
      '-p, --partition <n>',
      'write to this partition (default: by key, otherwise rotating)',
      integer(0),
    )
    .option('--repartition', 'with --input json, ignore the partition field and partition by key')
    .option(
      '--delivery-timeout-ms <n>',
      'exit with 124 if a record is not acked in this time: 30000, 30s, 5m',
      duration('ms', 1),
      120_000,
    )
  addFileOptions(declared)
    .option('--text <column>', 'write this column of a CSV file as strings; repeatable', collect)
    .addHelpText(
      'after',
      String.raw`
Delimiters accept the escapes \n \r \t \0 \\ \xNN.
--date-order, --decimal-separator, --null, --skip-lines, --columns and --text
require --input csv.
${examples(
  'echo hello | logloom produce greetings',
  String.raw`printf 'user-7:login\nuser-8:logout\n' | logloom produce events -K :`,
  'logloom produce orders --key-field customer < orders.ndjson',
  'logloom produce orders --input csv --key-field customer < orders.csv',
  String.raw`find . -type f -print0 | logloom produce paths -D '\0' -H host=web-1`,
  'logloom produce photos --key cat --file cat.jpg',
  'echo user-7: | logloom produce users -K : -Z',
  'logloom consume orders -e --format json | logloom produce copy --input json',
)}`,
    )
    .action(async (topic: string, _, command: Command) => {
      const o = command.optsWithGlobals<ProduceOptions>()
      checkConflicts(o)
      const { produce } = await import('./produce.ts')
      await produce(topic, o)
    })
}

/** @throws UsageError if options conflict */
function checkConflicts(o: ProduceOptions): void {
  if (o.keyDelimiter !== undefined && o.keyField !== undefined)
    throw new UsageError('-K and --key-field are mutually exclusive', 'choose one of them')
  if (o.keyDelimiter === '') throw new UsageError('-K must not be empty', 'for example -K :')
  if (o.delimiter === '')
    throw new UsageError('-D must not be empty', String.raw`for example -D '\0'`)
  const lineOptions = {
    '-K': o.keyDelimiter,
    '--key-field': o.keyField,
    '-D': o.delimiter,
    '--raw': o.raw,
  }
  const conflicting = Object.entries(lineOptions).flatMap(([name, value]) =>
    value === undefined ? [] : name,
  )
  const { dateOrder, decimalSeparator, skipLines, columns } = o
  if (
    o.input !== 'csv' &&
    (dateOrder ?? decimalSeparator ?? o.null ?? skipLines ?? columns ?? o.text) !== undefined
  )
    throw new UsageError(
      '--date-order, --decimal-separator, --null, --skip-lines, --columns and --text require --input csv',
    )
  if (o.input === 'json') {
    if (o.file !== undefined) conflicting.push('--file')
    if (o.key !== undefined) conflicting.push('-k')
    if (o.tombstone !== undefined) conflicting.push('-Z')
    if (conflicting.length > 0)
      throw new UsageError(
        `${conflicting.join(', ')} cannot be used with --input json`,
        'set them in each object: {"key": …, "value": …}; null is a tombstone',
      )
    if (o.partition !== undefined && o.repartition === true)
      throw new UsageError('-p and --repartition are mutually exclusive', 'choose one of them')
    return
  }
  if (o.repartition === true) throw new UsageError('--repartition requires --input json')
  if (o.input === 'csv') {
    const others = conflicting
      .filter(name => name !== '--key-field')
      .concat(o.tombstone ? '-Z' : [])
    if (others.length > 0)
      throw new UsageError(
        `${others.join(', ')} cannot be used with --input csv`,
        'the delimiter and the encoding are detected; name the key column with --key-field',
      )
  } else if (o.file !== undefined && conflicting.length > 0)
    throw new UsageError(
      `${conflicting.join(', ')} cannot be used with --file: a file is one record`,
      'omit --file to write each line: logloom produce TOPIC < FILE',
    )
  if (o.key !== undefined && (o.keyDelimiter !== undefined || o.keyField !== undefined))
    throw new UsageError('-k cannot be used with -K or --key-field', 'choose one of them')
}
