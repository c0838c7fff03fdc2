// The guard for the last release, and for the earlier ones in groups. No two runs have the same test (guard.ts).

import { type Action, program, type Run } from '../../../ci/target.ts'
import { lastRelease, type ReleaseName } from '../releases.ts'
import { guardedReleases } from './accepted-differences.ts'

const areas = [
  'client',
  'wire',
  'broker/gateway',
  'broker/service',
  'broker/cli',
  'broker/applications',
]
/** Such a group takes about as long as the last release, and each run must analyze all newer releases. */
const groupSize = 4

/** The oldest first, so that a complete group keeps its name and its recorded duration after a release. */
const earlier = guardedReleases.filter(name => name !== lastRelease).toReversed()
const groups = Array.from({ length: Math.ceil(earlier.length / groupSize) }, (_, i) =>
  earlier.slice(i * groupSize, (i + 1) * groupSize),
)

export const runs: readonly Run[] = [
  {
    name: 'types of the last release',
    areas,
    when: 'gate',
    action: guard([lastRelease], '--part=exports', '--part=samples'),
  },
  { name: 'tests of the last release', areas, action: guard([lastRelease], '--part=tests') },
  ...groups.map((group): Run => ({ name: group.join(', '), areas, action: guard(group) })),
]

function guard(releases: readonly ReleaseName[], ...flags: readonly string[]): Action {
  const selection = releases.map(name => `--release=${name}`)
  return program('compatibility/upgrade/programs/main', ...selection, ...flags)
}
