// webpack and esbuild with their defaults, for each target. The bundles run outside the project, so they cannot load
// anything from its node_modules.
//
// Areas: scripts, package.json, client/package, wire/transport

import { execFile } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { type BuildOptions, build } from 'esbuild'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { suiteDirectory } from '../../support/test-directory.ts'
import { openChromium, openFirefox, type Tab } from './browsers.ts'
import {
  createProject,
  type Deployment,
  exercised,
  lacksTools,
  removeProject,
  siteHost,
  startDeployment,
  webTools,
} from './deployment.ts'

/** Writes `main.js` and its chunks to `outdir`. @returns the errors and warnings */
type Bundler = (entry: string, outdir: string) => Promise<readonly unknown[]>

type Webpack = (config: object) => { run(done: (error: Error | null, stats: Stats) => void): void }
interface Stats {
  toJson(preset: string): { readonly errors: unknown[]; readonly warnings: unknown[] }
}

const esbuild =
  (options: BuildOptions): Bundler =>
  async (main, outdir) => {
    const { warnings } = await build({ entryPoints: { main }, outdir, bundle: true, ...options })
    if (options.format === 'esm') writeFileSync(join(outdir, 'package.json'), '{"type":"module"}')
    return warnings
  }

const webpack =
  (target: string): Bundler =>
  async (entry, path) => {
    const create = createRequire(`${webTools}/`)('webpack') as Webpack
    // test/costs/ reports the size.
    const compiler = create({
      mode: 'production',
      entry,
      target,
      output: { path },
      performance: false,
    })
    const stats = await promisify(compiler.run.bind(compiler))()
    const { errors, warnings } = stats.toJson('errors-warnings')
    return [...errors, ...warnings]
  }

/** Makes Node look like the edge runtime of Next.js. */
const edgeStubs = `for (const name of ['MessageChannel', 'CompressionStream', 'DecompressionStream', 'setImmediate'])
  globalThis[name] = function () { throw new Error(name + ' is not supported') };`

const serverBundlers = {
  'esbuild-node-cjs': esbuild({ platform: 'node' }),
  'esbuild-node-esm': esbuild({ platform: 'node', format: 'esm', splitting: true }),
  'esbuild-edge': esbuild({ conditions: ['edge-light'], format: 'esm', banner: { js: edgeStubs } }),
  'webpack-node': webpack('node'),
}
const browserBundlers = {
  'esbuild-web': esbuild({ format: 'esm', splitting: true }),
  'webpack-web': webpack('web'),
}

describe.skipIf(lacksTools).each(['logloom-client', 'logloom'] as const)(
  'bundles of %s (needs nginx, Firefox and setup.sh)',
  packageName => {
    const tabs: Tab[] = []
    const site = suiteDirectory()
    let deployment: Deployment
    let project: string

    beforeAll(async () => {
      deployment = await startDeployment(
        `location / { root ${site}; types { text/html html; text/javascript js; } }`,
      )
      project = await createProject(packageName)
      for (const open of [openChromium, openFirefox]) tabs.push(await open())
    })

    afterAll(async () => {
      for (const tab of tabs) await tab.close()
      await deployment?.close()
      removeProject(project)
    })

    async function bundle(name: string, bundler: Bundler, statement: string): Promise<string> {
      const [entry, outdir] = [join(project, `${name}.js`), join(site, name)]
      writeFileSync(entry, `import { exercise } from './lib/exercise.js'\n${statement}`)
      expect(await bundler(entry, outdir)).toEqual([])
      return outdir
    }

    const argumentOf = (url: string, name: string): string =>
      JSON.stringify({ url, token: deployment.broker.adminToken, name })

    it.each(Object.entries(serverBundlers))('%s runs on a server', async (name, bundler) => {
      const call = `exercise(${argumentOf(deployment.urls.server, name)})`
      const cwd = await bundle(name, bundler, `${call}.then(JSON.stringify).then(console.log)`)
      const { stdout } = await promisify(execFile)(
        process.execPath,
        ['--experimental-websocket', 'main.js'],
        { cwd, env: deployment.env },
      )
      expect(JSON.parse(stdout)).toEqual(exercised)
    })

    it.each(Object.entries(browserBundlers))('%s runs in each browser', async (name, bundler) => {
      const outdir = await bundle(name, bundler, 'globalThis.exercise = exercise')
      const page = '<!doctype html><meta charset="utf-8"><link rel="icon" href="data:,">'
      writeFileSync(
        join(outdir, 'index.html'),
        `${page}<script type="module" src="main.js"></script>`,
      )
      for (const [i, tab] of tabs.entries()) {
        await tab.goto(`https://${siteHost}:${deployment.nginx.port}/${name}/`)
        const argument = argumentOf(deployment.urls.browser, `${name}-${i}`)
        expect(await tab.evaluate(`exercise(${argument})`)).toEqual(exercised)
        expect(tab.errors).toEqual([])
      }
    })
  },
)
