// The programs that the tests of this folder use, from `test/compatibility/kafka/setup.sh $LOGLOOM_TEST_TOOLS/kafka`.

import { join } from 'node:path'
import { rootDirectory } from '../../repo/sources.ts'
import { toolsDirectory } from '../../support/tools-directory.ts'
import { type RunOptions, run } from '../kafka/process.ts'

export const hasTools = toolsDirectory !== ''
export const tools = join(toolsDirectory, 'kafka')
export const folder = join(rootDirectory, 'test/compatibility/registry')
export const python = join(tools, 'venv/bin/python')
export const protoc = [python, '-m', 'grpc_tools.protoc']

/** @throws if the program fails */
export async function outputOf(command: readonly string[], options?: RunOptions): Promise<string> {
  const { code, out, err } = await run(command, { timeoutMs: 300_000, ...options })
  if (code !== 0) throw new Error(`${command.join(' ')} exited with ${code}:\n${err.slice(-4000)}`)
  return out
}
