// Declares `logloom consume`. The implementation in consume.ts is loaded on demand.

import type { Command } from 'commander'
import { UsageError } from '../base/exit-codes.ts'
import { examples, header, integer } from '../base/options.ts'
import { parseStartOffset } from '../base/start-offset.ts'
import { asOfOption } from '../undo/as-of.ts'
import type { ConsumeOptions } from './consume-options.ts'

export function addConsumeCommand(program: Command): void {
  program
    .command('consume')
    .description('print records from topics and follow new ones')
    .argument('[topic...]', 'required unless --pattern is given')
    .option(
      '--pattern <expression>',
      "topics whose whole name matches this RE2 expression: 'orders-.*'",
    )
    .option(
      '-o, --offset <where>',
      'start position: beginning, end, an offset N, -N (the last N per partition), or @TIME',
      parseStartOffset,
      'beginning',
    )
    .option('-g, --group <name>', 'join this consumer group; offsets are committed after printing')
    .option('-q, --queue <name>', 'join this share group; records are acknowledged after printing')
    .option('-n, --count <n>', 'stop after this many records', integer(0))
    .option('-e, --exit', 'stop at the current end of each partition')
    .option(
      '--until <where>',
      'stop position: end (same as -e), an offset N, or @TIME, which may be in the future',
      parseStartOffset,
    )
    .addOption(asOfOption())
    .option('-f, --output <format>', String.raw`output template (default: %v\n)`)
    .option('--json-values', 'with --format json, embed JSON values instead of quoting them')
    .option('--decode', "print Avro, Protobuf and JSON Schema as JSON, using the broker's registry")
    .option('-p, --partition <n>', 'read this partition only (default: all)', integer(0))
    .option('--key <key>', 'only records with this key; -o -N then means the last N with this key')
    .option('--key-prefix <prefix>', 'only records whose key starts with this')
    .option('-H, --header <name=value>', 'only records with this header; repeatable', header)
    .addHelpText(
      'after',
      String.raw`
Format:
  %t topic, %p partition, %o offset, %k key, %v or %s value, %h headers,
  %T timestamp in ms, %K key length, %S value length (-1 for null), %% percent;
  \n \r \t \0 \\ \xNN
  --format json prints one object per line: topic, partition, offset, timestamp,
  key, value, headers
${examples(
  'logloom consume orders -e',
  'logloom consume orders -g billing',
  'logloom consume jobs -q workers',
  String.raw`logloom consume orders -o -5 -f '%p %o %k %v\n'`,
  'logloom consume orders -o @-1h -n 100 --format json',
  'logloom consume orders refunds -o @2026-01-31 --until @2026-02-01',
  "logloom consume --pattern 'orders-.*' -e --format json --json-values | jq .value.total",
  'logloom consume orders --key user-7 -o -10',
  'logloom consume orders --decode -e | jq .total',
  'logloom consume orders --as-of -10m',
)}`,
    )
    .action(async (topics: readonly string[], _, command: Command) => {
      const o = command.optsWithGlobals<ConsumeOptions>()
      if (topics.length === 0 && o.pattern === undefined)
        throw new UsageError("missing required argument 'topic'", 'specify a topic or --pattern')
      if (o.jsonValues === true && o.format !== 'json')
        throw new UsageError('--json-values requires --format json')
      const { consume } = await import('./consume.ts')
      await consume([...new Set(topics)], o)
    })
}
