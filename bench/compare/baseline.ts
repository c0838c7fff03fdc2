// Another build as one more side of a scenario: `--set baseline=REV`.

import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { buildCommit } from '../../test/harness/build-commit.ts'
import type { BenchContext } from '../context.ts'
import { blocks, number, table, timesSpread } from '../report/text.ts'
import { medianOf, ratioOf } from '../stats.ts'

/** One figure of both builds, round by round. */
export interface BaselineRow {
  readonly label: string
  readonly now: readonly number[]
  readonly baseline: readonly number[]
}

/** @returns the built checkout that `baseline` names, building it if it is a revision */
export function resolveBaseline(baseline: string, context: BenchContext): string | undefined {
  if (baseline === '') return undefined
  if (existsSync(join(baseline, 'dist/client/index.js'))) return resolve(baseline)
  const { folder, remove } = buildCommit(baseline)
  context.defer(remove)
  return folder
}

/** Empty if there was no baseline. */
export function baselineText(name: string, figure: string, all: readonly BaselineRow[]): string {
  const rows = all.filter(({ baseline, now }) => baseline.length > 0 && now.length > 0)
  if (rows.length === 0) return ''
  return blocks(
    `With default settings, against \`${name}\` in the same rounds:`,
    table(
      [figure, `\`${name}\``, 'this build', 'ratio'],
      rows.map(({ baseline, label, now }) => [
        label,
        number(medianOf(baseline)),
        number(medianOf(now)),
        timesSpread(ratioOf(now, baseline)),
      ]),
    ),
  )
}
