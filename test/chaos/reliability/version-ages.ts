// Checks that no production dependency was published less than a week ago, since malicious versions are usually found
// within days. The lockfile has no dates, so they are cached in version-dates.json, and npm fetches only missing ones.

import { execFile } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { rootDirectory } from '../../repo/sources.ts'

const path = join(rootDirectory, 'test/chaos/reliability/version-dates.json')
const dayMs = 86_400_000
export const ageDaysMin = 7
/** Registry lookups per run; later runs fetch the rest. */
export const lookupsMax = 8

/** When a version was published, ISO 8601, by `name@version`. */
export type VersionDates = Readonly<Record<string, string>>

export interface Version {
  readonly name: string
  readonly version: string
}

export interface Ages {
  /** The versions that are too recent, as `name@version`. */
  readonly young: readonly string[]
  /** The versions without a known date. */
  readonly unknown: readonly string[]
}

export function storedDates(): VersionDates {
  return JSON.parse(readFileSync(path, 'utf8')) as VersionDates
}

export function agesOf(versions: readonly Version[], dates: VersionDates, now: number): Ages {
  const keys = [...new Set(versions.map(keyOf))].sort()
  const young = keys.filter(key => {
    const date = dates[key]
    // An invalid date counts as too recent.
    return date !== undefined && !(now - Date.parse(date) >= ageDaysMin * dayMs)
  })
  return { young, unknown: keys.filter(key => dates[key] === undefined) }
}

/**
 * Fetches up to {@link lookupsMax} missing dates in the given order, drops versions that left the lockfile, and saves
 * the file. @throws npm's error
 */
export async function fetchDates(versions: readonly Version[]): Promise<VersionDates> {
  const known = storedDates()
  const dates: Record<string, string> = {}
  let lookups = 0
  for (const version of versions) {
    const key = keyOf(version)
    const date = known[key] ?? dates[key]
    if (date !== undefined) dates[key] = date
    else if (lookups++ < lookupsMax) dates[key] = await publishedAt(version)
  }
  const sorted = Object.fromEntries(Object.entries(dates).sort(([a], [b]) => (a < b ? -1 : 1)))
  writeFileSync(path, `${JSON.stringify(sorted, undefined, 2)}\n`)
  return sorted
}

async function publishedAt({ name, version }: Version): Promise<string> {
  const { stdout } = await promisify(execFile)('npm', ['view', name, 'time', '--json'], {
    cwd: rootDirectory,
  })
  const date = (JSON.parse(stdout) as VersionDates)[version]
  if (date === undefined || Number.isNaN(Date.parse(date)))
    throw new Error(`the registry has no date for ${name}@${version}`)
  return date
}

function keyOf({ name, version }: Version): string {
  return `${name}@${version}`
}
