// Declares `logloom stream …`. The implementations in streams.ts are loaded on demand.

import type { Command } from 'commander'
import { examples, globalsOf, integer } from '../base/options.ts'

export function addStreamCommand(program: Command): void {
  const stream = program.command('stream').description('list and delete streams')
  const load = () => import('./streams.ts')
  stream
    .command('list [prefix]')
    .description('list streams, the oldest first')
    .option('--limit <n>', 'stop after this many streams', integer(1), 1000)
    .addHelpText(
      'after',
      examples('logloom stream list', 'logloom stream list replies/ --limit 10'),
    )
    .action(async (prefix: string | undefined, _, command: Command) =>
      (await load()).listStreams(prefix ?? '', command.optsWithGlobals()),
    )
  stream
    .command('delete <name>')
    .description('delete a stream and its content')
    .addHelpText('after', examples('logloom stream delete replies/42'))
    .action(async (name: string, _, command: Command) =>
      (await load()).deleteStream(name, globalsOf(command)),
    )
}
