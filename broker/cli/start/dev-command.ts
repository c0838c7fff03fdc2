// Declares `logloom dev`. The implementation in dev.ts is loaded on demand.

import type { Command } from 'commander'
import { examples, integer } from '../base/options.ts'
import type { DevOptions } from './dev.ts'

/** Leaves room for the peer ports of nine nodes. */
const portMax = 65_426

export function addDevCommand(program: Command): void {
  program
    .command('dev')
    .description('run a local multi-process cluster for development')
    .option('--nodes <n>', 'number of nodes, 1 to 9', integer(1, 9), 3)
    .option('--data <dir>', 'parent data directory for the nodes', './.logloom-dev')
    .option(
      '--port <n>',
      'client port of the first node; the others follow it',
      integer(0, portMax),
      5640,
    )
    .option(
      '--zookeeper-port <n>',
      'ZooKeeper port of the first node; the others follow it',
      integer(1, portMax),
    )
    .option(
      '--loglet <spec>',
      'loglet spec for a new log (default: native, striped from five nodes on)',
    )
    .addHelpText(
      'after',
      `
Prints one line per node when the cluster is ready; Ctrl-C stops all nodes. A
three-node cluster survives the loss of any one node, and the command to restart
it is printed. Peer ports start at --port plus 100 (5740, 5741, …); free ports
are used if one of those is taken.
${examples(
  'logloom dev --nodes 3',
  'logloom dev --nodes 3 --data /tmp/cluster --port 6000 --format json',
)}`,
    )
    .action(async (flags: DevOptions, command: Command) =>
      (await import('./dev.ts')).dev(flags, command),
    )
}
