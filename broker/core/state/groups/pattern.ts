// Pattern subscriptions. Brokers match patterns while applying the log, so they use RE2, whose running time is linear
// in the name. A short JavaScript regular expression could run for hours. Patterns that are invalid or costly are
// rejected before they are proposed, so the limits do not apply to those in the log.

import { RE2JS } from 're2js'
import { LogloomError } from '../../../../wire/errors.ts'
import { estimateCost } from './pattern-cost.ts'

export const patternLengthMax = 8192
/** Instructions of a compiled pattern, with repetitions expanded. */
const patternProgramMax = 20_000
/** Limits on the estimates of pattern-cost.ts. Each stands for a few tens of milliseconds of compiling. */
const patternExpandedMax = 50_000
const patternFoldedMax = 500_000
const patternUnicodeClassesMax = 256
/** Range bounds that the compiler may copy to build a one-pass matcher, which it tries for an anchored pattern. */
const patternOnePassMax = 4_000_000
/** It builds none for a larger program. */
const onePassProgramMax = 1000
/** Instructions that matching may have to run per character, on average over the longest name. */
const patternStepsMax = 400
/** Positions in the longest topic name. */
const namePositions = 250
const compiledMax = 1000
const compiled = new Map<string, RE2JS>()

/** @throws INVALID_REQUEST */
export function checkPattern(pattern: string): void {
  if (pattern.length === 0 || pattern.length > patternLengthMax)
    throw new LogloomError(
      'INVALID_REQUEST',
      `a pattern must have 1 to ${patternLengthMax} characters (patternLengthMax), got ${pattern.length}`,
      { field: 'pattern', limit: patternLengthMax, actual: pattern.length },
    )
  const shown = JSON.stringify(pattern.length > 256 ? `${pattern.slice(0, 256)}…` : pattern)
  const checkLimit = (
    actual: number,
    unit: string,
    limit: number,
    name: string,
    remedy = 'use smaller repetitions or fewer wildcards',
  ): void => {
    if (actual <= limit) return
    throw new LogloomError(
      'INVALID_REQUEST',
      `pattern ${shown} takes ${actual} ${unit}, above the limit of ${limit} (${name}): ${remedy}`,
      { field: 'pattern', limit, actual },
    )
  }
  const compileChecked = (source: string): RE2JS => {
    try {
      return compiled.get(source) ?? RE2JS.compile(source)
    } catch (cause) {
      throw new LogloomError(
        'INVALID_REQUEST',
        `pattern ${shown}: ${(cause as Error).message.replace(unanchored, '')}`,
        { field: 'pattern' },
        { cause, hint: 'use RE2 syntax: no backreferences or lookaround' },
      )
    }
  }
  const { instructions, foldedCodePoints, unicodeClasses } = estimateCost(pattern)
  checkLimit(instructions, 'instructions when expanded', patternExpandedMax, 'patternExpandedMax')
  checkLimit(
    foldedCodePoints,
    'characters in case-insensitive ranges',
    patternFoldedMax,
    'patternFoldedMax',
    'use narrower ranges, or remove (?i)',
  )
  checkLimit(
    unicodeClasses,
    'Unicode classes',
    patternUnicodeClassesMax,
    'patternUnicodeClassesMax',
    'use ASCII classes such as \\w',
  )
  // ASCII has too few characters to make this costly.
  if (/\^|\\A/.test(pattern) && /[^ -~]|\\[pPx0-7]/.test(pattern)) {
    checkLimit(
      onePassCost(compileChecked(unanchored + pattern)),
      'steps to compile',
      patternOnePassMax,
      'patternOnePassMax',
      'remove the leading ^, because a pattern always matches the whole name',
    )
  }
  const regex = compileChecked(pattern)
  const size = regex.programSize()
  checkLimit(size, 'instructions', patternProgramMax, 'patternProgramMax')
  if (size > patternStepsMax)
    checkLimit(
      stepsPerCharacter(regex),
      'or more steps per character',
      patternStepsMax,
      'patternStepsMax',
    )
}

/** An alternative that never matches. It keeps the compiler from building a one-pass matcher. */
const unanchored = String.raw`\b\B|`

/** The part of a compiled program that is needed here; re2js exports no types for it. */
interface Program {
  readonly start: number
  readonly inst: readonly {
    readonly op: number
    readonly out: number
    readonly arg: number
    readonly runes: ArrayLike<number>
  }[]
}

/** re2js opcodes. Those from `rune` up consume a character. */
const op = { alt: 1, altMatch: 2, fail: 5, match: 6, rune: 8 } as const

/**
 * Estimates the worst-case matching cost by running the program as if every character matched. A list of names has a
 * low cost however long it is, because each instruction can run at only one position. Stops counting at the limit.
 */
function stepsPerCharacter(regex: RE2JS): number {
  const { inst, start } = regex.re2().prog as Program
  let steps = 0
  let active = new Set([start])
  for (let at = 0; at < namePositions && steps <= patternStepsMax * namePositions; at++) {
    const next = new Set(follow(inst, active).map(({ out }) => out))
    steps += active.size
    active = next
  }
  return Math.ceil(steps / namePositions)
}

/** A one-pass matcher copies the ranges of the next character for each instruction that can precede it. */
function onePassCost(regex: RE2JS): number {
  const { inst, start } = regex.re2().prog as Program
  if (inst.length >= onePassProgramMax + unanchored.length) return 0
  const entries = inst.filter(({ op: code }) => code >= op.rune).map(({ out }) => out)
  let cost = 0
  for (const entry of new Set([start, ...entries])) {
    const active = new Set([entry])
    const bounds = follow(inst, active).reduce((sum, { runes }) => sum + runes.length, 0)
    cost += bounds * active.size
  }
  return cost
}

/** Adds the instructions that can run before the next character. @returns those of them that consume it */
function follow(inst: Program['inst'], active: Set<number>): Program['inst'] {
  const consuming: Program['inst'][number][] = []
  // The loop also visits the elements that it adds.
  for (const index of active) {
    const instruction = inst[index] as Program['inst'][number]
    const { arg, op: code, out } = instruction
    if (code >= op.rune) consuming.push(instruction)
    else if (code === op.alt || code === op.altMatch) active.add(out).add(arg)
    else if (code !== op.fail && code !== op.match) active.add(out)
  }
  return consuming
}

/** Whether the whole name matches. A pattern that this version cannot compile matches nothing. */
export function matchesPattern(pattern: string, topic: string): boolean {
  try {
    return compile(pattern).matches(topic)
  } catch {
    return false
  }
}

function compile(pattern: string): RE2JS {
  const known = compiled.get(pattern)
  if (known !== undefined) return known
  const regex = RE2JS.compile(pattern)
  if (compiled.size >= compiledMax) compiled.clear()
  compiled.set(pattern, regex)
  return regex
}
