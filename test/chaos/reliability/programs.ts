// The programs that `npm run test:soak` runs, with their long-run arguments. Each exits with 1 if a check fails.

import { randomInt } from 'node:crypto'
import { scenarios } from '../../simulation/run.ts'

export interface Program {
  readonly name: string
  /** A module under dist/test, and its arguments. */
  readonly command: readonly [string, ...string[]]
}

/** A module in test/chaos/reliability that calls `suiteMain`. */
function suite(name: string): Program {
  return { name, command: [`chaos/reliability/${name}.js`] }
}

/** Differs from run to run, and has 31 bits. The printed command repeats a run. */
const firstSeed = randomInt(1_000_000, 2_000_000_000)

function simulation(scenario: string): Program {
  return {
    name: `simulation-${scenario}`,
    command: [
      'simulation/run.js',
      '--scenario',
      scenario,
      '--from',
      String(firstSeed),
      '--seconds',
      '120',
    ],
  }
}

function acceptance(name: string, ...args: string[]): Program {
  return { name, command: [`chaos/acceptance/${name}.js`, ...args] }
}

function fuzz(target: string, ...limit: string[]): Program {
  return { name: `fuzz-${target}`, command: ['chaos/fuzz/run.js', '--target', target, ...limit] }
}

export const programs: readonly Program[] = [
  ...Object.keys(scenarios).map(simulation),
  acceptance('kill-nine', '50'),
  acceptance('chaos', '1800', '--seed', '1'),
  acceptance('kafka-chaos', '120', '--seed', '1'),
  acceptance('operator-chaos', '--tasks', '40'),
  acceptance('groups-chaos', '180'),
  acceptance('queue-chaos', '120'),
  acceptance('jobs-chaos'),
  acceptance('table-chaos', '--seconds', '300'),
  acceptance('zookeeper-chaos', '--seconds', '300'),
  ...[
    'sync-error',
    'disk-full',
    'stalled-consumers',
    'overload',
    'fairness',
    'sigterm',
    'hostile-frames',
    'hostile-kafka',
    'idle-sockets',
    'authentication',
    'acl-matrix',
    'supply-chain',
    'backend-faults',
    'kafka-leaders',
    'tiering',
    'volume-loss',
  ].map(suite),
  ...['frames', 'batches'].map(target => fuzz(target, '--executions', '100000000')),
  ...[
    'batches-gzip',
    'requests',
    'kafka-requests',
    'zookeeper-requests',
    'http-records',
    'entries',
    'table-commands',
    'checkpoints',
    'log-files',
    'chains',
    'metastore',
    'peers',
    'peer-streams',
    'settings',
    'specs',
    'arguments',
    'command-lines',
    'client',
    'tokens',
    'acls',
    'snapshots',
  ].map(target => fuzz(target, '--core-minutes', '20')),
]

/** The program called `name`, or those whose names start with `name-`. */
export function programsNamed(name: string): readonly Program[] {
  return programs.filter(each => each.name === name || each.name.startsWith(`${name}-`))
}
