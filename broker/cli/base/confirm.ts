// Asks for confirmation on the terminal.

import { createInterface } from 'node:readline'
import { isatty } from 'node:tty'
import { printStderr } from './output.ts'

export function canPrompt(): boolean {
  return isatty(0) && isatty(2)
}

export const isYes = (answer: string): boolean => /^y(es)?$/i.test(answer.trim())

/** True only for `y` or `yes`. The terminal stays in line mode, so Ctrl-C ends the process as usual. */
export async function confirm(question: string): Promise<boolean> {
  printStderr(`${question} [y/N] `)
  const lines = createInterface({ input: process.stdin, terminal: false })
  try {
    for await (const line of lines) return isYes(line)
    printStderr('\n')
    return false
  } finally {
    lines.close()
  }
}
