// Runs the ```console sessions of README.md and docs/. Each page gets its own folder, shell and broker, unless it
// starts a broker itself.
//
// `$ ` starts a command, `\` continues it, and the following lines are its output. Values that vary between runs are
// masked, and `…` matches anything. Background commands may print more than the page shows. ```sh blocks are for
// commands that cannot run here (root, systemd, other machines); only their syntax is checked.

import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import {
  chmodSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, it, type TestContext, vi } from 'vitest'
import { freePort } from '../../bench/free-port.ts'
import { startBroker } from '../../broker/index.ts'
import { cliPath, rootDirectory } from '../broker/cli/cli-process.ts'

interface Block {
  readonly language: string
  readonly text: string
  readonly line: number
}

interface Command {
  readonly text: string
  readonly output: readonly string[]
}

const pages = [
  'README.md',
  ...readdirSync(join(rootDirectory, 'docs'), { recursive: true, encoding: 'utf8' })
    .filter(name => name.endsWith('.md'))
    .map(name => `docs/${name}`),
].map(name => ({ name, blocks: blocksOf(readFileSync(join(rootDirectory, name), 'utf8')) }))

function blocksOf(page: string): readonly Block[] {
  return [...page.matchAll(/^( *)```(\w*)\n([^]*?)^\1```$/gm)].map(match => ({
    language: match[2] ?? '',
    text: (match[3] ?? '').replaceAll(new RegExp(`^${match[1]}`, 'gm'), ''),
    line: page.slice(0, match.index).split('\n').length,
  }))
}

function commandsOf(session: string): readonly Command[] {
  return [...session.matchAll(/^\$ ((?:.*\\\n)*.*)\n((?:(?!\$ ).*\n)*)/gm)].map(
    ([, text = '', output = '']) => ({ text, output: linesOf(output) }),
  )
}

/** Values that vary between runs, and their placeholders. */
const masks: readonly (readonly [RegExp, string])[] = [
  [/\d{4}-\d\d-\d\dT[\d:.]+Z/g, 'TIME'],
  [/\b[\d.]+ (ms|s|seconds?|minutes?)\b/g, 'DURATION'],
  [/\b[\d.]+ ([KMG]i)?B\b/g, 'SIZE'],
  [/\b\d+ entries\b/g, 'N entries'],
  [/\b([\da-f]{64}|[\da-z]{16})\b/g, 'ID'],
  [/"(timestamp|committedAt|lsn|topicId)":\d+/g, '"$1":0'],
  // Log positions.
  [/(\b(?:at|TIME|TAIL|APPLIED|POSITION) +|\bTIME-)\d+/g, '$1N'],
  [/\b\d+\.\.(\d+|\(tail\))/g, 'RANGE'],
  [/\b(pid|data)=\S+/g, '$1=X'],
  [/(127\.0\.0\.1|localhost):\d+/g, '$1:PORT'],
]

/** The lines of the output, masked and without padding. */
function linesOf(output: string): readonly string[] {
  return masks
    .reduce((text, [pattern, mask]) => text.replaceAll(pattern, mask), output)
    .split('\n')
    .map(line => line.replaceAll(/\s+/g, ' ').trim())
    .filter(line => line !== '')
}

/** One shell per page. Each command writes to its own file, which also captures background output. */
class Shell {
  readonly #bash: ChildProcess
  readonly #folder: string
  readonly #closed: Promise<unknown>
  #typed = 0

  constructor(folder: string, port: number) {
    this.#folder = join(folder, '.output')
    for (const name of ['.output', '.bin', 'work']) mkdirSync(join(folder, name))
    const logloom = join(folder, '.bin', 'logloom')
    writeFileSync(logloom, `#!/bin/sh\nexec '${process.execPath}' '${cliPath}' "$@"\n`)
    chmodSync(logloom, 0o755)
    // Suppress curl's progress meter, which it prints when its output is redirected.
    writeFileSync(join(folder, '.curlrc'), 'silent\n')
    this.#bash = spawn('bash', [], {
      cwd: join(folder, 'work'),
      detached: true, // its own process group, so that one signal stops everything
      env: {
        PATH: `${join(folder, '.bin')}:${process.env['PATH']}`,
        HOME: folder,
        TZ: 'UTC',
        AWS_EC2_METADATA_DISABLED: 'true',
        LOGLOOM_PORT: String(port),
        LOGLOOM_DRAIN_MS: '500',
        LOGLOOM_URL: `ws://127.0.0.1:${port}`,
      },
      stdio: ['pipe', 'pipe', 'ignore'],
    })
    this.#closed = new Promise(resolve => this.#bash.once('close', resolve))
    // During cleanup, the shell may exit before its last line is written.
    this.#bash.stdin?.on('error', () => {})
    this.#bash.stdin?.write('trap : TERM\n')
  }

  /** Runs a command and resolves with a function that reads its output. */
  async type(command: string): Promise<() => string> {
    const file = join(this.#folder, String(this.#typed++))
    const prompt = new Promise(resolve => this.#bash.stdout?.once('data', () => resolve(true)))
    this.#bash.stdin?.write(`{ ${command}\n} >'${file}' 2>&1 </dev/null; (s=$?; echo; exit $s)\n`)
    if ((await Promise.race([prompt, this.#closed])) !== true)
      throw new Error(`the shell ended at: ${command}`)
    return () => readFileSync(file, 'utf8')
  }

  /** Sends SIGTERM to the background commands, including the nodes of `logloom dev`, and waits for them. */
  async end(): Promise<void> {
    const { pid, stdin } = this.#bash
    if (pid === undefined) return
    process.kill(-pid, 'SIGTERM')
    stdin?.end('until wait; do :; done\n')
    await this.#closed
  }
}

/** Returns `output` if `shown` matches it, and otherwise `shown`, so that a mismatch prints a diff. */
function expected(shown: readonly string[], output: string): string {
  const text = shown.join('\n')
  const pattern = text.replaceAll(/[\\^$.*+?()[\]{}|]/g, '\\$&').replaceAll('…', '[^]*')
  return new RegExp(`^${pattern}$`).test(output) ? output : text
}

/** Maps the ports from 5640 and 5740 up, which `logloom dev` uses, to this test's ports. */
const portsOf = (command: string, port: number): string =>
  command.replaceAll(/\b5([67]4\d)\b/g, (_, n: string) => String(port + Number(n) - 640))

/** A broker, unless the page starts one, and a shell that ends with the test. */
async function shellFor(
  { onTestFinished }: TestContext,
  startsBroker: boolean,
): Promise<{ shell: Shell; port: number }> {
  const folder = mkdtempSync(join(tmpdir(), 'logloom-sessions-'))
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  const broker = startsBroker
    ? undefined
    : await startBroker({ data: join(folder, 'data'), port: 0 })
  onTestFinished(() => broker?.close())
  const port =
    broker?.port ?? (await freePort([1, 2, 3, 4, 5, 6, 100, 101, 102, 103, 104, 105, 106]))
  const shell = new Shell(folder, port)
  onTestFinished(() => shell.end())
  return { shell, port }
}

const [readme, ...manual] = pages
  .map(({ name, blocks }) => ({
    name,
    sessions: blocks.filter(({ language }) => language === 'console').map(({ text }) => text),
  }))
  .filter(({ sessions }) => sessions.length > 0)

async function typePage({ sessions }: { sessions: readonly string[] }, test: TestContext) {
  const startsBroker = sessions.some(text => /^\$ logloom (start|dev)\b/m.test(text))
  const { shell, port } = await shellFor(test, startsBroker)
  for (const session of sessions) await check(session, shell, port)
}

/** Longer than `health --wait 30` and the wait for background output, so that their errors are reported. */
const pageMs = 180_000

// Pages run concurrently because they mostly wait. The README runs alone because it generates load.
it.concurrent.for(manual)('the sessions of $name', { timeout: pageMs }, typePage)
it.for([readme ?? { sessions: [] }])('the sessions of README.md', { timeout: pageMs }, typePage)

async function check(session: string, shell: Shell, port: number): Promise<void> {
  const typed: { text: string; shown: readonly string[]; output: () => string }[] = []
  for (const { text, output: shown } of commandsOf(session))
    typed.push({ text, shown, output: await shell.type(portsOf(text, port)) })
  expect(typed, session).not.toEqual([])

  const background = typed.filter(({ text }) => text.endsWith('&'))
  const compare = (): void => {
    const backgroundLines = new Set(background.flatMap(({ output }) => linesOf(output())))
    for (const { text, shown, output } of typed) {
      const own = shown.filter(line => !backgroundLines.has(line))
      const all = text.endsWith('&') ? '' : linesOf(output()).join('\n')
      const message = `the background commands printed: ${[...backgroundLines].join('\n')}`
      expect(`$ ${text}\n${all}`, message).toBe(`$ ${text}\n${expected(own, all)}`)
    }
  }
  // Background output can arrive later.
  if (background.length > 0) await vi.waitFor(compare, { timeout: 120_000, interval: 50 })
  else compare()
}

it('the commands of the first screen of README.md work in their order', async test => {
  const { shell } = await shellFor(test, false)
  const [setUp, start] = pages.find(({ name }) => name === 'README.md')?.blocks ?? []
  expect(setUp?.text).toMatch(/^npm ci && npm start .*\nnpm ci && npm test /)
  const commands = /^npx logloom health[^]*/m.exec(start?.text ?? '')?.[0] ?? ''
  const output = await shell.type(`set -e\n${commands.replaceAll('npx ', '')}`)
  expect(output()).toMatch(/STATUS +ok[^]*produced 1 record\b[^]*^hello$/m)
})

describe('blocks of code', () => {
  const all = pages.flatMap(({ name, blocks }) => blocks.map(block => ({ name, ...block })))

  it.each(all.filter(({ language }) => ['sh', 'bash'].includes(language)))(
    'the commands in $name, line $line, are well formed',
    ({ text }) => {
      const { stderr } = spawnSync('bash', ['-n'], { input: text, encoding: 'utf8' })
      expect(stderr).toBe('')
    },
  )

  // ```text is the help of the command line, which has a test of its own.
  it('with a prompt are sessions', () => {
    const others = all.filter(
      ({ language, text }) => !['console', 'text'].includes(language) && /^\$ /m.test(text),
    )
    expect(others.map(({ name, line }) => `${name}:${line}`)).toEqual([])
  })
})
