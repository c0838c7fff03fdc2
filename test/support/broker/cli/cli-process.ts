// Runs the built CLI in child processes.
//
// Guarantees: processes are killed after each test, even if it fails. The caller's LOGLOOM_* variables are not
// inherited.

import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { onTestFinished } from 'vitest'
import { freePort } from '../../../harness/free-port.ts'
import { temporaryDirectory } from '../../test-directory.ts'

export const rootDirectory = fileURLToPath(new URL('../../../../', import.meta.url))
/** The launcher that users run. */
export const launcherPath = join(rootDirectory, 'broker/cli/logloom.cjs')
/** The faster bundle from one-file.ts if there is one, otherwise the launcher. */
export const cliPath = process.env['LOGLOOM_TEST_CLI'] ?? launcherPath

export interface CommandResult {
  /** The exit code, or the signal that ended it. */
  readonly code: number | string
  readonly stdout: string
  readonly stderr: string
}

export interface CommandOptions {
  readonly input?: string | Uint8Array
  readonly env?: Readonly<Record<string, string>>
  readonly cwd?: string
  /** The launcher of another release. */
  readonly cli?: string
}

export interface RunningCommand {
  readonly child: ChildProcessWithoutNullStreams
  readonly pid: number
  readonly exited: Promise<CommandResult>
  stdout(): string
  stderr(): string
  /** Resolves once the output so far satisfies `found`. @throws with the output if the command exits first */
  until(found: (stdout: string, stderr: string) => boolean): Promise<void>
}

/** Starts `logloom` and leaves it running. */
export function start(args: readonly string[], o: CommandOptions = {}): RunningCommand {
  return startCommand([process.execPath, o.cli ?? cliPath, ...args], o)
}

/** Like {@link start}, for any program. */
export function startCommand(
  [program = '', ...args]: readonly string[],
  o: Omit<CommandOptions, 'cli'>,
): RunningCommand {
  const env = Object.fromEntries(
    Object.entries(process.env).filter(([name]) => !name.startsWith('LOGLOOM_')),
  )
  const child = spawn(program, args, {
    cwd: o.cwd ?? tmpdir(),
    env: { ...env, ...o.env },
  })
  let stdout = ''
  let stderr = ''
  let isOver = false
  const wakers = new Set<() => void>()
  const wake = (): void => {
    for (const waker of wakers) waker()
  }
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    stdout += text
    wake()
  })
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    stderr += text
    wake()
  })
  // The command may end before it has read everything.
  child.stdin.on('error', () => {})
  if (o.input !== undefined) child.stdin.end(o.input)
  const exited = new Promise<CommandResult>(resolve => {
    child.once('close', (code, signal) => {
      isOver = true
      resolve({ code: code ?? signal ?? 'unknown', stdout, stderr })
      wake()
    })
  })
  onTestFinished(async () => {
    child.kill('SIGKILL')
    await exited
  })
  const until = (found: (stdout: string, stderr: string) => boolean): Promise<void> => {
    return new Promise((resolve, reject) => {
      const look = (): void => {
        const isFound = found(stdout, stderr)
        if (!isFound && !isOver) return
        wakers.delete(look)
        if (isFound) resolve()
        else reject(new Error(`${args.join(' ')} ended early\n${stdout}\n${stderr}`))
      }
      wakers.add(look)
      look()
    })
  }
  return {
    child,
    pid: child.pid ?? 0,
    exited,
    stdout: () => stdout,
    stderr: () => stderr,
    until,
  }
}

/** Runs `logloom` to completion. stdin is empty by default. */
export function run(args: readonly string[], o: CommandOptions = {}): Promise<CommandResult> {
  return start(args, { input: '', ...o }).exited
}

export interface BrokerUnderTest extends RunningCommand {
  readonly url: string
  readonly port: number
  readonly data: string
  /** Runs a client command against this broker. */
  run(args: readonly string[], o?: CommandOptions): Promise<CommandResult>
  stop(signal?: NodeJS.Signals): Promise<CommandResult>
}

export interface BrokerOptions extends CommandOptions {
  readonly data?: string
  readonly port?: number
  readonly args?: readonly string[]
}

/** Starts `logloom start` and waits until it is ready. */
export async function startBroker(o: BrokerOptions = {}): Promise<BrokerUnderTest> {
  const data = o.data ?? join(temporaryDirectory(), 'data')
  const port = String(o.port ?? (await freePort()))
  const args = ['start', '--data', data, '--port', port, '--format', 'json', ...(o.args ?? [])]
  const command = start(args, { input: '', ...o })
  await command.until(stdout => stdout.includes('\n'))
  const ready = JSON.parse(command.stdout().split('\n')[0] ?? '') as { url: string; data: string }
  const { url } = ready
  return {
    ...command,
    url,
    port: Number(new URL(url).port),
    data,
    run: (args, options) => run([...args, '--url', url], options),
    stop: signal => {
      process.kill(command.pid, signal ?? 'SIGTERM')
      return command.exited
    },
  }
}

/** Non-empty lines. */
export function linesOf(text: string): readonly string[] {
  return text.split('\n').filter(line => line !== '')
}

/** The code of the error that a command has printed as JSON. */
export function codeOf(stderr: string): string {
  const line = linesOf(stderr).find(each => each.startsWith('{"error"')) ?? '{"error":{}}'
  return (JSON.parse(line) as { error: { code: string } }).error.code
}

/** 60 records with keys, for `produce -K :`. */
export const recordsInput = Array.from({ length: 60 }, (_, i) => `k${i}:v${i}\n`).join('')

/** A broker with these records in topic `t`. */
export async function brokerWithRecords(
  partitions: number,
): Promise<Awaited<ReturnType<typeof startBroker>>> {
  const broker = await startBroker()
  await broker.run(['topic', 'create', 't', '--partitions', String(partitions)])
  await broker.run(['produce', 't', '-K', ':'], { input: recordsInput })
  return broker
}
