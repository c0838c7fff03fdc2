// Lowers a random few of the product's internal limits (loglets/knob.ts) for one seed, so that a run of a few simulated
// seconds reaches them. Each limit has its own random stream, so a new one changes no other draw.

import { type Knob, knobs } from '../../loglets/knob.ts'
import { crc32 } from '../../wire/bytes/crc32.ts'
import { limitTable } from './limit-table.ts'
import { Rng } from './world.ts'

/** Values by the name of the knob. */
export type LoweredLimits = Readonly<Record<string, number>>

const loweringChance = 0.2
let current: LoweredLimits = {}

export function drawLimits(scenario: string, seed: number): LoweredLimits {
  const drawn = Object.entries(limitTable).flatMap(([name, { values, only }]) => {
    const rng = new Rng(crc32(Buffer.from(`${name} ${scenario} ${seed}`)))
    const isDrawn = (only?.includes(scenario) ?? true) && rng.chance(loweringChance)
    return isDrawn ? [[name, rng.pick(values)] as const] : []
  })
  return Object.fromEntries(drawn)
}

/** Returns a function that restores the limits. They apply to the whole process, so runs must not overlap. */
export function lowerLimits(limits: LoweredLimits): () => void {
  const saved = Object.keys(limits).map(name => [findKnob(name), findKnob(name).value] as const)
  for (const [name, value] of Object.entries(limits)) {
    Object.assign(findKnob(name), { value, wasReached: false })
  }
  current = limits
  return () => {
    current = {}
    for (const [knob, value] of saved) knob.value = value
  }
}

/** Adds the state "limit reached: NAME" or "limit not reached: NAME" for each lowered limit. */
export async function withLoweredLimits<T extends { readonly states: ReadonlyMap<string, number> }>(
  limits: LoweredLimits,
  run: () => Promise<T>,
): Promise<T> {
  const restore = lowerLimits(limits)
  try {
    const result = await run()
    const states = new Map(result.states)
    for (const name of Object.keys(limits)) {
      states.set(`limit ${findKnob(name).wasReached ? 'reached' : 'not reached'}: ${name}`, 1)
    }
    return { ...result, states }
  } finally {
    restore()
  }
}

export const isLowered = (name: string): boolean => name in current

/** The error code of a reconfiguration, if this run has lowered a limit of the chain. */
export function chainLimitErrors(code = 'LIMIT_EXCEEDED'): readonly string[] {
  return ['chain.segments', 'chain.bytes'].some(isLowered) ? [code] : []
}

function findKnob(name: string): Knob {
  const knob = knobs.get(name)
  if (knob === undefined) throw new Error(`no knob ${name}: use ${[...knobs.keys()].join(', ')}`)
  return knob
}
