// Plants a bug: bundles the simulation with one substitution in one source file, and runs it in a child process.
// The same substitution can be planted in the CLI, for the acceptance programs.

import { spawn } from 'node:child_process'
import { existsSync } from 'node:fs'
import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { dirname, isAbsolute, join, resolve } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { build } from 'rolldown'
import { transform } from 'rolldown/utils'
import type { PlantedBug } from './bugs.ts'

export type Substitution = Pick<PlantedBug, 'name' | 'file' | 'find' | 'replace'>

export type Verdict =
  | { readonly outcome: 'found'; readonly seeds: number; readonly message: string }
  | { readonly outcome: 'survived'; readonly seeds: number; readonly message: string }
  /** The process exited without reporting a seed: the mutation or the simulation is broken. */
  | { readonly outcome: 'broken'; readonly seeds: number; readonly message: string }

/** Root of the repository, from the sources and from `dist` alike. */
export const root = ((): string => {
  let at = dirname(fileURLToPath(import.meta.url))
  while (!existsSync(join(at, 'package.json'))) at = resolve(at, '..')
  return at
})()

/** The text of the file with the bug in it. @throws when the list is stale */
export async function mutate(bug: Substitution): Promise<string> {
  const text = await readFile(join(root, bug.file), 'utf8')
  const parts = text.split(bug.find)
  if (parts.length !== 2)
    throw new Error(
      `${bug.name}: its text occurs ${parts.length - 1} times in ${bug.file}; bring the list up to date`,
    )
  return parts.join(bug.replace)
}

/** Bundles the simulation, with the bug if there is one; returns the file to run. */
export async function bundle(name: string, bug?: PlantedBug): Promise<string> {
  const directory = join(root, 'dist/test/simulation/mutations/bundles')
  await mkdir(directory, { recursive: true })
  const outfile = join(directory, `${name.replace(/[^a-z0-9]+/gi, '-')}.mjs`)
  const changed = bug === undefined ? undefined : await mutate(bug)
  let planted = 0
  await build({
    input: join(root, 'test/simulation/run.ts'),
    platform: 'node',
    tsconfig: false,
    external: id => !(/^[.#]/.test(id) || isAbsolute(id)),
    resolve: {
      alias: {
        '#hints': join(root, 'wire/hints/all-hints.ts'),
        '#platform': join(root, 'wire/transport/platform.node.ts'),
        '#socket': join(root, 'wire/transport/socket.node.ts'),
      },
    },
    logLevel: 'silent',
    plugins: [
      {
        name: 'plant',
        load(path) {
          if (bug === undefined || path !== join(root, bug.file)) return undefined
          planted++
          return changed
        },
      },
    ],
    output: { file: outfile, codeSplitting: false, keepNames: true },
  })
  if (bug !== undefined && planted === 0)
    throw new Error(`${bug.name}: the simulation does not load ${bug.file}`)
  return outfile
}

/** Writes a launcher into `directory` that runs the CLI from `dist`, with the bug; returns its path. */
export function cliWith(bug: PlantedBug, directory: string): Promise<string> {
  return programWith([bug], 'broker/cli/logloom.cjs', directory)
}

/** Like {@link cliWith}, for any program and for bugs in different files. */
export async function programWith(
  bugs: readonly Substitution[],
  program: string,
  directory: string,
): Promise<string> {
  const urlOf = (path: string): string => pathToFileURL(join(root, path)).href
  const sources: Record<string, string> = {
    // The bugs replace modules, so the launcher must not load their bundle.
    [urlOf('dist/broker/bundle/cli.js')]: "export * from '../cli/main.js'",
  }
  for (const bug of bugs) {
    const { code, errors } = await transform(bug.file, await mutate(bug), { tsconfig: false })
    if (errors.length > 0) throw new AggregateError(errors, `${bug.name} does not compile`)
    const url = urlOf(`dist/${bug.file.replace(/\.ts$/, '.js')}`)
    sources[url] = code.replaceAll(/(from "\.[^"]+)\.ts"/g, '$1.js"')
  }
  const hooks = `const sources = ${JSON.stringify(sources)}
    export const load = (url, context, next) =>
      url in sources ? { format: 'module', source: sources[url], shortCircuit: true } : next(url, context)`
  const launcher = `require('node:module').register('./hooks.mjs', require('node:url').pathToFileURL(__filename))
    void import(${JSON.stringify(urlOf(program))})`
  await writeFile(join(directory, 'hooks.mjs'), hooks)
  await writeFile(join(directory, 'logloom.cjs'), launcher)
  return join(directory, 'logloom.cjs')
}

let unchanged: Promise<string> | undefined
const controls = new Map<string, Verdict>()

/** Runs seeds until the bug is found or the budget is used up. The failing seed must pass without the bug. */
export async function hunt(bug: PlantedBug, seeds: number, seconds: number): Promise<Verdict> {
  const { scenario, lowersLimits = false } = bug
  const run = { scenario, lowersLimits, seconds }
  const verdict = await simulate(await bundle(bug.name, bug), { ...run, from: 1, seeds })
  if (verdict.outcome !== 'found') return verdict
  if (!verdict.message.includes(bug.failure ?? '')) return { ...verdict, outcome: 'broken' }
  unchanged ??= bundle('unchanged')
  const key = `${scenario} ${lowersLimits} ${verdict.seeds}`
  const control =
    controls.get(key) ??
    (await simulate(await unchanged, { ...run, from: verdict.seeds, seeds: 1 }))
  controls.set(key, control)
  if (control.outcome === 'survived') return verdict
  return {
    ...verdict,
    outcome: 'broken',
    message: `also fails without the bug: ${control.message}`,
  }
}

async function simulate(
  file: string,
  {
    scenario,
    lowersLimits,
    from,
    seeds,
    seconds,
  }: { scenario: string; lowersLimits: boolean; from: number; seeds: number; seconds: number },
): Promise<Verdict> {
  const limits = lowersLimits ? [] : ['--limits', '{}']
  const child = spawn(
    process.execPath,
    [file, '--scenario', scenario, '--from', String(from), '--seeds', String(seeds), ...limits],
    { stdio: ['ignore', 'pipe', 'pipe'] },
  )
  let output = ''
  child.stdout.on('data', (data: Buffer) => (output += data.toString()))
  child.stderr.on('data', (data: Buffer) => (output += data.toString()))
  const timer = setTimeout(() => child.kill('SIGKILL'), seconds * 1000)
  const code = await new Promise<number | null>(done => child.on('close', done))
  clearTimeout(timer)
  const failed = /^FAILED seed (\d+): (.*)$/m.exec(output)
  if (failed !== null)
    return { outcome: 'found', seeds: Number(failed[1]), message: failed[2] as string }
  if (code === 0) return { outcome: 'survived', seeds, message: '' }
  return { outcome: 'broken', seeds: 0, message: `exit ${code}: ${output.slice(-300)}` }
}
