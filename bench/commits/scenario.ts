// One awaited send and one awaited job on a file system with a journal, beside peers that sync before they ack.

import { resolveBaseline } from '../compare/baseline.ts'
import { callInSandbox } from '../lab/call-in-sandbox.ts'
import { blocks, number, table, timesSpread } from '../report/text.ts'
import { type Section, scenario } from '../scenario.ts'
import { medianOf, ratioOf } from '../stats.ts'

export interface CommitsParams {
  readonly baseline: string
  readonly rounds: number
  readonly seconds: number
  readonly warmUpCalls: number
}

export interface CommitsInput extends CommitsParams {
  /** For the disk images. */
  readonly directory: string
  /** The built baseline. */
  readonly checkout: string | undefined
}

export interface Round {
  readonly perSecond: number
  readonly p99: number
  /** Per call and disk. */
  readonly flushes: number
  readonly kib: number
}

export interface CallResult {
  readonly name: string
  /** The first is this build. */
  readonly sides: readonly { readonly name: string; readonly rounds: readonly Round[] }[]
  /** Why sides are missing. */
  readonly notRun: readonly string[]
}

const short: CommitsParams = { baseline: '', rounds: 7, seconds: 1, warmUpCalls: 5000 }

export const commits = scenario<CommitsParams, readonly CallResult[]>({
  name: 'commits',
  group: 'peers',
  title: 'One awaited call on a file system with a journal',
  needsRoot: true,
  params: {
    tiny: { ...short, rounds: 1, seconds: 0.1, warmUpCalls: 10 },
    short,
    full: { ...short, rounds: 15, seconds: 3 },
  },
  seconds: p => 30 + (p.baseline === '' ? 7 : 10) * (p.rounds * p.seconds + p.warmUpCalls / 500),
  run: (p, context) => {
    const checkout = resolveBaseline(p.baseline, context)
    const input: CommitsInput = { ...p, checkout, directory: context.directory('disks') }
    return callInSandbox('commits/commits-process.js', input, context)
  },
  section,
  printout: resultTable,
})

function resultTable(calls: readonly CallResult[]): string {
  const rates = (rounds: readonly Round[] = []): number[] => rounds.map(round => round.perSecond)
  return table(
    ['call', 'server', 'calls/s', 'p99 ms', 'flushes', 'KiB', "Logloom's rate"],
    calls.flatMap(({ name: call, sides }) =>
      sides.map(({ name, rounds }, i) => [
        i === 0 ? call : '',
        name,
        ...(['perSecond', 'p99', 'flushes', 'kib'] as const).map(figure =>
          number(medianOf(rounds.map(round => round[figure]))),
        ),
        i === 0 ? '' : timesSpread(ratioOf(rates(sides[0]?.rounds), rates(rounds))),
      ]),
    ),
  )
}

function section(calls: readonly CallResult[], p: CommitsParams): Section {
  const notRun = [...new Set(calls.flatMap(call => call.notRun))]
  return {
    body: blocks(
      `One caller awaits each record or job of about 200 B. Whatever the machine's file system, the data is on
      ext4 with a journal, on a loop device, and
      each node of \`native\` has its own. Logloom has its defaults. The peers sync before they ack: Redis with
      \`appendfsync always\`, JetStream with \`sync_interval: always\`, and Kafka with \`flush.messages=1\`. Flushes and
      KiB are the device's counters, per call and node. The figures are medians of ${p.rounds} interleaved rounds of
      ${p.seconds} s, after ${number(p.warmUpCalls)} calls.`,
      resultTable(calls),
      notRun.length === 0 ? '' : `Not run: ${notRun.join('; ')}.`,
    ),
  }
}
