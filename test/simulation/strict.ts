// Strict error and progress checks for all scenarios. Each call lists the error codes that it may get, and any other
// error fails the seed, even if the caller or the product catches it afterwards.

import type { BrokerLogger } from '../../broker/core/host/logger.ts'
import { InvariantError } from './log-model.ts'
import { Process, StalledError, type World } from './world.ts'

/** Values of an error's `code`, or the `name` of an error without a code. */
export type Codes = readonly (string | number)[]

/**
 * The warnings and errors that may be logged, by the start of their message, each with the values that its `code` field
 * may have. An empty list, or `undefined` in it, is for a line without that field.
 */
export type LogLines = Readonly<Record<string, readonly (Codes[number] | undefined)[]>>

const pollMs = 20
/** Errors that indicate a bug, even as the cause of an expected error. */
const bugErrors = [TypeError, RangeError, ReferenceError, InvariantError]

export class Strict {
  private readonly world: World
  private readonly reached: (state: string) => void

  constructor(world: World, reached: (state: string) => void) {
    this.world = world
    this.reached = reached
  }

  /** Returns the result of `work`, or undefined if it fails with one of the codes. See {@link expect}. */
  async call<T>(name: string, codes: Codes, work: () => T | Promise<T>): Promise<T | undefined> {
    try {
      return await work()
    } catch (error) {
      this.expect(name, codes, error)
      return undefined
    }
  }

  /** Counts an error or a rejected decision as the state "NAME CODE". Fails the seed and throws if it is not listed. */
  expect(name: string, codes: Codes, error: unknown): void {
    const failure = this.check(name, codes, error)
    if (failure !== undefined) throw failure
  }

  /** Like {@link expect}, for an `onError` or `onFatal` option. It does not throw into the product. */
  handler(name: string, codes: Codes): (error: unknown) => void {
    return error => void this.check(name, codes, error)
  }

  /** A logger that fails the seed at any other warning or error. */
  logger(lines: LogLines): BrokerLogger {
    const write = (fields: { readonly code?: string }, message: string): void => {
      const { code } = fields
      const [start, codes] = Object.entries(lines).find(([key]) => message.startsWith(key)) ?? []
      const isListed = codes?.includes(code) || (code === undefined && codes?.length === 0)
      if (isListed) this.reached(`logged: ${start} ${code ?? ''}`.trimEnd())
      else this.world.fail(new InvariantError(`logged "${message}" ${JSON.stringify(fields)}`))
    }
    return { info: () => {}, warn: write, error: write }
  }

  /** Waits for `work`. @throws StalledError after `boundMs` of simulated time */
  within<T>(name: string, boundMs: number, work: Promise<T>): Promise<T> {
    const timeout = new Promise<never>((_, reject) => {
      this.world.at(boundMs, () => reject(stalled(name, boundMs)))
    })
    return Promise.race([work, timeout])
  }

  /** Polls the condition. @throws StalledError after `boundMs` of simulated time */
  async until(name: string, boundMs: number, holds: () => boolean): Promise<void> {
    const clock = new Process(this.world)
    const deadline = clock.now() + boundMs
    while (!holds()) {
      if (clock.now() >= deadline) throw stalled(name, boundMs)
      await clock.sleep(pollMs)
    }
  }

  private check(name: string, codes: Codes, error: unknown): Error | undefined {
    const fields: Partial<Error> & { readonly code?: string | number } = error ?? {}
    const code = fields.code ?? fields.name ?? String(error)
    if (codes.includes(code) && !isCausedByBug(error)) {
      this.reached(`${name} ${code}`)
      return undefined
    }
    const detail = fields.stack ?? fields.message
    const failure =
      error instanceof InvariantError
        ? error
        : new InvariantError(`${name} got the unexpected ${code}: ${detail}`, { cause: error })
    this.world.fail(failure)
    return failure
  }
}

function isCausedByBug(error: unknown): boolean {
  if (!(error instanceof Error)) return false
  return bugErrors.some(type => error instanceof type) || isCausedByBug(error.cause)
}

function stalled(name: string, boundMs: number): StalledError {
  return new StalledError(`${name}: not finished within ${boundMs} simulated ms`)
}
