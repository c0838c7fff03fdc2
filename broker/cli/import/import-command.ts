// `logloom import kafka://HOST`: copies topics and groups from Kafka with their offsets (docs/operate/import.md).
// With an HTTP address, it copies a schema registry.

import { type Command, Option } from 'commander'
import { UsageError } from '../base/exit-codes.ts'
import { collect, duration, examples } from '../base/options.ts'

export function addImportCommand(program: Command): void {
  const modes = ['dryRun', 'follow', 'cutover', 'drop']
  const mode = (flag: string, description: string): Option => {
    const option = new Option(flag, description)
    return option.conflicts(modes.filter(name => name !== option.attributeName()))
  }
  program
    .command('import')
    .description('copy topics and groups from Kafka, or schemas from a registry')
    .argument(
      '<source>',
      'kafka://HOST[:PORT], with the options ?tls=true and &sasl=MECHANISM; or the URL of a schema registry',
    )
    .option('--topic <name>', 'import this topic instead of all; repeatable', collect)
    .option(
      '--pattern <expression>',
      'import the topics whose whole name matches this RE2 expression',
    )
    .option(
      '--group <name>',
      "copy this group's offsets instead of all groups'; repeatable",
      collect,
    )
    .addOption(mode('--dry-run', 'list the sizes, and what will not carry over'))
    .addOption(mode('--follow', 'keep copying, and keep the topics hidden until --cutover'))
    .addOption(
      mode('--cutover', 'wait until Kafka is idle, copy the rest, and make the topics writable'),
    )
    .addOption(mode('--drop', 'discard the hidden topics of an unfinished import'))
    .option(
      '--timeout <duration>',
      'how long --cutover waits for clients to stop (default: 60s)',
      duration('s', 0),
    )
    .option(
      '--kafka-auth-file <file>',
      'file with USER:PASSWORD for SASL, or with the token for sasl=oauthbearer',
    )
    .option('--kafka-tls-ca-file <file>', "CA (PEM) of Kafka's certificates")
    .option('--kafka-tls-cert-file <file>', 'client certificate (PEM)')
    .option('--kafka-tls-key-file <file>', 'client key (PEM)')
    .option('--registry-auth-file <file>', 'file with USER:PASSWORD for a schema registry')
    .addHelpText(
      'after',
      examples(
        'logloom import kafka://kafka1:9092 --dry-run',
        'logloom import kafka://kafka1:9092 --topic orders --follow',
        'logloom import kafka://kafka1:9092 --topic orders --cutover',
        'logloom import http://localhost:8081',
      ),
    )
    .action(async (source: string, own: object, command: Command) => {
      const isRegistry = /^https?:/i.test(source)
      const other = command.options.find(
        option =>
          option.attributeName() in own &&
          option.long !== '--dry-run' &&
          option.long?.startsWith('--registry') !== isRegistry,
      )
      if (other !== undefined)
        throw new UsageError(
          `${other.long} is only for ${isRegistry ? 'Kafka' : 'a schema registry'}`,
        )
      if (isRegistry) {
        const { importRegistry } = await import('./import-registry.ts')
        return importRegistry(source, command.optsWithGlobals())
      }
      const { runImport } = await import('./run-import.ts')
      await runImport(source, command.optsWithGlobals())
    })
}
