// A reader's terminal, in a project that has logloom installed.

import { type ChildProcess, spawn } from 'node:child_process'
import { chmodSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { cliPath, rootDirectory } from '../support/broker/cli/cli-process.ts'

/** One shell per page. Each command writes to its own file, which also captures background output. */
export class Shell {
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
    // The real npx would add its own startup time to each command, and could download a package.
    writeFileSync(join(folder, '.bin', 'npx'), '#!/bin/sh\nexec "$@"\n', { mode: 0o755 })
    mkdirSync(join(folder, 'node_modules'))
    symlinkSync(rootDirectory, join(folder, 'node_modules', 'logloom'))
    symlinkSync(
      join(rootDirectory, 'node_modules/@duckdb'),
      join(folder, 'node_modules', '@duckdb'),
    )
    // Suppress curl's progress meter, which it prints when its output is redirected.
    writeFileSync(join(folder, '.curlrc'), 'silent\n')
    this.#bash = spawn('bash', [], {
      cwd: join(folder, 'work'),
      detached: true, // its own process group, so that one signal stops everything
      env: {
        PATH: `${join(folder, '.bin')}:${join(rootDirectory, 'node_modules/.bin')}:${process.env['PATH']}`,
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

  /** The working directory. */
  get cwd(): string {
    return join(this.#folder, '../work')
  }

  /** Writes a file into the working directory. */
  save(name: string, text: string): void {
    writeFileSync(join(this.cwd, name), text)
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
