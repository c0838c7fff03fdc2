// Packs and installs the packages as users get them. Requires a build.

import { execFile } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { rootDirectory } from '../repo/sources.ts'
import { createDirectory, removeDirectorySync } from './temp-directory.ts'
import { until } from './until.ts'

const execute = promisify(execFile)
const packTimeoutMs = 600_000

/** npm's report, and the path of the tarball. */
export interface Packed {
  readonly tarball: string
  readonly size: number
  readonly unpackedSize: number
  readonly files: readonly { readonly path: string }[]
}

/** Vitest's global setup. */
export const setup = (): (() => void) => sharePackages(process.env)

/** Creates the directory in which one run shares its tarball, and names it in `env`. @returns the teardown function */
export function sharePackages(env: NodeJS.ProcessEnv): () => void {
  const directory = createDirectory()
  env['LOGLOOM_TEST_PACKAGES'] = directory
  return () => removeDirectorySync(directory)
}

/** Packs `logloom`. That takes most of a minute, so the test files of a run share the result; others get their own. */
export async function packLogloom(ownDirectory: string): Promise<Packed> {
  const directory = join(process.env['LOGLOOM_TEST_PACKAGES'] ?? ownDirectory, 'packed')
  const report = join(directory, 'report.json')
  const isFirst = mkdirSync(directory, { recursive: true }) !== undefined
  if (isFirst) {
    const result = await pack(directory).catch((error: Error) => error.message)
    writeFileSync(`${report}.tmp`, JSON.stringify(result))
    renameSync(`${report}.tmp`, report)
  }
  await until(() => existsSync(report), packTimeoutMs)
  const result = JSON.parse(readFileSync(report, 'utf8')) as Packed | string
  if (typeof result === 'string') throw new Error(result)
  return result
}

async function pack(directory: string): Promise<Packed> {
  // Run the `prepack` step directly: npm's lifecycle scripts would rebuild while other tests use the build.
  await execute(process.execPath, [join(rootDirectory, 'scripts/sbom.mjs')])
  const args = ['pack', '--ignore-scripts', '--json', '--pack-destination', directory]
  const { stdout } = await execute('npm', args, { cwd: rootDirectory, maxBuffer: 64 << 20 })
  const [packed] = JSON.parse(stdout.slice(stdout.indexOf('['))) as [Packed & { filename: string }]
  return { ...packed, tarball: join(directory, packed.filename) }
}

/** Packs `logloom-client`. @returns the path of the tarball */
export async function packClient(directory: string): Promise<string> {
  const script = join(rootDirectory, 'scripts/pack-client.mjs')
  const { stdout } = await execute(process.execPath, [script, directory])
  return join(directory, stdout.trim())
}

/** Runs npm without install scripts. */
export async function npm(cwd: string, args: readonly string[]): Promise<void> {
  // vitest.config.ts renames the variable.
  const certificates = process.env['REGISTRY_CA_CERTS'] ?? process.env['NODE_EXTRA_CA_CERTS']
  const options = ['--ignore-scripts', '--prefer-offline', '--no-audit', '--no-fund']
  await execute('npm', [...args, ...options], {
    cwd,
    env: { ...process.env, NODE_EXTRA_CA_CERTS: certificates },
  })
}
