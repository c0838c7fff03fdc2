// Audits what an installation contains. It checks the lockfile, then packs the package, installs it in an empty
// directory without install scripts, and starts, uses and stops its broker.
// Usage: node dist/test/chaos/reliability/supply-chain.js [--short] [--json]

import { execFile } from 'node:child_process'
import { mkdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { rootDirectory } from '../../repo/sources.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { packageRun } from './package-run.ts'
import { type Suite, suiteMain } from './suite.ts'
import {
  ageDaysMin,
  agesOf,
  fetchDates,
  lookupsMax,
  storedDates,
  type Version,
} from './version-ages.ts'

const run_ = promisify(execFile)
const name = 'supply-chain'
/** Optional install scripts: these packages ship prebuilt binaries or have a fallback. */
export const scriptsNotNeeded: readonly string[] = ['lmdb', 'msgpackr-extract']

export interface LockedPackage {
  readonly version: string
  readonly resolved?: string
  readonly integrity?: string
  readonly hasInstallScript?: boolean
  readonly dev?: boolean
  readonly devOptional?: boolean
  readonly peer?: boolean
  readonly link?: boolean
  readonly dependencies?: Readonly<Record<string, string>>
}

/** The lockfile's packages by path, without the root package. */
export function lockedPackages(): readonly (readonly [string, LockedPackage])[] {
  const { packages } = JSON.parse(
    readFileSync(join(rootDirectory, 'package-lock.json'), 'utf8'),
  ) as {
    packages: Readonly<Record<string, LockedPackage>>
  }
  return Object.entries(packages).filter(([path]) => path !== '')
}

/** The production dependencies. */
export function shippedPackages(): readonly (readonly [string, LockedPackage])[] {
  return lockedPackages().filter(([, { dev, devOptional, peer }]) => !dev && !devOptional && !peer)
}

/** The versions of the production dependencies, direct ones first. */
export function shippedVersions(): readonly Version[] {
  const own = Object.keys(manifestOf().dependencies)
  const all = shippedPackages().map(([path, { version }]) => ({
    name: nameOf(path),
    version,
    path,
  }))
  const isOwn = ({ name, path }: { name: string; path: string }): boolean =>
    own.includes(name) && path === `node_modules/${name}`
  return [...all.filter(isOwn), ...all.filter(each => !isOwn(each))]
}

/** The direct dependencies among the versions without a date, as `name@version`. */
export function directOfUnknownAge(unknown: readonly string[]): readonly string[] {
  const count = Object.keys(manifestOf().dependencies).length
  const own = shippedVersions().slice(0, count)
  return own
    .map(({ name: of, version }) => `${of}@${version}`)
    .filter(each => unknown.includes(each))
}

interface Manifest {
  readonly dependencies: Readonly<Record<string, string>>
  readonly devDependencies: Readonly<Record<string, string>>
}

function manifestOf(): Manifest {
  return JSON.parse(readFileSync(join(rootDirectory, 'package.json'), 'utf8')) as Manifest
}

export const nameOf = (path: string): string => path.slice(path.lastIndexOf('node_modules/') + 13)

/** The problems in the lockfile. */
export function lockfileFaults(): readonly string[] {
  const faults = lockedPackages().flatMap(([path, entry]) => {
    const { integrity, resolved, link } = entry
    return [
      ...(integrity === undefined ? [`${path} has no integrity`] : []),
      ...(integrity?.startsWith('sha512-') === false
        ? [`${path}: ${integrity} is not SHA-512`]
        : []),
      ...(resolved === undefined ? [] : [`${path} comes from ${resolved}`]),
      ...(link === true ? [`${path} is a link`] : []),
    ]
  })
  const manifest = manifestOf()
  const ranges = Object.entries({ ...manifest.dependencies, ...manifest.devDependencies })
  const foreign = ranges.filter(([, range]) => !/^[\^~]?\d+\.\d+\.\d+/.test(range))
  const scripts = shippedPackages()
    .filter(([, { hasInstallScript }]) => hasInstallScript === true)
    .map(([path]) => nameOf(path))
    .filter(each => !scriptsNotNeeded.includes(each))
  return [
    ...faults,
    ...foreign.map(([each, range]) => `${each}: ${range} is not a registry version`),
    ...scripts.map(each => `${each} has an install script`),
  ]
}

export const run: Suite = ({ form }) =>
  withDirectory(async directory => {
    const started = performance.now()
    const faults = [...lockfileFaults()]
    const shipped = shippedPackages()
    const report = await packageRun(directory)
    faults.push(...report.faults)
    if (form === 'long') faults.push(...(await cleanInstall(directory)))
    const versions = shippedVersions()
    const dates = form === 'long' ? await fetchDates(versions) : storedDates()
    const { young, unknown } = agesOf(versions, dates, Date.now())
    faults.push(...directOfUnknownAge(unknown).map(each => `the age of ${each} is not known`))
    faults.push(...young.map(each => `${each} is younger than ${ageDaysMin} days`))
    const direct = Object.keys(manifestOf().dependencies).length
    const scripts = shipped.filter(([, entry]) => entry.hasInstallScript === true).length
    return {
      name,
      command: `node dist/test/chaos/reliability/${name}.js`,
      seconds: Math.round((performance.now() - started) / 1000),
      counts: {
        locked: lockedPackages().length,
        shipped: shipped.length,
        direct,
        scriptsNotRun: scripts,
        agesKnown:
          new Set(versions.map(({ name: of, version }) => `${of}@${version}`)).size -
          unknown.length,
        agesUnknown: unknown.length,
        young: young.length,
        filesInPackage: report.files,
        recordsRead: report.recordsRead,
        faults: faults.length,
      },
      figures: { packedKiB: report.packedKiB, unpackedKiB: report.unpackedKiB },
      passed: faults.length === 0,
      notes: [
        ...faults,
        ...(unknown.length > 0
          ? [
              `the ages of ${unknown.length} transitive dependencies are unknown: later long runs fetch ${lookupsMax} each`,
            ]
          : []),
      ].join('; '),
    }
  })

/** Installs a clone without running any script except the build. */
async function cleanInstall(directory: string): Promise<readonly string[]> {
  const clone = join(directory, 'clone')
  mkdirSync(clone)
  try {
    await run_('git', ['clone', '--quiet', '--depth', '1', `file://${rootDirectory}`, clone])
    await run_('npm', ['ci', '--ignore-scripts', '--prefer-offline', '--no-audit'], { cwd: clone })
    await run_('npm', ['run', 'build'], { cwd: clone })
    const { stdout } = await run_(process.execPath, ['broker/cli/logloom.cjs', '--version'], {
      cwd: clone,
    })
    return stdout.trim() === ''
      ? ['npm ci --ignore-scripts and a build produce no working CLI']
      : []
  } catch (error) {
    return [`npm ci --ignore-scripts in a clone: ${(error as Error).message.slice(0, 500)}`]
  }
}

await suiteMain(import.meta.url, run)
