// The tarball with current package managers and their defaults, installed with the commands of README.md.
//
// Areas: scripts, package.json, broker/cli/logloom.cjs

import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { connect } from '../../../client/index.ts'
import { rootDirectory } from '../../repo/sources.ts'
import { packLogloom } from '../../support/packages.ts'
import { suiteDirectory } from '../../support/test-directory.ts'

const pins = 'npm@12.2.3 pnpm@12.31.0 @yarnpkg/cli-dist@4.19.0 bun@1.5.0'
const managers = [
  { name: 'npm', add: 'npm install', node: 'node', cli: 'npx --no logloom' },
  {
    name: 'pnpm',
    add: "pnpm add --allow-build='!lmdb,!msgpackr-extract'",
    node: 'node',
    cli: 'pnpm exec logloom',
  },
  { name: 'yarn', add: 'yarn add', node: 'yarn node', cli: 'yarn logloom' },
  { name: 'bun', add: 'bun add', node: 'node', cli: 'bun run logloom' },
]

describe('the tarball', () => {
  const directory = suiteDirectory()
  let tarball: string
  let env: NodeJS.ProcessEnv

  async function run(cwd: string, command: string): Promise<string> {
    // Yarn and pnpm print their errors to stdout.
    const { stdout } = await promisify(execFile)('sh', ['-c', command], { cwd, env }).catch(
      (error: Error & { readonly stdout: string }) =>
        Promise.reject(new Error(error.message + error.stdout)),
    )
    return stdout.trim()
  }

  beforeAll(async () => {
    env = {
      ...process.env,
      PATH: `${directory}/tools/node_modules/.bin:${process.env['PATH']}`,
      NODE_EXTRA_CA_CERTS: process.env['REGISTRY_CA_CERTS'],
      // In CI, the managers have other defaults.
      CI: undefined,
      // Vitest adds the checkout's packages.
      NODE_PATH: undefined,
      YARN_ENABLE_TELEMETRY: '0',
      YARN_GLOBAL_FOLDER: join(directory, 'yarn-cache'),
    }
    await run(directory, `npm install --no-audit --prefix tools ${pins}`)
    tarball = (await packLogloom(directory)).tarball
  })

  describe.each(managers)('with $name', ({ name, add, node, cli }) => {
    let cwd: string
    beforeAll(async () => {
      expect(readFileSync(join(rootDirectory, 'docs/start/install.md'), 'utf8')).toContain(add)
      cwd = join(directory, name)
      mkdirSync(cwd)
      writeFileSync(join(cwd, 'package.json'), '{"name":"app","private":true}')
      cpSync(join(import.meta.dirname, 'embedded-broker.cjs'), join(cwd, 'app.cjs'))
      await run(cwd, `${add} ${tarball}`)
    })

    it.each(['import', 'require'])('runs an embedded broker with %s', async loader => {
      expect(await run(cwd, `LOADER=${loader} ${node} app.cjs`)).toBe('hello 200 200')
    })

    it('runs the CLI, with the hash worker, snapshots and SQL', async () => {
      const hint = await run(cwd, `! ${cli} start --sql --port 0 2>&1`)
      const [duckDb] = /@duckdb\/node-api@[\w.-]+/.exec(hint) ?? expect.fail(hint)
      // Later commands need no flag.
      await run(cwd, `${name} add -E ${duckDb}`)
      const start = `${cli} start --sql --port 0 --format json --log-level error`
      const broker = spawn('sh', ['-c', start], { cwd, env, stdio: ['ignore', 'pipe', 'inherit'] })
      const exited = once(broker, 'exit')
      const [line] = await Promise.race([once(broker.stdout, 'data'), exited])
      expect(String(line)).toContain('"ready"')
      const { url, pid } = JSON.parse(String(line)) as { url: string; pid: number }
      try {
        const logloom = (args: string): Promise<string> =>
          run(cwd, `echo hello | ${cli} ${args} --url ${url}`)
        await logloom('topic create audit --verifiable')
        await logloom('produce audit')
        expect(await logloom('proof create audit --offset 0')).toContain('index 0')
        await logloom('snapshot create backup')
        const sql = 'select count(*)::int as n from audit'
        await logloom(`sql '${sql}' --output count.csv`)
        expect(readFileSync(join(cwd, 'count.csv'), 'utf8')).toMatch(/"n"\s+1\s+$/)
        const client = await connect(url)
        onTestFinished(() => client.close())
        expect((await client.sql(sql)).rows).toEqual([{ n: 1 }])
      } finally {
        process.kill(pid)
      }
      expect(await exited).toEqual([0, null])
    })
  })
})
