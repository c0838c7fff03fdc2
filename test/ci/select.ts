// Decides which targets run, and which come first when the time is limited.

import { dirname } from 'node:path'
import { ownArea } from './discover.ts'
import type { Change, History } from './history.ts'
import type { Results } from './results.ts'
import type { Target } from './target.ts'

/** What is known about earlier runs. */
export interface Past {
  readonly results: Results
  readonly history: Pick<History, 'age'>
}

/** For a target that has never run. */
const defaultSeconds = { short: 1, vitest: 30, program: 180 }

export function estimateSeconds({ name, action }: Target, results: Results): number {
  return results.get(name)?.seconds ?? defaultSeconds[action.kind]
}

const contains = (outer: string, path: string): boolean => `${path}/`.startsWith(`${outer}/`)

/** A test of a folder also tests its subfolders, and a folder's tests include those of its subfolders. */
const overlaps = (a: string, b: string): boolean => contains(a, b) || contains(b, a)

/** @param area a folder or file of the source or of test/, or the name of a target */
export function selectArea(targets: readonly Target[], area: string): readonly Target[] {
  if (area.startsWith('test/')) {
    return targets.filter(({ name, file }) => name === area || contains(area, file))
  }
  return targets.filter(({ areas }) => areas.some(each => overlaps(each, area)))
}

/**
 * Splits an area's targets by how soon they show a mistake: short and edited tests, long tests at its path, and the rest.
 * @param edited the files with uncommitted changes
 */
export function toStages(
  targets: readonly Target[],
  areas: readonly string[],
  edited: readonly string[],
): readonly (readonly Target[])[] {
  const stageOf = ({ action, file }: Target): number => {
    if (action.kind === 'short' || edited.includes(file)) return 0
    return areas.some(area => overlaps(ownArea(file), area)) ? 1 : 2
  }
  return [0, 1, 2].map(stage => targets.filter(each => stageOf(each) === stage))
}

/** The targets that have not passed at `since` or later, the stalest first. */
export function selectStale(
  targets: readonly Target[],
  since: string,
  { results, history }: Past,
): readonly Target[] {
  const age = ({ name }: Target): number =>
    Math.min(history.age(results.get(name)?.passedAt), Number.MAX_SAFE_INTEGER)
  return targets.filter(each => age(each) > history.age(since)).sort((a, b) => age(b) - age(a))
}

/**
 * The long targets whose areas have changed since they last passed. First come those whose own code has changed, then
 * those of the folders around or inside a change, and then the rest of the changed areas. Within each of these groups,
 * the newest change comes first, then the closest target, and then the fastest.
 *
 * @param ownCode the file of a target and the modules of test/ that it loads
 */
export function selectChanged(
  targets: readonly Target[],
  changes: readonly Change[],
  ownCode: (target: Target) => ReadonlySet<string>,
  { results, history }: Past,
): readonly Target[] {
  const ranked = targets
    .filter(({ when }) => when === 'changed')
    .flatMap(target => {
      const passedAge = history.age(results.get(target.name)?.passedAt)
      const code = ownCode(target)
      const [best] = changes
        .filter(({ age }) => age < passedAge)
        .flatMap(change => rankChange(target, code, change))
        .sort(compareRanks)
      return best === undefined ? [] : { target, rank: [...best, estimateSeconds(target, results)] }
    })
  return ranked.sort((a, b) => compareRanks(a.rank, b.rank)).map(({ target }) => target)
}

/** Lower numbers come first. */
type Rank = readonly number[]

function compareRanks(a: Rank, b: Rank): number {
  return a.map((value, i) => value - (b[i] ?? 0)).find(difference => difference !== 0) ?? 0
}

/** @returns no rank if the change does not concern the target */
function rankChange(target: Target, code: ReadonlySet<string>, change: Change): Rank[] {
  const { file, age } = change
  if (file.startsWith('test/')) {
    if (file === target.file) return [[0, age, 0]]
    const isNearby = contains(ownArea(target.file), ownArea(file))
    // A helper in another folder, such as support/, concerns many tests a little.
    if (code.has(file)) return [isNearby ? [0, age, 1] : [1, age, 0]]
    // No import shows who uses a script or a program in another language.
    return isNearby && !file.endsWith('.ts') ? [[1, age, 0]] : []
  }
  // A README or a design page beside the code changes no behavior.
  if (file.endsWith('/README.md')) return []
  const depth = (path: string): number => path.split('/').length
  const folder = dirname(file)
  return target.areas.flatMap(area => {
    if (contains(area, file)) return [[1, age, -depth(area)]]
    if (contains(folder, area)) return [[1, age, 0.5 - depth(folder)]]
    return contains(change.area, area) ? [[2, age, 0]] : []
  })
}
