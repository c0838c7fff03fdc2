// Runs a `logloom` command in its own process, as an operator does.

import { execFile } from 'node:child_process'
import { promisify } from 'node:util'

/** `cli` is the path of `logloom.cjs`. @returns its stdout @throws with its stderr, unless it exits with 0 */
export async function runCommand(cli: string, args: readonly string[]): Promise<string> {
  try {
    return (await promisify(execFile)(process.execPath, [cli, ...args])).stdout
  } catch (cause) {
    const { stderr, message } = cause as Error & { readonly stderr?: string }
    throw new Error(stderr?.trim() || message, { cause })
  }
}
