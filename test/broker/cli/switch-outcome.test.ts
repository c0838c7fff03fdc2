// `log switch` reports what has happened to the log, whichever request or response is lost.

import { expect, it } from 'vitest'
import { switchWithOutcome } from '../../../broker/cli/admin/switch-outcome.ts'
import type { SwitchAdmin } from '../../../broker/cli/bench/switch-session.ts'
import { LogloomError } from '../../../wire/errors.ts'

type Fault = 'request' | 'response' | 'failover'

/** Returns the index of the opened segment or the error's code, and the specs of the chain. */
async function switchWith(faults: Fault[], expectedIndex?: number) {
  const segments = [{ index: 0, start: 0, spec: 'old', reason: 'first start' }]
  const open = (spec: string, reason: string) =>
    segments.push({ index: segments.length, start: 5, spec, reason })
  const admin = {
    describeLog: async () => ({ segments }),
    switchLog: async (spec: string, options: { expectedIndex?: number }) => {
      const fault = faults.shift()
      if (fault === 'failover') open('old', 'takeover')
      else if (fault !== 'request') {
        if ((options.expectedIndex ?? segments.length - 1) !== segments.length - 1)
          throw new LogloomError('RECONFIGURE_CONFLICT', 'conflict')
        open(spec, 'operator')
      }
      if (fault !== undefined) throw new LogloomError('OUTCOME_UNKNOWN', 'no response')
      return { opened: segments.at(-1) }
    },
  } as unknown as SwitchAdmin
  const outcome = await switchWithOutcome(admin, {
    spec: 'new',
    expectedIndex,
    warn: () => {},
  }).then(
    ({ opened }) => opened.index,
    (error: LogloomError) => error.code,
  )
  return [outcome, segments.map(({ spec }) => spec).join()]
}

it.each<[Fault[], number | undefined, number | string, string]>([
  [['request'], undefined, 1, 'old,new'],
  [['response'], undefined, 2, 'old,new,new'],
  [['request'], 0, 1, 'old,new'],
  [['response'], 0, 1, 'old,new'],
  [['failover'], 0, 'RECONFIGURE_CONFLICT', 'old,old'],
  [['response', 'request'], undefined, 'OUTCOME_UNKNOWN', 'old,new'],
])('after %j, with the expected index %s', async (faults, expectedIndex, outcome, specs) => {
  expect(await switchWith([...faults], expectedIndex)).toEqual([outcome, specs])
})
