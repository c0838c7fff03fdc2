// Declares all `logloom` commands. Their implementations are loaded on demand.
//
// Guarantees: declaring the commands loads neither the broker nor storage, so `logloom topic list` starts quickly.
// commander does not exit or print errors; main.ts does.

import { Command, Option } from 'commander'
import { addAclCommand } from './admin/acl-command.ts'
import { addClusterCommand } from './admin/cluster-command.ts'
import { addConnectionCommand } from './admin/connection-command.ts'
import { addDeadLetterCommand } from './admin/dead-letter-command.ts'
import { addGroupCommand } from './admin/group-command.ts'
import { addHealthCommand, isWaitingForHealth } from './admin/health-command.ts'
import { addLogCommand } from './admin/log-command.ts'
import { addProfileCommand } from './admin/profile-command.ts'
import { addQuotaCommand } from './admin/quota-command.ts'
import { addScramCommand } from './admin/scram-command.ts'
import { addTokenCommand } from './admin/token-command.ts'
import { addTopicCommand } from './admin/topic-command.ts'
import { addTransactionCommand } from './admin/transaction-command.ts'
import { UsageError } from './base/exit-codes.ts'
import { globalOptionsHelp, helpLayout } from './base/help.ts'
import { addIdentityOptions } from './base/identity.ts'
import { brokerUrls, choiceOption, examples } from './base/options.ts'
import { type Format, print, printStderr } from './base/output.ts'
import { addBenchCommand } from './bench/bench-command.ts'
import { addCompletionCommand } from './completion/completion-command.ts'
import { addConsumeCommand } from './consume/consume-command.ts'
import { addDemoCommand } from './demo/demo-command.ts'
import { addImportCommand } from './import/import-command.ts'
import { addJobCommand } from './job/job-command.ts'
import { addProduceCommand } from './produce/produce-command.ts'
import { addProofCommand } from './proof/proof-command.ts'
import { addSchemaCommand } from './schema/schema-command.ts'
import { addSnapshotCommand } from './snapshot/snapshot-command.ts'
import { addSqlCommand } from './sql/sql-command.ts'
import { addDevCommand } from './start/dev-command.ts'
import { addStartCommand } from './start/start-command.ts'
import { addStreamCommand } from './stream/stream-command.ts'
import { addTableCommand } from './table/table-command.ts'
import { addHistoryCommand } from './undo/history-command.ts'
import { addRestoreCommand } from './undo/restore-command.ts'

type AddCommand = (program: Command) => void

/** The headings of `logloom --help` and of docs/reference/cli.md, with their commands in order. */
const commandsByTask: Readonly<Record<string, Readonly<Record<string, AddCommand>>>> = {
  'Run brokers': { start: addStartCommand, dev: addDevCommand, demo: addDemoCommand },
  'Write and read data': {
    topic: addTopicCommand,
    produce: addProduceCommand,
    consume: addConsumeCommand,
    table: addTableCommand,
    stream: addStreamCommand,
    schema: addSchemaCommand,
    sql: addSqlCommand,
  },
  'Inspect and repair applications': {
    group: addGroupCommand,
    'dead-letter': addDeadLetterCommand,
    job: addJobCommand,
    transaction: addTransactionCommand,
    connection: addConnectionCommand,
  },
  'Operate the log and the cluster': {
    health: addHealthCommand,
    log: addLogCommand,
    cluster: addClusterCommand,
    bench: addBenchCommand,
  },
  'Undo, back up and migrate': {
    history: addHistoryCommand,
    restore: addRestoreCommand,
    snapshot: addSnapshotCommand,
    import: addImportCommand,
  },
  'Control access and audit': {
    token: addTokenCommand,
    acl: addAclCommand,
    quota: addQuotaCommand,
    scram: addScramCommand,
    proof: addProofCommand,
  },
  'Set up the CLI': { profile: addProfileCommand, completion: addCompletionCommand },
}

/** If `firstArgument` names a command, it declares only that one, because declaring all would delay its start. */
export function buildProgram(version: string, format: Format, firstArgument = ''): Command {
  const program = new Command('logloom')
    .description('A streaming broker on one virtual shared log.')
    .version(version)
    .addOption(
      new Option('--url <url>', 'broker address, or several separated by commas')
        .argParser(brokerUrls)
        .default('ws://localhost:5640')
        .env('LOGLOOM_URL'),
    )
    .addOption(
      choiceOption('--format <format>', 'output format', ['table', 'json']).default('table'),
    )
  addIdentityOptions(program, format, isWaitingForHealth)
  program.addHelpText(
    'after',
    examples(
      'logloom start',
      'echo hello | logloom produce greetings',
      'logloom consume greetings -e',
    ),
  )
  program.addHelpText('afterAll', () => globalOptionsHelp(program))
  const isNamed = Object.values(commandsByTask).some(adders => Object.hasOwn(adders, firstArgument))
  for (const [heading, adders] of Object.entries(commandsByTask)) {
    program.commandsGroup(`${heading}:`)
    for (const [name, add] of Object.entries(adders))
      if (!isNamed || name === firstArgument) add(program)
  }
  // Puts `help` under the last heading.
  program.helpCommand(true)
  configure(program, format)
  return program
}

/** Applies the output settings recursively, because commander does not propagate them to existing subcommands. */
function configure(command: Command, format: Format): void {
  command.exitOverride()
  command.configureOutput({
    writeOut: print,
    // main.ts prints errors. This only prints the help for a command whose subcommand is missing.
    writeErr: text => {
      if (format === 'table') printStderr(text)
    },
    outputError: () => {},
    // Help output must not depend on the terminal.
    getOutHasColors: () => false,
    getErrHasColors: () => false,
  })
  command.configureHelp(helpLayout)
  if (command.commands.length > 0) command.on('beforeHelp', () => rejectUnknownSubcommand(command))
  for (const child of command.commands) configure(child, format)
}

/** commander answers `logloom serve --help` with the help of `logloom`, as if the command existed. */
function rejectUnknownSubcommand({ args, registeredArguments }: Command): void {
  const [name] = args
  if (name === undefined || name === 'help' || name.startsWith('-')) return
  if (registeredArguments.length === 0)
    throw new UsageError(`unknown command '${name}'`, 'remove it to see the list of commands')
}
