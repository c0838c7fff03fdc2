// Declares `logloom proof …`. The implementations are loaded on demand.

import type { Command } from 'commander'
import { integer, subcommandFactory } from '../base/options.ts'

const keyHelp = 'file with the output of `logloom proof key`'

export function addProofCommand(program: Command): void {
  const proof = program
    .command('proof')
    .description('audit verifiable topics, and prove that they hold a record')
  const add = subcommandFactory(proof)
  add('key <topic>', 'print the verifier key of each partition', 'key audit > audit.key').action(
    async (topic: string, _, command: Command) =>
      (await import('./keys.ts')).printKeys(topic, command.optsWithGlobals()),
  )
  add(
    'audit <topic>',
    'check that the history has only grown since the last audit, and that the new records match it',
    'audit audit --key audit.key --state audit.seen',
  )
    .requiredOption('--key <file>', keyHelp)
    .requiredOption('--state <file>', 'checkpoints of the last audit; updated if this one succeeds')
    .option('--full', 'also read and compare the records of earlier audits')
    .option('--fail-on-deletion', 'fail if retention or a trim has deleted records', true)
    .option('--no-fail-on-deletion', 'accept deleted records, for a topic with retention')
    .action(async (topic: string, _, command: Command) =>
      (await import('./audit.ts')).audit(topic, command.optsWithGlobals()),
    )
  add(
    'create <topic>',
    'print a receipt that contains a record and proves its inclusion',
    'create audit --offset 17 > 17.tlog-proof',
  )
    .requiredOption('--offset <n>', "the record's offset", integer(0))
    .option('--partition <n>', 'required if the topic has several partitions', integer(0))
    .action(async (topic: string, _, command: Command) =>
      (await import('./receipt.ts')).createReceipt(topic, command.optsWithGlobals()),
    )
  add(
    'check <file>',
    'verify a receipt without a broker, and print its record',
    'check 17.tlog-proof --key audit.key',
  )
    .requiredOption('--key <file>', keyHelp)
    .action(async (file: string, _, command: Command) =>
      (await import('./receipt.ts')).checkReceipt(file, command.optsWithGlobals()),
    )
  add(
    'reset <topic>',
    "restart a topic's proofs under a new origin (tree name), after records were lost or the signing key changed",
    'reset audit --partition 0 --yes',
  )
    .option('--partition <n>', 'this partition only (default: all)', integer(0))
    .option('--discard', 'delete the stored hashes, and hash the remaining records again')
    .option('--yes', 'do not ask for confirmation')
    .action(async (topic: string, _, command: Command) =>
      (await import('./keys.ts')).reset(topic, command.optsWithGlobals()),
    )
}
