// `logloom connection …`: lists and closes client connections. Connection ids are per broker; if `--url` has several
// addresses, they refer to the broker that responds.

import type { Command } from 'commander'
import { LogloomError } from '../../../wire/errors.ts'
import { formatBytes } from '../../../wire/text/units.ts'
import { withBroker } from '../base/broker-client.ts'
import { type GlobalOptions, globalsOf, integer, subcommandFactory } from '../base/options.ts'
import { printStderr, writeJson, writeText } from '../base/output.ts'
import { formatTable } from '../base/table.ts'
import { dryRunFlag, type GuardOptions, writeOutcome } from '../preview/guard.ts'

export function addConnectionCommand(program: Command): void {
  const connection = program.command('connection').description('list and close client connections')
  const add = subcommandFactory(connection)
  add(
    'list',
    'list the connections of the broker at --url, oldest first',
    'list',
    'list --format json',
  )
    .option('--limit <count>', 'maximum number to show, up to 1000 (default: 1000)', integer(1))
    .action((o: { readonly limit?: number }, command: Command) => list(o, globalsOf(command)))
  add('close', 'close a connection; SDK clients reconnect without losing data', 'close 42')
    .argument('<id>', 'id from `logloom connection list` on the same broker', integer(1))
    .option(...dryRunFlag)
    .action((id: number, _, command: Command) => close(id, command.optsWithGlobals()))
}

function list(options: { readonly limit?: number }, { url, format }: GlobalOptions): Promise<void> {
  return withBroker(url, async client => {
    const { total, connections } = await client.admin().listConnections(options)
    if (format === 'json') return writeJson({ total, connections })
    const rows = connections.map(each => [
      each.id,
      each.client || null,
      each.principal,
      each.remoteAddress,
      new Date(each.openedAt).toISOString(),
      each.requestsInFlight,
      each.subscriptions,
      each.memberships,
      formatBytes(each.bufferedBytes),
      each.paused ? 'paused' : 'active',
      each.subject ?? null,
    ])
    const headers = ['ID', 'CLIENT', 'PRINCIPAL', 'ADDRESS', 'OPENED', 'REQUESTS', 'SUBSCRIPTIONS']
    await writeText(formatTable([...headers, 'GROUPS', 'SEND BUFFER', 'STATE', 'SUBJECT'], rows))
    if (total > connections.length) printStderr(`${connections.length} of ${total} connections\n`)
  })
}

/** @throws INVALID_REQUEST if there is no such connection */
function close(id: number, o: GuardOptions): Promise<void> {
  return withBroker(o.url, async client => {
    const closed = await client.admin().closeConnection(id, { dryRun: o.dryRun })
    if (!closed)
      throw new LogloomError(
        'INVALID_REQUEST',
        `this broker has no connection ${id}: it is closed or belongs to another broker`,
        { connection: id },
        { hint: 'run `logloom connection list` to see the open connections' },
      )
    return writeOutcome(o, { connection: id, closed }, `closed connection ${id}\n`)
  })
}
