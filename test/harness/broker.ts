// Runs a broker as users do, for benchmarks and tests: through the CLI, in its own process and data directory.

import { nodeFlags } from '../../broker/cli/start/node-flags.ts'
import { type LaunchedProcess, type ProcessOptions, startProgram } from './processes.ts'

export interface BrokerProcess extends LaunchedProcess {
  readonly url: string
  /** Signals the broker itself, also under a wrapper, and resolves like `exited`. */
  kill(signal: NodeJS.Signals): Promise<number | string>
}

export interface LaunchOptions extends Pick<ProcessOptions, 'env' | 'preload'> {
  /** The path of `logloom.cjs`. */
  readonly cli: string
  readonly data: string
  /** Default: a free one. */
  readonly port?: number
  readonly args?: readonly string[]
  /** A command prefix for `node …`, such as `['strace', '-f', …]`. */
  readonly wrapper?: readonly string[]
}

/** Runs `logloom start` and waits for its ready line. @throws with stderr if it exits first */
export async function launchBroker(options: LaunchOptions): Promise<BrokerProcess> {
  const { cli, data, port = 0, args = [], wrapper = [], preload = [] } = options
  const node = [process.execPath, ...nodeFlags, ...preload.flatMap(url => ['--import', url])]
  const start = ['start', '--data', data, '--port', String(port), '--format', 'json']
  const [program = '', ...rest] = [...wrapper, ...node, cli, ...start, ...args]
  const started = startProgram(program, rest, options)
  const { child, exited, stderr } = started
  let line = ''
  try {
    while (!line.includes('"ready"')) line = await started.line()
  } catch (cause) {
    throw new Error(`broker exited with ${await exited} before it was ready: ${stderr()}`, {
      cause,
    })
  }
  const ready = JSON.parse(line) as { readonly url: string; readonly pid: number }
  return {
    ...started,
    ...ready,
    kill: signal => {
      if (child.exitCode === null && child.signalCode === null) process.kill(ready.pid, signal)
      return exited
    },
  }
}
