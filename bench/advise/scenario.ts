// Validates `logloom log advise` on setups whose bottleneck is known (setups.ts). It knows nothing of the model.

import { installedProgram } from '../backends/installed.ts'
import { resolveBaseline } from '../compare/baseline.ts'
import type { BenchContext } from '../context.ts'
import { callInSandbox } from '../lab/call-in-sandbox.ts'
import { scenario } from '../scenario.ts'
import type { Outcome, Params, Result } from './result.ts'
import { describeOutcome, printout, section } from './section.ts'
import { setups } from './setups.ts'

const short: Params = {
  seed: 1,
  setups: Object.keys(setups),
  beforeSeconds: 10,
  afterSeconds: 8,
  warmSeconds: 4,
  checkout: '',
}

export const advise = scenario<Params, Result>({
  name: 'advise',
  group: 'switch',
  title: 'The accuracy of the advice',
  needsRoot: true,
  params: {
    tiny: {
      ...short,
      setups: ['disk-standalone'],
      beforeSeconds: 2,
      afterSeconds: 1,
      warmSeconds: 0.5,
    },
    short,
    full: { ...short, beforeSeconds: 30, afterSeconds: 30, warmSeconds: 10 },
  },
  seconds: p => p.setups.length * (10 + 2 * p.warmSeconds + p.beforeSeconds + p.afterSeconds),
  run,
  section,
  printout,
})

async function run(p: Params, context: BenchContext): Promise<Result> {
  const unknown = p.setups.find(name => !Object.hasOwn(setups, name))
  if (unknown !== undefined)
    throw new Error(`unknown setup ${unknown}: use ${short.setups.join(', ')}`)
  if (p.setups.some(name => name.startsWith('backend'))) installedProgram('MinIO')
  const checkout = resolveBaseline(p.checkout, context) ?? ''
  const outcomes: Outcome[] = []
  for (const setup of p.setups) {
    const outcome = await callInSandbox<Outcome>(
      'advise/setup-process.js',
      { ...p, checkout, setup },
      context,
    )
    context.tick(describeOutcome(outcome))
    outcomes.push(outcome)
  }
  return { outcomes }
}
