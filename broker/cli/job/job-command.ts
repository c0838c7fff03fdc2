// Declares `logloom job …`. The implementations in inspect.ts and change.ts are loaded on demand.

import { type Command } from 'commander'
import { jobLimits, listedStates } from '../../../wire/jobs.ts'
import { choiceOption, duration, globalsOf, integer, subcommandFactory } from '../base/options.ts'
import { withGuardFlags } from '../preview/guard.ts'

const offsetHelp = 'select a failed job by its offset in `job list --state failed`'
const jsonValuesHelp = 'with --format json, embed JSON values instead of quoting them'

export function addJobCommand(program: Command): void {
  const job = program.command('job').description('inspect, retry and remove background jobs')
  const add = subcommandFactory(job)
  const inspect = () => import('./inspect.ts')
  const change = () => import('./change.ts')
  add('queues', 'list job queues with their counts', 'queues', 'queues --format json').action(
    async (_, command: Command) => (await inspect()).listQueues(globalsOf(command)),
  )
  add(
    'list <topic>',
    'list the jobs in one state, the oldest or next one first',
    'list emails --state failed',
    'list emails --state scheduled --limit 10 --format json',
  )
    .addOption(
      choiceOption('--state <state>', 'state of the jobs', listedStates).makeOptionMandatory(),
    )
    .option('--limit <n>', 'stop after this many jobs', integer(1), 100)
    .option('--json-values', jsonValuesHelp)
    .action(async (topic: string, _, command: Command) =>
      (await inspect()).listJobs(topic, command.optsWithGlobals()),
    )
  add(
    'describe <topic> [id]',
    "show a job's state, value, progress, result, error and stack",
    'describe emails welcome-7',
    'describe emails --offset 12',
  )
    .option('--offset <n>', offsetHelp, integer(0))
    .option('--json-values', jsonValuesHelp)
    .action(async (topic: string, id: string | undefined, _, command: Command) =>
      (await inspect()).describeJob(topic, id, command.optsWithGlobals()),
    )
  add(
    'retry <topic> [id]',
    'move failed jobs back to the queue, and reset their attempt count',
    'retry emails welcome-7',
    'retry emails --offset 12',
    'retry emails --all',
  )
    .option('--offset <n>', offsetHelp, integer(0))
    .option('--all', 'select all failed jobs')
    .action(async (topic: string, id: string | undefined, _, command: Command) =>
      (await change()).resolve('retry', topic, id, command.optsWithGlobals()),
    )
  withGuardFlags(
    add(
      'discard <topic> [id]',
      'remove failed jobs, which then cannot be retried',
      'discard emails --offset 12',
      'discard emails --all --yes',
    )
      .option('--offset <n>', offsetHelp, integer(0))
      .option('--all', 'select all failed jobs; without a terminal, it needs --yes'),
  ).action(async (topic: string, id: string | undefined, _, command: Command) =>
    (await change()).resolve('discard', topic, id, command.optsWithGlobals()),
  )
  withGuardFlags(
    add(
      'cancel <topic> <id>',
      'cancel a scheduled, repeating or waiting job; exits with 4 in any other state',
      'cancel emails welcome-7',
    ),
  ).action(async (topic: string, id: string, _, command: Command) =>
    (await change()).cancel(topic, id, command.optsWithGlobals()),
  )
  add(
    'run <topic> <id>',
    'make a delayed job due now, or add one run of a repeating job; exits with 4 in any other state',
    'run emails digest',
  ).action(async (topic: string, id: string, _, command: Command) =>
    (await change()).runNow(topic, id, globalsOf(command)),
  )
  withGuardFlags(
    add(
      'clear <topic>',
      'remove the waiting and scheduled jobs; running, repeating and failed ones stay',
      'clear emails --yes',
    ),
  ).action(async (topic: string, _, command: Command) =>
    (await change()).clear(topic, command.optsWithGlobals()),
  )
  withGuardFlags(
    add(
      'remove-finished <topic> [id]',
      'remove the ids and results of finished jobs',
      'remove-finished emails welcome-7',
      'remove-finished emails --older-than 1h --yes',
    )
      .option(
        '--older-than <duration>',
        'select the jobs that finished at least this long ago',
        duration(undefined, 0, jobLimits.jobDelayMsMax),
      )
      .option('--all', 'select all finished jobs'),
  ).action(async (topic: string, id: string | undefined, _, command: Command) =>
    (await change()).removeFinished(topic, id, command.optsWithGlobals()),
  )
  add(
    'pause <topic>',
    'stop workers from getting further jobs; jobs can still be added',
    'pause emails',
  ).action(async (topic: string, _, command: Command) =>
    (await change()).setPaused(topic, true, globalsOf(command)),
  )
  add('resume <topic>', 'let workers get jobs again', 'resume emails').action(
    async (topic: string, _, command: Command) =>
      (await change()).setPaused(topic, false, globalsOf(command)),
  )
}
