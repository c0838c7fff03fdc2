// Spawns and monitors one node process of `logloom dev`.
//
// Guarantees: the node's log goes to stderr, tagged with its name. If the node fails, its error is printed last, with
// the code, the hint and the command that restarts it.

import { type ChildProcess, spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { shellCommand } from '../../../wire/text/shell-quote.ts'
import { type Failure, formatFailureOf } from '../base/failure.ts'
import { type Format, printStderr } from '../base/output.ts'
import { nodeFlags } from './node-flags.ts'

export interface DevNode {
  readonly node: string
  readonly child: ChildProcess
  /** Resolves with the node's address once it is ready, or with undefined if it exits first. */
  readonly ready: Promise<{ readonly url: string } | undefined>
  /** Resolves once the process has exited and the exit was reported. */
  readonly ended: Promise<void>
}

/** Starts the node. While `stopping` returns true, an exit is expected and not reported. */
export function startNode(
  node: string,
  settings: Readonly<Record<string, string>>,
  format: Format,
  stopping: () => boolean,
): DevNode {
  const script = fileURLToPath(new URL('../../../../broker/cli/logloom.cjs', import.meta.url))
  const args = [...nodeFlags, script, 'start', '--format', 'json', ...flagsOf(settings)]
  const child = spawn(process.execPath, args, {
    stdio: ['ignore', 'pipe', 'pipe'],
    // Ctrl-C in a terminal signals the whole process group, but only this process should react.
    detached: true,
  })
  let failure: Failure | undefined
  let url: string | undefined
  createInterface({ input: child.stderr }).on('line', line => {
    failure = failureIn(line) ?? failure
    if (failureIn(line) === undefined) printStderr(tagLine(node, line))
  })
  const line = new Promise<{ url: string }>(done => {
    createInterface({ input: child.stdout }).once('line', text => {
      const event = JSON.parse(text) as { url: string }
      url = event.url
      done(event)
    })
  })
  const ended = new Promise<void>(done =>
    // 'close' comes after the last line of stderr.
    child.once('close', (code, signal) => {
      if (!stopping()) {
        // Reuse the port, because clients are configured with it.
        const port = url === undefined ? settings['port'] : new URL(url).port
        const restart = commandOf({ ...settings, port: port ?? '0' })
        printStderr(
          formatExit(node, child.pid, signal ?? `exit code ${code}`, failure, restart, format),
        )
      }
      done()
    }),
  )
  return { node, child, ready: Promise.race([line, ended.then(() => undefined)]), ended }
}

function formatExit(
  node: string,
  pid: number | undefined,
  how: string,
  failure: Failure | undefined,
  restart: string,
  format: Format,
): string {
  if (format === 'json') {
    const error = failure === undefined ? {} : { error: failure }
    return `${JSON.stringify({ event: 'ended', node, pid, how, restart, ...error })}\n`
  }
  const reason = failure === undefined ? '' : formatFailureOf(failure, `node ${node}`)
  return `${reason}node ${node} (pid ${pid}) stopped with ${how}; restart it with\n  ${restart}\n`
}

/** Parses an error from a line of output, if it has one. */
function failureIn(line: string): Failure | undefined {
  if (!line.startsWith('{"error":{')) return undefined
  try {
    return (JSON.parse(line) as { error: Failure }).error
  } catch {
    return undefined
  }
}

/** Tags a line with the node's name. JSON lines use `self`, because `node` is already a log field. */
function tagLine(node: string, line: string): string {
  return line.startsWith('{') ? `{"self":"${node}",${line.slice(1)}\n` : `${node}: ${line}\n`
}

function flagsOf(settings: Readonly<Record<string, string>>): readonly string[] {
  return Object.entries(settings).flatMap(([name, value]) => [`--${name}`, value])
}

/** The shell command that restarts the node with the current executable. */
function commandOf(settings: Readonly<Record<string, string>>): string {
  const [node = 'node', script = 'logloom'] = process.argv
  const program = script.endsWith('.cjs') ? [node, script] : [script]
  return shellCommand([...program, 'start', ...flagsOf(settings)])
}
