// A fuzz target: a decoder, seed inputs, an optional generator, and the invariants that each input must satisfy.

import type { FuzzRandom } from '../../support/fuzz/random.ts'

export interface Target {
  readonly name: string
  /** Valid and interesting inputs to mutate. */
  readonly seeds: () => readonly Uint8Array[] | Promise<readonly Uint8Array[]>
  /** Generates an input from the grammar. Half of the inputs come from here, and a third of those are mutated. */
  readonly generate?: (random: FuzzRandom) => Uint8Array
  /** Fixes checksums in place, which would otherwise reject nearly all mutated inputs. Applied to most of them. */
  readonly reseal?: (input: Uint8Array, random: FuzzRandom) => void
  /**
   * Decodes the input and checks the result. The input is valid until the call returns or its promise resolves.
   * @returns whether the decoder accepted it; false for a clean rejection
   * @throws a finding: an error of the wrong class, or a violated invariant
   */
  readonly run: (input: Uint8Array) => boolean | Promise<boolean>
  /** Longer inputs are truncated. Default 4096. */
  readonly bytesMax?: number
  /** Runs periodically to check for leaks and unwanted changes. @throws a finding */
  readonly check?: () => void | Promise<void>
  readonly close?: () => Promise<void>
}

/** A violated invariant. */
export class Finding extends Error {
  override readonly name = 'Finding'
  /** The offending input, if it is not the most recent one. */
  readonly input: Uint8Array | undefined

  constructor(message: string, options: { cause?: unknown; input?: Uint8Array | undefined } = {}) {
    super(message, options.cause === undefined ? undefined : { cause: options.cause })
    this.input = options.input
  }
}

/** @throws Finding */
export function must(condition: boolean, rule: string): asserts condition {
  if (!condition) throw new Finding(rule)
}

/** Returns false if `error` has one of the codes, and otherwise throws it as a finding. */
export function rejectedWith(error: unknown, codes: ReadonlySet<string>): false {
  if (codes.has((error as { code?: string }).code ?? '')) return false
  throw error
}
