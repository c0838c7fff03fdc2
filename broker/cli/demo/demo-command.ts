// Declares `logloom demo`, which `npm run demo` runs. The implementation in demo.ts is loaded on demand.

import { type Command, Option } from 'commander'
import { duration, examples, globalsOf, integer } from '../base/options.ts'
import type { DemoOptions } from './demo.ts'

const dayMs = 86_400_000

export function addDemoCommand(program: Command): void {
  program
    .command('demo')
    .description('run a temporary cluster under load, switch its log and kill a node')
    .addOption(
      new Option('--for <time>', 'time to measure each loglet')
        .argParser(duration('s', 1000, 120_000))
        .default(10_000, '10s'),
    )
    .addOption(
      new Option('--linger <time>', 'time to keep running after the last step')
        .argParser(duration('s', 0, dayMs))
        .default(600_000, '10m'),
    )
    .addOption(new Option('--repeat', 'repeat the steps until stopped').conflicts('linger'))
    .option(
      '--port <n>',
      'port of the first node (default: 5640, or a free one if that is in use)',
      integer(0, 65_535),
    )
    .option('--host <address>', 'address to listen on', '127.0.0.1')
    .option('--insecure-public', 'allow a public address; the demo has no authentication')
    .option('--allowed-hosts <a,b,…>', 'allowed host names besides loopback and the bound address')
    .addHelpText(
      'after',
      `
The demo runs three nodes on emulated disks. It ignores --url, logloom.json and
broker settings in the environment. Its data is in a temporary directory, which
is deleted when it stops.
${examples('logloom demo', 'logloom demo --for 5s --linger 0', 'logloom demo --repeat')}`,
    )
    .action(async (flags: DemoOptions, command: Command) =>
      (await import('./demo.ts')).demo(flags, globalsOf(command).format),
    )
}
