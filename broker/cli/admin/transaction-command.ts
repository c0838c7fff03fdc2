// `logloom transaction …`: lists open transactions and aborts abandoned ones.

import type { Command } from 'commander'
import { LogloomError } from '../../../wire/errors.ts'
import { withBroker } from '../base/broker-client.ts'
import { type GlobalOptions, globalsOf, integer, subcommandFactory } from '../base/options.ts'
import { printStderr, writeJson, writeText } from '../base/output.ts'
import { formatTable } from '../base/table.ts'
import { dryRunFlag, type GuardOptions, writeOutcome } from '../preview/guard.ts'

export function addTransactionCommand(program: Command): void {
  const transaction = program
    .command('transaction')
    .description("list and abort producers' open transactions")
  const add = subcommandFactory(transaction)
  add(
    'list',
    'list open transactions, oldest first; they block read_committed consumers',
    'list',
    'list --format json',
  )
    .option('--limit <count>', 'maximum number to show, up to 1000 (default: 1000)', integer(1))
    .action((o: { readonly limit?: number }, command: Command) => list(o, globalsOf(command)))
  add('abort', 'abort an open transaction; its producer must start a new one', 'abort 17')
    .argument('<id>', 'id from `logloom transaction list`', integer(1))
    .option(...dryRunFlag)
    .action((id: number, _, command: Command) => abort(id, command.optsWithGlobals()))
}

function list(options: { readonly limit?: number }, { url, format }: GlobalOptions): Promise<void> {
  return withBroker(url, async client => {
    const { total, transactions } = await client.admin().listTransactions(options)
    if (format === 'json') return writeJson({ total, transactions })
    const rows = transactions.map(each => {
      const [first] = each.places
      return [
        each.transaction,
        each.transactionalId,
        each.owner ?? null,
        new Date(each.startedAt).toISOString(),
        `${each.timeoutMs / 1000} s`,
        each.partitions,
        first === undefined ? null : `${first.topic}[${first.partition}] at ${first.offset}`,
      ]
    })
    const headers = [
      'ID',
      'TRANSACTIONAL ID',
      'OWNER',
      'STARTED',
      'TIMEOUT',
      'PARTITIONS',
      'BLOCKING',
    ]
    await writeText(formatTable(headers, rows))
    if (total > transactions.length)
      printStderr(`${transactions.length} of ${total} transactions\n`)
  })
}

/** @throws INVALID_TXN_STATE if the transaction has already ended */
function abort(id: number, o: GuardOptions): Promise<void> {
  return withBroker(o.url, async client => {
    const aborted = await client.admin().abortTransaction(id, { dryRun: o.dryRun })
    if (!aborted)
      throw new LogloomError(
        'INVALID_TXN_STATE',
        `transaction ${id} is not open: it has ended or never existed`,
        { transaction: id },
        { hint: 'run `logloom transaction list` to see the open transactions' },
      )
    return writeOutcome(o, { transaction: id, aborted }, `aborted transaction ${id}\n`)
  })
}
