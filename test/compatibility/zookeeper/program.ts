// Long-running child processes and their temporary directories. Both are gone when this process exits.

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { createDirectory, removeDirectorySync } from '../../support/temp-directory.ts'

/** For short runs, in which the optimizing compiler only costs CPU time. */
export const java = ['java', '-XX:+UseSerialGC', '-XX:TieredStopAtLevel=1', '-XX:-UsePerfData']

const outputLengthMax = 4000

const root = createDirectory()
const running = new Set<ChildProcess>()
process.once('exit', () => {
  for (const child of running) child.kill('SIGKILL')
  removeDirectorySync(root)
})

/** Creates a directory that is removed when this process exits. */
export const makeDirectory = (): string => createDirectory(root)

export interface Program {
  /** Receives the lines of stdout and stderr. */
  onLine(listener: (line: string) => void): void
  /** Resolves when the program has exited and its output has been read. */
  readonly exited: Promise<unknown>
  /** @throws with the end of its output if the program has exited */
  assertRunning(): void
  kill(): Promise<void>
}

/** Starts a program that does not outlive this process. */
export function startProgram(
  [program = '', ...args]: readonly string[],
  env: Readonly<Record<string, string>> = {},
): Program {
  const child = spawn(program, args, {
    cwd: root,
    env: { ...process.env, ...env },
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  running.add(child)
  const exited = once(child, 'close').finally(() => running.delete(child))
  const readers = [child.stdout, child.stderr].map(input => createInterface({ input }))
  const onLine = (listener: (line: string) => void): void => {
    for (const reader of readers) reader.on('line', listener)
  }
  let output = ''
  onLine(line => (output = `${output}\n${line}`.slice(-outputLengthMax)))
  return {
    onLine,
    exited,
    assertRunning: () => {
      if (!running.has(child))
        throw new Error(`${program} exited with ${child.signalCode ?? child.exitCode}: ${output}`)
    },
    kill: async () => {
      child.kill('SIGKILL')
      await exited
    },
  }
}
