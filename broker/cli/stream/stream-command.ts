// Declares `logloom stream …`. The implementations in streams.ts are loaded on demand.

import type { Command } from 'commander'
import { integer, subcommandFactory } from '../base/options.ts'
import { withGuardFlags } from '../preview/guard.ts'

export function addStreamCommand(program: Command): void {
  const stream = program.command('stream').description('list and delete streams')
  const load = () => import('./streams.ts')
  const add = subcommandFactory(stream)
  add('list [prefix]', 'list streams, the oldest first', 'list', 'list replies/ --limit 10')
    .option('--limit <n>', 'stop after this many streams', integer(1), 1000)
    .action(async (prefix: string | undefined, _, command: Command) =>
      (await load()).listStreams(prefix ?? '', command.optsWithGlobals()),
    )
  withGuardFlags(
    add('delete <name>', 'delete a stream and its content', 'delete replies/42'),
  ).action(async (name: string, _, command: Command) =>
    (await load()).deleteStream(name, command.optsWithGlobals()),
  )
}
