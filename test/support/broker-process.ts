// Runs a broker as users do: through the CLI, in its own process and data directory.

import { spawn } from 'node:child_process'
import { join } from 'node:path'
import { type BrokerProcess, type LaunchOptions, launchBroker } from '../harness/broker.ts'
import { rootDirectory } from '../repo/sources.ts'

/** Tests use a single-file bundle, which starts faster (test/support/broker/cli/one-file.ts). */
export const cliPath =
  process.env['LOGLOOM_TEST_CLI'] ?? join(rootDirectory, 'broker/cli/logloom.cjs')
/** 20,000 US flights of 2001: US Bureau of Transportation Statistics (public domain), as sampled by Vega datasets. */
export const flightsPath = join(rootDirectory, 'test/fixtures/flights.ndjson.gz')

export type { BrokerProcess }

export type StartOptions = Omit<LaunchOptions, 'cli'> & Partial<LaunchOptions>

/** Like {@link launchBroker}, by default with this build's CLI. */
export function startBrokerProcess(options: StartOptions): Promise<BrokerProcess> {
  return launchBroker({ ...options, cli: options.cli ?? cliPath })
}

export interface CommandResult {
  readonly code: number | string
  readonly stdout: string
  readonly stderr: string
}

/** Runs one CLI command to completion. */
export async function runCli(
  args: readonly string[],
  input?: AsyncIterable<string>,
): Promise<CommandResult> {
  const child = spawn(process.execPath, [cliPath, ...args], { stdio: ['pipe', 'pipe', 'pipe'] })
  let stdout = ''
  let stderr = ''
  child.stdout.on('data', chunk => {
    stdout += String(chunk)
  })
  child.stderr.on('data', chunk => {
    stderr += String(chunk)
  })
  const exited = new Promise<number | string>(resolve => {
    child.once('close', (code, signal) => resolve(code ?? signal ?? 'unknown'))
  })
  if (input !== undefined) {
    for await (const chunk of input)
      if (!child.stdin.write(chunk))
        await new Promise(resolve => child.stdin.once('drain', resolve))
  }
  child.stdin.end()
  return { code: await exited, stdout, stderr }
}
