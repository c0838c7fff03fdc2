// Calls the methods of an object in a child process: one JSON array per line on its stdin, and one response per line on
// its stdout. Any error ends the child.

import { createInterface } from 'node:readline'
import { type ProcessOptions, scriptOf, startProcess } from '../../test/harness/processes.ts'

type Methods<T> = { readonly [Name in keyof T]: (...args: never[]) => unknown }

export interface Remote<T extends Methods<T>> {
  readonly pid: number
  /** Arguments and results are JSON. Calls must not overlap. @throws with the process's error if it fails */
  call<Name extends keyof T>(
    name: Name,
    ...args: Parameters<T[Name]>
  ): Promise<Awaited<ReturnType<T[Name]>>>
  /** Idempotent. */
  stop(): Promise<void>
}

/**
 * Resolves once the script has called {@link serveCalls}.
 * @param script relative to `dist/`; it gets `argument` as JSON
 */
export async function startRemote<T extends Methods<T>>(
  script: string,
  argument: unknown,
  options?: ProcessOptions,
): Promise<Remote<T>> {
  const child = startProcess(scriptOf(script), [JSON.stringify(argument)], options)
  await child.line()
  return {
    pid: child.pid,
    call: async (name, ...args) => {
      child.writeLine(JSON.stringify([name, ...args]))
      return JSON.parse(await child.line()).result
    },
    stop: () => child.stop(),
  }
}

/** The child's side. It exits at the end of its stdin. */
export async function serveCalls<T extends Methods<T>>(target: T): Promise<never> {
  process.stdout.write('ready\n')
  for await (const line of createInterface({ input: process.stdin })) {
    const [name, ...args] = JSON.parse(line) as [keyof T, ...unknown[]]
    const result: unknown = await Reflect.apply(target[name], target, args)
    process.stdout.write(`${JSON.stringify({ result })}\n`)
  }
  process.exit()
}
