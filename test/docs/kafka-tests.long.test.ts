// Runs the samples of docs/develop/kafka-tests.md as they are written, in a project that has logloom installed.
//
// Areas: docs/develop, broker/kafka

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { launcherPath, rootDirectory } from '../support/broker/cli/cli-process.ts'
import { readPages } from '../support/docs/pages.ts'
import { temporaryDirectory } from '../support/test-directory.ts'

const tools = process.env['LOGLOOM_TEST_DOCS']
const isSkipped = tools === undefined && process.env['CI'] !== 'true'
const blocks = readPages().find(({ name }) => name === 'docs/develop/kafka-tests.md')?.blocks ?? []
/** Stands in for Maven or Gradle. */
const junit = `javac -J-XX:TieredStopAtLevel=1 -proc:none -cp '${tools}/lib/*' -d "$HOME" OrdersTest.java &&
  java -XX:TieredStopAtLevel=1 -cp "${tools}/lib/*:$HOME" org.junit.platform.console.ConsoleLauncher execute -c OrdersTest`

function createProject(): string {
  const project = temporaryDirectory()
  const modules = join(project, 'node_modules')
  mkdirSync(join(modules, '.bin'), { recursive: true })
  symlinkSync(launcherPath, join(modules, '.bin/logloom'))
  symlinkSync(rootDirectory, join(modules, 'logloom'))
  symlinkSync(join(rootDirectory, 'node_modules/kafkajs'), join(modules, 'kafkajs'))
  return project
}

function isGroupRunning(pid: number): boolean {
  try {
    return process.kill(-pid, 0)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ESRCH') return false
    throw error
  }
}

it.skipIf(isSkipped).each([
  ['js', /^(#|ℹ) pass 1$/m],
  ['python', / 1 passed /],
  ['java', / 1 tests successful /],
])(
  'the %s sample passes, and leaves no process or file (needs LOGLOOM_TEST_DOCS)',
  async (language, summary) => {
    const project = createProject()
    const index = blocks.findIndex(each => each.language === language)
    const [sample, next] = blocks.slice(index)
    const file = /^(?:\/\/|#) (\S+)\n/.exec(sample?.text ?? '')?.[1] as string
    writeFileSync(join(project, file), sample?.text ?? '')
    const child = spawn('sh', ['-c', `exec 2>&1; ${next?.language === 'sh' ? next.text : junit}`], {
      cwd: project,
      detached: true,
      env: {
        PATH: `${tools}/venv/bin:${dirname(process.execPath)}:${process.env['PATH']}`,
        HOME: temporaryDirectory(),
        PYTHONDONTWRITEBYTECODE: '1',
        PYTEST_ADDOPTS: '-p no:cacheprovider',
      },
    })
    const pid = child.pid as number
    onTestFinished(() => void (isGroupRunning(pid) && process.kill(-pid, 'SIGKILL')))
    let output = ''
    child.stdout.setEncoding('utf8').on('data', (text: string) => (output += text))
    const [code] = (await once(child, 'exit')) as [number]
    expect(isGroupRunning(pid)).toBe(false)
    await expect.poll(() => output).toMatch(summary)
    expect(code, output).toBe(0)
    expect(readdirSync(project).sort()).toEqual(['node_modules', file].sort())
  },
)
