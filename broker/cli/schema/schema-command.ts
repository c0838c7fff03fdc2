// Declares `logloom schema …`. The implementation in subjects.ts is loaded on demand.

import { type Command, InvalidArgumentError } from 'commander'
import {
  compatibilityLevels,
  parseReference,
  type SchemaReference,
  schemaTypes,
} from '../../../wire/registry.ts'
import { choiceOption, integer, subcommandFactory } from '../base/options.ts'
import { withGuardFlags } from '../preview/guard.ts'

export function addSchemaCommand(program: Command): void {
  const add = subcommandFactory(
    program.command('schema').description('list, register and delete the schemas of the registry'),
  )
  const subjects = () => import('./subjects.ts')
  add(
    'list [subject]',
    "list the subjects, or one subject's versions",
    'list',
    'list orders-value',
  ).action(async (subject: string | undefined, _, command: Command) =>
    (await subjects()).list(subject, command.optsWithGlobals()),
  )
  add('get <subject>', 'print a schema', 'get orders-value', 'get orders-value 2')
    .argument('[version]', 'default: the latest', integer(1))
    .action(async (subject: string, version: number | undefined, _, command: Command) =>
      (await subjects()).get(subject, version, command.optsWithGlobals()),
    )
  add(
    'register <subject> <file>',
    "register a file, or stdin for -, as the subject's next version",
    'register orders-value order.avsc',
    'register orders-value order.proto --reference money.proto=money:1 --dry-run',
  )
    .addOption(
      choiceOption(
        '--type <format>',
        "default: by the ending .avsc or .proto, or the subject's",
        schemaTypes.map(type => type.toLowerCase()),
      ),
    )
    .option(
      '--reference <name=subject:version>',
      'a schema that it refers to; repeatable',
      reference,
    )
    .option('--normalize', 'ignore differences that do not change its meaning')
    .option('--dry-run', 'only test its compatibility; exit with 4 and the reasons if it fails')
    .action(async (subject: string, file: string, _, command: Command) =>
      (await subjects()).register(subject, file, command.optsWithGlobals()),
    )
  add(
    'compatibility [subject]',
    'show or set the compatibility level of the registry, or of a subject',
    'compatibility orders-value --set full_transitive',
  )
    .addOption(
      choiceOption(
        '--set <level>',
        'the new level',
        compatibilityLevels.map(level => level.toLowerCase()),
      ),
    )
    .action(async (subject: string | undefined, _, command: Command) =>
      (await subjects()).compatibility(subject, command.optsWithGlobals()),
    )
  withGuardFlags(
    add('delete <subject>', 'soft-delete a subject, or one version', 'delete orders-value 2'),
  )
    .argument('[version]', 'default: all', integer(1))
    .option('--permanent', 'remove what has been soft-deleted; its records can then not be decoded')
    .action(async (subject: string, version: number | undefined, _, command: Command) =>
      (await subjects()).remove(subject, version, command.optsWithGlobals()),
    )
}

function reference(
  text: string,
  previous: readonly SchemaReference[] = [],
): readonly SchemaReference[] {
  const parsed = parseReference(text)
  if (parsed === undefined)
    throw new InvalidArgumentError('use NAME=SUBJECT:VERSION, such as money.proto=money:1')
  return [...previous, parsed]
}
