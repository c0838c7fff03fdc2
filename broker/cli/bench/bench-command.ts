// Declares `logloom bench …`. The implementation is loaded on demand.

import { type Command, Option } from 'commander'
import { UsageError } from '../base/exit-codes.ts'
import { duration, examples, integer, size } from '../base/options.ts'
import type { LatencyOptions } from './bench.ts'

export function addBenchCommand(program: Command): void {
  const bench = program
    .command('bench')
    .description('measure broker throughput and latency')
    .addHelpText(
      'after',
      examples(
        'logloom bench produce --size 100',
        'logloom bench latency --rate 2000 --seconds 30',
        'logloom bench switch striped:4:file memory',
      ),
    )
  subcommand(bench, 'produce', 'measure maximum produce throughput')
    .addHelpText('after', examples('logloom bench produce --seconds 20 --clients 8'))
    .action(async (_, command: Command) =>
      (await import('./bench.ts')).benchProduce(optionsOf(command)),
    )
  subcommand(
    bench,
    'consume',
    'measure consume throughput; each client reads the whole topic, filled first if empty',
  )
    .addHelpText('after', examples('logloom bench consume --topic orders --clients 1'))
    .action(async (_, command: Command) =>
      (await import('./bench.ts')).benchConsume(optionsOf(command)),
    )
  subcommand(
    bench,
    'latency',
    'produce at a fixed rate and measure latency from scheduled send time to ack',
  )
    .option('--rate <n>', 'records per second', integer(1), 1000)
    .addHelpText('after', examples('logloom bench latency --rate 5000 --size 100'))
    .action(async (_, command: Command) =>
      (await import('./bench.ts')).benchLatency(optionsOf(command)),
    )
  subcommand(
    bench,
    'switch',
    'run a load while switching the log to each spec and back; --seconds is per spec',
  )
    .argument('<spec...>', 'loglet specs, as for `logloom log switch`')
    .option('--rate <n>', 'records per second', integer(1), 1000)
    .option('--yes', 'accept weaker durability without a prompt')
    .addOption(
      new Option('--saturate', 'send as fast as acks arrive, to compare throughput').conflicts(
        'rate',
      ),
    )
    .addHelpText(
      'after',
      examples(
        'logloom bench switch file striped:auto:file --rate 4000',
        'logloom bench switch file,sync=1000ms --saturate',
      ),
    )
    .action(async (specs: readonly string[], _, command: Command) =>
      (await import('./bench-switch.ts')).benchSwitch(specs, optionsOf(command)),
    )
}

/** Whole seconds, because results are reported per second. */
function seconds(text: string): number {
  return Math.ceil(duration('s', 1)(text) / 1000)
}

function subcommand(bench: Command, name: string, description: string): Command {
  return bench
    .command(name)
    .description(description)
    .option(
      '--topic <name>',
      'topic to use; if missing, it is created and deleted afterwards',
      'bench',
    )
    .option('--seconds <n>', 'duration: 10, 90s, 5m', seconds, 10)
    .option('--size <bytes>', 'value size: 1000, 16KiB', size(0), 1000)
    .option('--clients <n>', 'number of connections', integer(1), 4)
    .option('--partitions <n>', 'partition count if the topic is created', integer(1), 4)
    .option('--keep', 'keep the topic if the command created it')
}

function optionsOf(command: Command): LatencyOptions {
  const o = command.optsWithGlobals<LatencyOptions>()
  if (o.size > 900_000) throw new UsageError('--size must be at most 900000 bytes')
  return o
}
