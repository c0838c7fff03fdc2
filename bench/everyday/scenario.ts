// Times a broad range of everyday operations, each compared with a peer that also syncs before it acknowledges.
// rows.ts lists them, sides.ts starts the processes, trials.ts times a round, and client/ has each side's calls.

import { NotRunError } from '../../test/harness/not-run-error.ts'
import { checkNames } from '../arguments.ts'
import { resolveBaseline } from '../compare/baseline.ts'
import { alternate, type BenchContext, flushPageCache, withContext } from '../context.ts'
import { blocks } from '../report/text.ts'
import { scenario } from '../scenario.ts'
import { sum } from '../stats.ts'
import { goalsTable } from './goals.ts'
import type { EverydayParams, EverydayResult, Measurement, SideName } from './result.ts'
import { familyOf, idleRow, inputOf, type Row, rows, selectRows, sizes } from './rows.ts'
import { everydaySection, figuresText } from './section.ts'
import { type Side, Sides } from './sides.ts'
import { idleRoundScale, prepareTrial, type Trial } from './trials.ts'

const short: EverydayParams = {
  rows: [...new Set(rows.map(familyOf))],
  sizes,
  baseline: '',
  rounds: 5,
  seconds: 0.4,
  warmUpSeconds: 4,
  scale: 1,
}

export const everyday = scenario<EverydayParams, EverydayResult>({
  name: 'everyday',
  group: 'everyday',
  title: 'Sends, tables, jobs, HTTP, SQL, the CLI and starts',
  isOptIn: true,
  params: {
    tiny: { ...short, rounds: 1, seconds: 0.02, warmUpSeconds: 0, scale: 0.01 },
    short,
    full: { ...short, rounds: 15, seconds: 1, warmUpSeconds: 12 },
  },
  seconds: p => sum(listCases(p).map(each => estimateSeconds(each, p))),
  run,
  section: everydaySection,
  printout: result => blocks(figuresText(result), goalsTable(result)),
})

/** A row with one of its inputs. */
interface Case extends Pick<Measurement, 'size' | 'input'> {
  readonly row: Row
  /** Logloom's warm-up, as a multiple of `warmUpSeconds`. */
  readonly warmUp: number
}

/** @throws ArgumentError */
function listCases(p: EverydayParams): readonly Case[] {
  checkNames('sizes', p.sizes, sizes)
  return selectRows(p.rows).flatMap((row, at, all) => {
    const isAfterStart = all.findIndex(each => familyOf(each) === familyOf(row)) === at
    // A warm-up is for the JIT compiler, which gains little in a process that starts for each call.
    const isCold = row.load === 'pipe' || row.load === 'reconnect'
    return p.sizes.flatMap((size, i) => {
      const input = inputOf(row, size, p.scale)
      const warmUp = isCold || i > 0 ? 0.25 : isAfterStart ? 2 : 1
      return input === undefined ? [] : [{ row, size, input, warmUp }]
    })
  })
}

const sidesOf = (row: Row, p: EverydayParams): readonly SideName[] => [
  'logloom',
  ...(p.baseline === '' ? [] : (['baseline'] as const)),
  ...row.peers,
]

/** The peers have far less JavaScript to compile. */
function warmUpSecondsOf(side: SideName, { row, warmUp }: Case, p: EverydayParams): number {
  if (row.name === idleRow) return 0
  return warmUp * p.warmUpSeconds * (side === 'logloom' || side === 'baseline' ? 1 : 0.3)
}

function estimateSeconds(each: Case, p: EverydayParams): number {
  const setupSeconds = 1.5
  const round = p.seconds * (each.row.name === idleRow ? idleRoundScale : 1)
  const sides = sidesOf(each.row, p)
  return sum(sides.map(side => setupSeconds + warmUpSecondsOf(side, each, p) + p.rounds * round))
}

async function run(p: EverydayParams, context: BenchContext): Promise<EverydayResult> {
  const baseline = resolveBaseline(p.baseline, context)
  const versions = new Set<string>()
  const notRun = new Map<SideName, string>()
  const measurements: Measurement[] = []
  for (const [family, cases] of Map.groupBy(listCases(p), ({ row }) => familyOf(row)))
    await withContext(context.directory(family), context.tick, async inner => {
      const sides = new Sides(inner, baseline, family === 'sql' ? ['--sql'] : [])
      for (const each of cases) {
        const started: Side[] = []
        for (const name of sidesOf(each.row, p))
          try {
            started.push(await sides.get(name))
          } catch (error) {
            if (!(error instanceof NotRunError)) throw error
            notRun.set(name, error.message)
          }
        for (const version of started.flatMap(side => side.versions)) versions.add(version)
        measurements.push(await measure(each, started, p, inner))
      }
    })
  return {
    versions: [...versions],
    measurements,
    notRun: [...notRun].map(([side, reason]) => ({ side, reason })),
  }
}

async function measure(
  each: Case,
  sides: readonly Side[],
  p: EverydayParams,
  context: BenchContext,
): Promise<Measurement> {
  const { row, size, input } = each
  const label = `${row.name}, ${size}`
  context.tick(label)
  const trials = new Map<SideName, Trial>()
  for (const side of sides) trials.set(side.name, await prepareTrial(side, row, input, context))
  flushPageCache()
  for (const [name, trial] of trials) {
    const endsAt = performance.now() + warmUpSecondsOf(name, each, p) * 1000
    do await trial.round(p.seconds)
    while (performance.now() < endsAt)
  }
  const quiet = { ...context, tick: (): void => {} }
  const rounds = await alternate(quiet, p.rounds, [...trials.values()], t => t.round(p.seconds))
  for (const trial of trials.values()) await trial.finish()
  const bySide = Object.fromEntries(sides.map(({ name }, i) => [name, rounds[i]]))
  return { row: row.name, size, input, rounds: bySide }
}
