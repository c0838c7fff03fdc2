// `logloom scram …`: lists and deletes the SCRAM users that Kafka's tools create.

import type { Command } from 'commander'
import { LogloomError } from '../../../wire/errors.ts'
import { withBroker } from '../base/broker-client.ts'
import { type GlobalOptions, globalsOf, subcommandFactory } from '../base/options.ts'
import { writeResult } from '../base/output.ts'
import { formatTable } from '../base/table.ts'
import { dryRunFlag, type GuardOptions, writeOutcome } from '../preview/guard.ts'

export function addScramCommand(program: Command): void {
  const scram = program
    .command('scram')
    .description('manage SCRAM users, which kafka-configs creates')
  const add = subcommandFactory(scram)
  add('list', 'list SCRAM users and their mechanisms', 'list').action((_, command: Command) =>
    list(globalsOf(command)),
  )
  add('delete', "delete a SCRAM user's passwords, and close its connections", 'delete User:alice')
    .argument('<principal>', 'User:NAME')
    .option(...dryRunFlag)
    .action((principal: string, _, command: Command) =>
      remove(principal, command.optsWithGlobals()),
    )
}

function list({ url, format }: GlobalOptions): Promise<void> {
  return withBroker(url, async client => {
    const credentials = await client.admin().listScramCredentials()
    const rows = credentials.map(({ principal, mechanism, iterations, createdAt }) => [
      principal,
      mechanism,
      iterations,
      new Date(createdAt).toISOString(),
    ])
    const table = formatTable(['PRINCIPAL', 'MECHANISM', 'ITERATIONS', 'CREATED'], rows)
    return writeResult(format, { credentials }, table)
  })
}

function remove(principal: string, o: GuardOptions): Promise<void> {
  return withBroker(o.url, async client => {
    const all = await client.admin().listScramCredentials()
    const deleted = all.filter(each => each.principal === principal)
    if (deleted.length === 0)
      throw new LogloomError(
        'UNKNOWN_TOKEN',
        `${principal} is not a SCRAM user`,
        { principal },
        { hint: 'see `logloom scram list`' },
      )
    for (const credential of deleted)
      await client.admin().deleteScramCredential(credential, { dryRun: o.dryRun })
    return writeOutcome(o, { deleted }, `deleted ${principal}\n`)
  })
}
