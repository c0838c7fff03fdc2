// Runs the code samples of the manual in a project that has logloom installed, in page order, with a new broker for
// each page.
//
//   js, ts        must run; a comment after `console.log(…)` is the expected output, with `…` as a wildcard
//   tsx, html     must bundle for a browser
//
// A sample that imports neither logloom nor kafkajs continues the first sample of its page. One with a file name is
// left out: sessions.ts runs it with the page's commands.

import { type ChildProcess, spawn } from 'node:child_process'
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build, transform } from 'esbuild'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { type RunningBroker, startBroker } from '../../broker/index.ts'
import type { Page } from '../support/docs/pages.ts'
import { samplesOf } from '../support/docs/samples.ts'
import { suiteDirectory } from '../support/test-directory.ts'

const root = fileURLToPath(new URL('../../', import.meta.url))
const address = 'localhost:5640'
const lastLine = 'end of sample'

/** The expected output, from the comments after `console.log(…)`. */
function printedBy(text: string): readonly RegExp[] {
  const comments = [...text.matchAll(/console\.log\(.*\) +\/\/ (.+)$/gm)]
  return comments.map(([, line = '']) => {
    const parts = line.split('…').map(part => part.replaceAll(/[$()*+.?[\\\]^{|}]/g, '\\$&'))
    return new RegExp(`^${parts.join('.*')}$`, 'm')
  })
}

const running = new Set<ChildProcess>()

/** Runs a module until it exits, or has printed the expected output and reached its end or an endless loop. */
async function run(
  project: string,
  file: string,
  text: string,
  printed: readonly RegExp[],
): Promise<string> {
  const isEndless = /\bfor await\b|\.(run|work)\(/.test(text)
  writeFileSync(file, `${text}\nconsole.log('${lastLine}')\n`)
  const child = spawn(process.execPath, [file], { cwd: project, stdio: ['ignore', 'pipe', 'pipe'] })
  running.add(child)
  let output = ''
  const onOutput = (chunk: Buffer): void => {
    output += String(chunk)
    const isOver = output.includes(lastLine) || (isEndless && printed.length > 0)
    if (isOver && printed.every(line => line.test(output))) child.kill('SIGKILL')
  }
  child.stdout.on('data', onOutput)
  child.stderr.on('data', onOutput)
  const code = await new Promise<number | null>(resolve => child.once('close', resolve))
  running.delete(child)
  // The code is null if this function killed the process.
  return code === null || code === 0 ? output : `${output}\nexit code ${code}`
}

/** Declares the tests of these pages' samples. @returns the project's folder */
export function testSamples(manual: readonly Page[]): string {
  const pages = manual.map(page => ({ page: page.name, samples: samplesOf(page) }))
  const project = suiteDirectory()

  beforeAll(() => {
    for (const scope of ['@duckdb', '@kafkajs', '@opentelemetry', '@types'])
      mkdirSync(join(project, 'node_modules', scope), { recursive: true })
    symlinkSync(root, join(project, 'node_modules', 'logloom'))
    for (const path of [
      'node_modules/@duckdb/node-api',
      'node_modules/@kafkajs/confluent-schema-registry',
      'node_modules/@opentelemetry/api',
      'node_modules/@types/react',
      'node_modules/kafkajs',
      'node_modules/zod',
    ])
      symlinkSync(root + path, join(project, path))
  })

  afterAll(() => {
    for (const child of running) child.kill('SIGKILL')
  })

  describe.each(pages.filter(({ samples }) => samples.some(({ file }) => file === undefined)))(
    '$page',
    ({ samples }) => {
      let broker: RunningBroker

      beforeAll(async () => {
        broker = await startBroker({ loglet: 'memory', port: 0, sql: true })
      })

      afterAll(() => broker.close())

      const programs = samples.filter(
        ({ language, file }) => /^[jt]s$/.test(language) && file === undefined,
      )

      it.each(programs)('$name runs', async ({ name, language, text }) => {
        const source = text.replaceAll(address, new URL(broker.url).host)
        const { code } =
          language === 'ts' ? await transform(source, { loader: 'ts' }) : { code: source }
        const printed = printedBy(text)
        const output = await run(
          project,
          join(project, `${name.replaceAll(/\W/g, '-')}.mjs`),
          code,
          printed,
        )
        for (const line of printed) expect(output).toMatch(line)
        // Some samples show a handler that fails, and kafkajs starts a timer with a negative delay.
        const unexpected = output
          .replaceAll(/^.*LOGLOOM_GROUP.* failed on attempt .*$/gm, '')
          .replace(source.includes("'kafkajs'") ? 'TimeoutNegativeWarning:' : '', '')
        expect(unexpected).not.toMatch(/exit code|LOGLOOM_MISTAKE|Warning:/)
      })

      const scripts = samples.filter(({ language }) => /jsx|tsx|html/.test(language))

      it.each(scripts)('$name bundles for a browser', async ({ language, text }) => {
        const script = /<script type="module">\n([^]*?)<\/script>/.exec(text)?.[1] ?? text
        const { outputFiles, warnings } = await build({
          stdin: {
            contents: script,
            resolveDir: project,
            loader: language === 'html' ? 'js' : 'tsx',
          },
          bundle: true,
          format: 'esm',
          jsx: 'automatic',
          external: ['react', 'react/jsx-runtime'],
          write: false,
          logLevel: 'silent',
        })
        expect(warnings).toEqual([])
        // The bundle contains the SDK, unless the sample uses the HTTP API.
        const isBundled = (outputFiles[0]?.text.length ?? 0) > 10_000
        expect(isBundled).toBe(/from 'logloom\/(client|react)'/.test(text))
      })
    },
  )

  return project
}
