// Runs a test process in its own process group, so that a timeout or Ctrl-C also ends the brokers that it has started.

import { spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Command } from './target.ts'

export interface ProcessOptions {
  readonly env?: Readonly<Record<string, string>>
  /** Stops the process. */
  readonly signal?: AbortSignal
}

export interface Exit {
  /** Null if a signal ended the process, or if it did not start. */
  readonly code: number | null
  /** The end of its stdout and stderr. */
  readonly output: string
  readonly seconds: number
}

/** A line of stdout with this prefix is printed at once. */
export const failingPrefix = 'failing: '

/** Only detects hangs. */
const timeoutMs = 45 * 60_000
const stopTimeoutMs = 10_000
const outputLengthMax = 30_000

export async function runProcess(
  [program, ...args]: Command,
  { env, signal }: ProcessOptions,
): Promise<Exit> {
  const startMs = performance.now()
  const child = spawn(program, args, {
    env: { ...process.env, ...env },
    stdio: ['ignore', 'pipe', 'pipe'],
    detached: true,
  })
  let output = ''
  const append = (text: string): void => {
    output = (output + text).slice(-outputLengthMax)
  }
  for (const stream of [child.stdout, child.stderr]) stream.setEncoding('utf8').on('data', append)
  createInterface(child.stdout).on('line', line => {
    if (line.startsWith(failingPrefix)) console.log(line)
  })

  let killTimer: NodeJS.Timeout | undefined
  const stop = (): void => {
    signalGroup(child.pid, 'SIGTERM')
    killTimer ??= setTimeout(() => signalGroup(child.pid, 'SIGKILL'), stopTimeoutMs)
  }
  const hangTimer = setTimeout(() => {
    append(`\nFAILED: it did not end within ${timeoutMs / 60_000} minutes\n`)
    stop()
  }, timeoutMs)
  if (signal?.aborted === true) stop()
  signal?.addEventListener('abort', stop)

  const closed = new Promise(resolve => child.once('close', resolve))
  const code = await new Promise<number | null>(resolve => {
    child.once('exit', resolve).once('error', error => {
      append(String(error))
      resolve(null)
    })
  })
  const seconds = (performance.now() - startMs) / 1000
  signal?.removeEventListener('abort', stop)
  for (const timer of [hangTimer, killTimer]) clearTimeout(timer)
  // A process that it has left behind would slow down later tests, and keep the pipes open.
  signalGroup(child.pid, 'SIGKILL')
  await Promise.race([closed, sleep(stopTimeoutMs, undefined, { ref: false })])
  for (const stream of [child.stdout, child.stderr]) stream.destroy()
  return { code, output, seconds }
}

function signalGroup(pid: number | undefined, name: NodeJS.Signals): void {
  try {
    if (pid !== undefined) process.kill(-pid, name)
  } catch (error) {
    // The group has no process left.
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error
  }
}
