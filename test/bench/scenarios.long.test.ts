// Runs each scenario with `--tiny` and checks its section of the report.
//
// CI: timing

import { spawn } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { describe, expect, it } from 'vitest'
import { argumentsOf } from '../../bench/arguments.ts'
import { scenarios } from '../../bench/scenarios.ts'
import { backendProgram } from '../harness/installed.ts'
import { findSandboxProblem } from '../harness/lab/sandbox.ts'
import { cliPath } from '../support/broker/cli/cli-process.ts'
import { suiteDirectory } from '../support/test-directory.ts'
import { toolsDirectory } from '../support/tools-directory.ts'

const main = fileURLToPath(new URL('../../dist/bench/main.js', import.meta.url))
const timeoutMs = 300_000
const zookeeper = backendProgram('zookeeper')
const minio = backendProgram('minio')
const kafka = backendProgram('kafka')
const kafkaHome = 'path' in kafka ? { KAFKA_HOME: kafka.path } : {}
const zookeeperHome = 'path' in zookeeper ? { ZOOKEEPER_HOME: zookeeper.path } : {}

async function bench(
  root: string,
  ...args: readonly string[]
): Promise<{ code: number; stderr: string }> {
  const where = ['--results', join(root, 'results'), '--docs', join(root, 'docs')]
  const child = spawn(process.execPath, [main, ...args, ...where], {
    env: {
      ...process.env,
      BENCH_DIR: root,
      BENCH_CLI: cliPath,
      // In runs this short, the optimizing compiler only costs CPU time.
      JAVA_TOOL_OPTIONS: '-XX:TieredStopAtLevel=1',
      ...zookeeperHome,
      ...(args.some(name => /^(?:sdk|old-records)$/.test(name)) ? kafkaHome : {}),
      ...(args.includes('windows') && { KAFKA_HOME: join(toolsDirectory, 'kafka/lib') }),
    },
    stdio: ['ignore', 'ignore', 'pipe'],
  })
  let stderr = ''
  child.stderr.on('data', text => {
    stderr += text
  })
  const code = await new Promise<number>(resolve => child.once('close', c => resolve(c ?? -1)))
  return { code, stderr }
}

describe('npm run bench', () => {
  const root = suiteDirectory()

  // `node dist/test/compatibility/kafka/run.js TOOLS speed` covers the comparisons with Kafka.
  const needKafka = ['workloads', 'workloads-settings', 'replicated']
  const isMissing = (name: string): boolean =>
    (name === 'paper-move' && 'skip' in zookeeper) ||
    (name === 'windows' && toolsDirectory === '' && process.env.CI !== 'true') ||
    (name === 'old-records' && 'skip' in kafka) ||
    (['storage', 'mirror'].includes(name) && 'skip' in minio)
  const standalone = scenarios.filter(({ name }) => !needKafka.includes(name))
  // A scenario that is named like its group selects the whole group. It runs last, and `--resume` skips the others.
  const ordered = standalone.toSorted(
    (a, b) => Number(a.name === a.group) - Number(b.name === b.group),
  )
  const lacksSandbox = process.env.CI !== 'true' && findSandboxProblem() !== undefined
  for (const { group, name, title, needsRoot } of ordered)
    it.skipIf(isMissing(name) || (needsRoot && lacksSandbox))(
      `measures ${name} and shows it`,
      async () => {
        const { code, stderr } = await bench(root, '--tiny', '--resume', '--only', name)
        expect(stderr).toContain(`${name}: done`)
        expect(code).toBe(0)
        const page = readFileSync(join(root, `docs/benchmarks/${group}.md`), 'utf8')
        const section = page.split('\n## ').find(part => part.startsWith(title)) ?? ''
        expect(section).toContain('|')
        if (['sdk', 'everyday'].includes(name) && process.env.CI === 'true')
          expect(section).not.toContain('Not run')
        expect(section).not.toMatch(/NaN|undefined|\{plot:|\[object/)
        for (const [, file = ''] of section.matchAll(/\(([^()]*\.svg)\)/g)) {
          const svg = readFileSync(join(root, 'docs/benchmarks', file), 'utf8')
          expect(svg).toMatch(/^<svg .*<\/svg>\n$/s)
          expect(svg).not.toMatch(/NaN|undefined|Infinity/)
        }
        // Only the report is left.
        expect(readdirSync(root).sort()).toEqual(['docs', 'results'])
      },
      timeoutMs,
    )

  it('regenerates the same page from the stored results', async () => {
    const path = join(root, 'docs/benchmarks.md')
    const before = readFileSync(path, 'utf8')
    expect((await bench(root, '--page')).code).toBe(0)
    expect(readFileSync(path, 'utf8')).toBe(before)
  })

  it('skips measured scenarios with --resume', async () => {
    const again = ['--tiny', '--resume', '--only', 'paper-reconfig']
    await bench(root, ...again)
    const { code, stderr } = await bench(root, ...again)
    expect(code).toBe(0)
    expect(stderr).not.toContain('paper-reconfig')
  })

  it('rejects an unknown scenario and lists the known ones', async () => {
    const { code, stderr } = await bench(root, '--only', 'nonsense')
    expect(code).toBe(2)
    expect(stderr).toContain('scale-topics')
  })
})

describe('its arguments', () => {
  it('choose by name and by group', () => {
    const names = (text: string) => argumentsOf(['--only', text], scenarios).chosen.map(s => s.name)
    expect(names('paper')).toHaveLength(3)
    expect(names('paper,paper-striping')).toHaveLength(4)
    expect(names('switch,scale-topics')).toEqual([
      'switch',
      'switch-saturated',
      'switch-disks',
      'scale-topics',
    ])
    expect(argumentsOf([], scenarios).chosen).toEqual(
      scenarios.filter(s => !s.needsRoot && !s.isOptIn),
    )
    expect(argumentsOf(['--list'], scenarios).chosen).toHaveLength(scenarios.length)
  })

  it('override the parameters of the chosen mode', () => {
    const args = ['--only', 'workloads', '--set', 'rounds=1', '--set', 'workloads=keyed:1000,tail']
    const { params } = argumentsOf([...args, '--set', 'partitions=7'], scenarios).chosen[0] ?? {}
    const workloads = ['keyed:1000', 'tail']
    expect(params?.short).toMatchObject({ rounds: 1, workloads, partitions: [7], scale: 1 })
    expect(params?.full).toMatchObject({ rounds: 15 })
  })

  it('are validated', () => {
    expect(() => argumentsOf(['--set', 'what=1'], scenarios)).toThrow('no such parameter')
    expect(() => argumentsOf(['--set', 'rounds=many'], scenarios)).toThrow('a value like 5')
    expect(() => argumentsOf(['--full', '--tiny'], scenarios)).toThrow('not both')
    expect(() => argumentsOf(['--what'], scenarios)).toThrow('--what')
  })
})
