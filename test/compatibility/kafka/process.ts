// Runs an external program and collects its output and exit code.

import { spawn } from 'node:child_process'

export interface ProcessResult {
  readonly code: number | null
  readonly out: string
  readonly err: string
}

export interface RunOptions {
  readonly input?: string
  readonly cwd?: string
  readonly env?: Readonly<Record<string, string>>
  /** After this time the program is killed, and its code is null. */
  readonly timeoutMs?: number
}

export function run(command: readonly string[], options: RunOptions = {}): Promise<ProcessResult> {
  const { cwd, env, input, timeoutMs = 60_000 } = options
  const [program = '', ...args] = command
  return new Promise((resolve, reject) => {
    const child = spawn(program, args, {
      ...(cwd === undefined ? {} : { cwd }),
      env: { ...process.env, ...env },
      timeout: timeoutMs,
      killSignal: 'SIGKILL',
    })
    let out = ''
    let err = ''
    child.stdout.on('data', (piece: Buffer) => void (out += piece.toString()))
    child.stderr.on('data', (piece: Buffer) => void (err += piece.toString()))
    child.once('error', reject)
    child.once('close', code => resolve({ code, out, err }))
    child.stdin.on('error', () => {})
    child.stdin.end(input ?? '')
  })
}
