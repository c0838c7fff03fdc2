// Starts, reads and stops the child processes of benchmarks and tests. The remaining ones are killed on exit, and those
// of `startProcess` also exit when their parent dies (preload/with-parent.ts).

import { type ChildProcess, spawn } from 'node:child_process'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath, pathToFileURL } from 'node:url'

export interface LaunchedProcess {
  readonly child: ChildProcess
  readonly pid: number
  /** Resolves with the exit code, or the signal's name. */
  readonly exited: Promise<number | string>
  /** The last megabyte of stderr. */
  readonly stderr: () => string
  /** Polls until the server is ready. @throws with the tail of stderr if it exits first, or takes two minutes */
  untilReady(isReady: () => Promise<boolean>, intervalMs?: number): Promise<void>
  /** The next line of stdout. @throws with the tail of stderr if the process exits first */
  line(): Promise<string>
  /** Writes a line to stdin. */
  writeLine(line: string): void
  /** Stops the process and waits for it to exit. Idempotent. */
  stop(signal?: NodeJS.Signals): Promise<void>
}

export interface ProcessOptions {
  /** Node's own flags. */
  readonly flags?: readonly string[]
  readonly env?: Readonly<Record<string, string>>
  /** Modules that a Node process loads before its script, by URL. */
  readonly preload?: readonly string[]
}

/** The repository, whether this file runs from the sources or from `dist/`. */
export const thisCheckout = fileURLToPath(new URL('../../', import.meta.url)).replace(
  /\/dist\/$/,
  '/',
)

/** The compiled file at `path`, which is relative to the repository. */
export const scriptOf = (path: string): string => join(thisCheckout, 'dist', path)

/** For `preload`: see the modules in preload/. */
export const withParent = pathToFileURL(scriptOf('test/harness/preload/with-parent.js')).href
export const withEmulatedDisks = pathToFileURL(scriptOf('test/harness/preload/disks.js')).href

const running = new Set<ChildProcess>()
process.once('exit', killAll)

/** Kills all remaining processes of an abandoned scenario. */
export function killAll(): void {
  for (const child of running) child.kill('SIGKILL')
}

/** Default flags, for clients. Brokers run with the CLI's flags. */
const clientFlags = ['--initial-old-space-size=256']
const stopTimeoutMs = 5000
const startTimeoutMs = 120_000
const stderrBytesMax = 1_000_000
const errorBytesMax = 2000

/** The uncaught error's line in `stderr`, or else the whole text. */
function reasonIn(stderr: string): string {
  return /^(?:\w*Error.*)$/m.exec(stderr)?.[0] ?? stderr.trim()
}

/** Runs a script with Node. */
export function startProcess(
  script: string,
  args: readonly string[],
  { env = {}, preload = [], flags = clientFlags }: ProcessOptions = {},
): LaunchedProcess {
  const imports = [withParent, ...preload].flatMap(url => ['--import', url])
  return startProgram(process.execPath, [...flags, ...imports, script, ...args], { env })
}

/** Runs any program. */
export function startProgram(
  program: string,
  args: readonly string[],
  { env = {} }: ProcessOptions = {},
): LaunchedProcess {
  const child = spawn(program, args, {
    stdio: ['pipe', 'pipe', 'pipe'],
    env: {
      ...process.env,
      AWS_EC2_METADATA_DISABLED: 'true',
      BENCH_PARENT: String(process.pid),
      ...env,
    },
  })
  running.add(child)
  let stderr = ''
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    stderr = (stderr + text).slice(-stderrBytesMax)
  })
  // Ignore write errors to a dead process; `line` reports its exit.
  child.stdin.on('error', () => {})
  const reader = createInterface({ input: child.stdout })
  const lines = reader[Symbol.asyncIterator]()
  const exited = new Promise<number | string>(resolve => {
    const onExit = (status: number | string): void => {
      running.delete(child)
      resolve(status)
    }
    child.once('exit', (code, signal) => onExit(code ?? signal ?? 'unknown'))
    child.once('error', error => onExit(error.message))
  })
  const failure = (problem: string): Error =>
    new Error(`${args.join(' ').slice(-120)} ${problem}: ${reasonIn(stderr.slice(-errorBytesMax))}`)
  return {
    child,
    pid: child.pid ?? -1,
    exited,
    stderr: () => stderr,
    untilReady: async (isReady, intervalMs = 50) => {
      // A server's output is not read, and a full pipe would block it.
      reader.close()
      child.stdout.resume()
      for (
        const deadline = performance.now() + startTimeoutMs;
        !(await isReady());
        await sleep(intervalMs)
      ) {
        if (!running.has(child)) throw failure(`exited with ${await exited}`)
        if (performance.now() > deadline) throw failure(`was not ready after ${startTimeoutMs} ms`)
      }
    },
    line: async () => {
      const { value, done } = await lines.next()
      if (done !== true) return value
      throw failure(`exited with ${await exited}`)
    },
    writeLine: line => {
      child.stdin.write(`${line}\n`)
    },
    stop: async (signal = 'SIGTERM') => {
      if (!running.has(child)) return
      child.kill(signal)
      const killer = setTimeout(() => child.kill('SIGKILL'), stopTimeoutMs)
      await exited
      clearTimeout(killer)
    },
  }
}
