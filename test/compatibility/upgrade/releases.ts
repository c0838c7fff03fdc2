// Earlier releases, built from their commits with the packages that are installed here. Add a commit after a release.

import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, renameSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { buildCommit } from '../../harness/build-commit.ts'
import { rootDirectory } from '../../repo/sources.ts'
import { type Release, releaseIn } from './release.ts'

const commits = {
  '0.2.0': '21dd0156efc7f4094bd7aea635af26ce5c57e193',
  '0.3.0': '140e49c96c61532bd95785e78fae4f79ca48d4b3',
  '0.4.0': '41db4e1795aa3e8f9a52492f9fe8338560370d07',
  '0.5.0': '7dfdeeef2ef7776b662be6243c16bf538122fec5',
  '0.6.0': 'ad6654d7d4c86be7cae190a3f2980b4bfc211264',
  '0.7.0': '3600e26331d4110d1069ed6b3a3a25b04277a51b',
  '0.8.0': 'b51fb0d746c1a52895823ee5f8ba988f4d18dc21',
  '0.8.1': '46418e04d06d3923adcdd6637b0378fdd3c1c175',
  '0.9.0': 'fc8862d792fd16bc1b0856821a90e3931724b2af',
  '0.9.1': '3a363f54b551efd5c4ce96c41b2f916fc52dd448',
  // Releases without a version of their own: they print 0.9.1.
  'level 21': 'aed1e8aab80ff394d871ea0ae70ce1169b39ba36',
  'level 23': '4771a2c0629221589155531f44356e01cce107d0',
  '0.10.0': 'fb956dd2ef0a1770068812427a829a885d7e755a',
  '0.11.0': 'a89b2d8db7a26b7f98eaf7cbb735b7b08c477f4c',
  '0.11.1': '0c1cd1357cfbdbc23b3737eee1051498686b8056',
  '0.12.0': 'ba07b324497af15d5aa64c1e12030e6d9244e93f',
  '0.13.0': '93efa2e0d259ac95b0ad916cbe065710d94b079e',
  '0.14.0': 'a711829c6dc8cdde01931830eac1b4af8484ae0d',
  '0.15.0': '140cb6b7e04184be1492b0cab5af9bc67e1f9fe5',
  '0.16.0': 'ea933f895dfc28cade8b86b48f22ba7fa1999f8f',
  '0.17.0': '1aeeef3618c41b662dda4dc3b7f350bb26e9fac4',
  '0.18.0': '969746d2d8a5e97ba0deb85c9153a250ff4ff8a0',
  '0.19.0': 'd1fe4261f5cd3359b463cb74b30bfcaa9e30790b',
  '0.20.0': '227ce4b6a6d13a25609894aa67380eb26c5d0b6f',
  '0.21.0': '60bbe43123957d1f40d1f72d31511381ea561524',
  '0.22.0': 'd1d4cfdcfd29233da6d2b292b28e70216ba64194',
  '0.23.0': 'dbcf8eb73215783981bbb6929d2499908c7eca76',
  '0.24.0': '734024892b358fd7f94aeb92fa30744673ccc2cb',
} as const

export type ReleaseName = keyof typeof commits

export const lastRelease = '0.24.0'

export function releaseCommit(version: ReleaseName): string {
  return commits[version]
}

/** The folder with a release's sources and its `dist/`. The first call in a checkout builds it. */
export function buildRelease(version: ReleaseName): string {
  // Inside `node_modules`, the release finds its packages and vitest loads it without transforming it.
  const folder = join(rootDirectory, 'node_modules/.cache', `release-${commits[version]}`)
  if (!existsSync(folder)) build(commits[version], folder)
  return folder
}

/** Runs `work` with a release. */
export async function withRelease<T>(
  version: ReleaseName,
  work: (release: Release) => Promise<T>,
): Promise<T> {
  return work(await releaseIn(buildRelease(version)))
}

/** Runs `work` with the newest release that has a lower feature level than this build. */
export function withPreviousLevel<T>(work: (release: Release) => Promise<T>): Promise<T> {
  return withRelease('0.24.0', work)
}

function build(commit: string, folder: string): void {
  const isInClone =
    spawnSync('git', ['cat-file', '-e', commit], { cwd: rootDirectory }).status === 0
  if (!isInClone)
    execFileSync('git', ['fetch', '--depth=1', 'origin', commit], { cwd: rootDirectory })
  const built = buildCommit(commit)
  mkdirSync(dirname(folder), { recursive: true })
  try {
    renameSync(built.folder, folder)
  } catch (error) {
    // Another test process may have finished its build first.
    if (!existsSync(folder)) throw error
  } finally {
    built.remove()
  }
}
