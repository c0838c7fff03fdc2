// Runs the built CLI on a pseudo-terminal, which util-linux's `script` provides.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { expect, onTestFinished } from 'vitest'
import { shellCommand } from '../../../../wire/text/shell-quote.ts'
import { temporaryDirectory } from '../../test-directory.ts'
import { cliPath } from './cli-process.ts'

export interface Terminal {
  /** Types `keys`, and waits until the output since then matches. @returns that output */
  type(keys: string, expected: RegExp): Promise<string>
  /** The exit code and all output. */
  readonly exited: Promise<{ readonly code: number; readonly screen: string }>
}

export function openTerminal(args: readonly string[]): Terminal {
  const command = `exec ${shellCommand([process.execPath, cliPath, ...args])}`
  const child = spawn('script', ['--quiet', '--return', '--command', command, '/dev/null'], {
    env: { PATH: process.env['PATH'], TERM: 'xterm', XDG_CONFIG_HOME: temporaryDirectory() },
  })
  onTestFinished(() => void child.kill())
  let screen = ''
  child.stdout.setEncoding('utf8').on('data', (text: string) => (screen += text))
  return {
    exited: once(child, 'close').then(([code]) => ({ code: code as number, screen })),
    type: async (keys, expected) => {
      const from = keys === '' ? 0 : screen.length
      child.stdin.write(keys)
      await expect.poll(() => screen.slice(from), { timeout: 50_000 }).toMatch(expected)
      return screen.slice(from)
    },
  }
}
