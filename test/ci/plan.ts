// Turns the arguments of `.ci/run` and `.ci/full` into the targets to run.

import { existsSync } from 'node:fs'
import { join, normalize } from 'node:path'
import { parseArgs } from 'node:util'
import { rootDirectory } from '../repo/sources.ts'
import type { History } from './history.ts'
import { indexOwnCode } from './own-code.ts'
import { landingRow, type Results, resultsFile } from './results.ts'
import { selectArea, selectChanged, selectStale, toStages } from './select.ts'
import type { Target } from './target.ts'

export interface Plan {
  /** Whether this is `.ci/run` without an area. */
  readonly isLanding: boolean
  readonly isListOnly: boolean
  readonly required: readonly Target[]
  /** These run as far as the time allows, the first ones first. Each stage ends before the next starts. */
  readonly optional: readonly (readonly Target[])[]
  readonly optionalTitle: string
  /** The time limit, from the start of the script. */
  readonly minutes: number | undefined
}

export const usage = `usage:
  .ci/run [--since COMMIT] [--minutes N] [--list]            the gate, then the long tests of the changed areas
  .ci/run AREA… [--minutes N] [--list]                       all tests of these areas, such as broker/kafka
  .ci/full [AREA…] [--since COMMIT] [--minutes N] [--list]   what has not passed since COMMIT, the stalest first`

/** Leaves two minutes of the half hour to a test that takes longer than before. */
const landingMinutes = 28

/** @throws if an argument is invalid */
export function parsePlan(
  [script, ...args]: readonly string[],
  targets: readonly Target[],
  past: { readonly results: Results; readonly history: History },
): Plan {
  const { positionals, values } = parseArgs({
    args,
    allowPositionals: true,
    options: {
      since: { type: 'string' },
      minutes: { type: 'string' },
      list: { type: 'boolean', default: false },
    },
  })
  const { history, results } = past
  const areas = positionals.map(each => normalize(each).replace(/\/$/, ''))
  const minutes = values.minutes === undefined ? undefined : parseMinutes(values.minutes)
  const since = values.since === undefined ? undefined : history.resolve(values.since)
  const chosen =
    areas.length === 0 ? targets : [...new Set(areas.flatMap(area => findArea(targets, area)))]
  const common = { isLanding: false, isListOnly: values.list, required: [], minutes }

  if (script === 'full') {
    const commit = since ?? history.head
    const optional = [selectStale(chosen, commit, past)]
    return { ...common, optional, optionalTitle: `not passed since ${commit}` }
  }
  if (areas.length > 0) {
    if (since !== undefined) throw new Error('--since has no effect with an area; use .ci/full')
    const optional = toStages(chosen, areas, history.uncommitted())
    return { ...common, optional, optionalTitle: areas.join(', ') }
  }
  // A rebase gives the commit of the last run another hash.
  const landed = results.get(landingRow)?.passedAt
  const base =
    since ??
    (landed !== undefined && Number.isFinite(history.age(landed))
      ? landed
      : history.lastChange(resultsFile))
  return {
    ...common,
    isLanding: true,
    required: targets.filter(({ when }) => when === 'gate'),
    optional: [selectChanged(targets, history.changesSince(base), indexOwnCode(), past)],
    optionalTitle: `changed since ${base}`,
    minutes: minutes ?? landingMinutes,
  }
}

function parseMinutes(text: string): number {
  const minutes = Number(text)
  if (text !== '' && minutes >= 0 && minutes <= 7 * 24 * 60) return minutes
  throw new Error(`--minutes must be a number from 0 to 10080, not "${text}"`)
}

function findArea(targets: readonly Target[], area: string): readonly Target[] {
  const exists = [area, `test/${area}`].some(path => existsSync(join(rootDirectory, path)))
  const found = exists || area.startsWith('test/') ? selectArea(targets, area) : []
  if (found.length > 0) return found
  throw new Error(
    `"${area}" has no tests; name a folder of the source or of test/, such as broker/kafka`,
  )
}
