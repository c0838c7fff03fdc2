// Shows that the checks of table-chaos.ts can fail. CI runs the program itself on the unchanged build.
//
// Areas: broker/applications/tables, client/table
// CI: timing

import { spawnSync } from 'node:child_process'
import { describe, expect, it } from 'vitest'
import { plantedBug } from '../../simulation/mutations/bugs.ts'
import { cliWith } from '../../simulation/mutations/plant.ts'
import { testSeed } from '../../support/seed.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { type Call, illegalGroups } from './porcupine.ts'
import { tableChaos } from './table-chaos.ts'

const goWorks = spawnSync('go', ['version']).status === 0
if (!goWorks && process.env.CI === 'true')
  throw new Error('CI must have Go: apt-get install golang-go')

const put = (value: string, outcome: Call['outcome'] = 'ok'): Partial<Call> => ({
  kind: 'put',
  value,
  outcome,
})
const get = (value: string): Partial<Call> => ({ kind: 'get', value })
const swap = (expected: string, value: string, outcome: Call['outcome']): Partial<Call> => ({
  kind: 'compare-and-set',
  expected,
  value,
  outcome,
})

describe.skipIf(!goWorks)('the checks of table-chaos (need Go)', () => {
  it('accept only linearizable histories', async () => {
    const legal = {
      'a read during a write': [{ ...put('a'), end: 9 }, get(''), get('a')],
      'an unknown write that takes effect late': [put('a', 'unknown'), put('b'), get('a')],
      'an unknown write without effect': [put('a', 'unknown'), get('')],
      'an unknown compare-and-set that fails': [put('a'), swap('', 'b', 'unknown'), get('a')],
      'a conflict': [swap('', 'a', 'ok'), swap('', 'b', 'conflict'), get('a')],
    }
    const illegal = {
      'a stale read': [put('a'), put('b'), get('a')],
      'a deleted row': [put('a'), { kind: 'delete', value: '' } as const, get('a')],
      'an unknown write twice': [put('a', 'unknown'), get('a'), put('b'), get('a')],
      'a lost update': [put('a'), swap('a', 'b', 'ok'), swap('a', 'c', 'ok')],
      'a false conflict': [put('a'), swap('a', 'b', 'conflict')],
      'a torn range read': [
        { ...put('a'), end: 9 },
        get('a'),
        { ...put('b'), key: 1 },
        { kind: 'list', rows: ['', 'b', ''] } as const,
      ],
    }
    const cases = Object.entries({ ...legal, ...illegal })
    const history = cases.flatMap(([, calls], group) =>
      calls.map((call, i) => ({
        group,
        key: 0,
        outcome: 'ok',
        begin: 2 * i,
        end: 2 * i + 1,
        ...call,
      })),
    )
    const rejected = await illegalGroups(history as Call[])
    expect(rejected.map(group => cases[group]?.[0])).toEqual(Object.keys(illegal))
  })

  it.each([
    {
      bug: 'tables: lookup skips the read barrier',
      faults: ['partition'],
      finds: ['not linearizable'],
    },
    {
      bug: 'tables: a check ignores the row count',
      faults: ['switch'],
      finds: ['write skew in a range'],
    },
    {
      bug: 'tables: apply ignores conditions',
      faults: ['switch'],
      finds: [
        'not linearizable',
        'wrong sum',
        'wrong watched sum',
        'wrong balance',
        'write skew',
        'phantom',
      ],
    },
  ] as const)(
    'find "$bug"',
    async ({ bug, faults, finds }) => {
      const found = new Set<string>()
      await withDirectory(async directory => {
        const cli = await cliWith(plantedBug(bug), directory)
        // An anomaly needs a race, so a run may miss one.
        for (let run = 0; run < 20 && finds.some(name => !found.has(name)); run++) {
          const { anomalies } = await tableChaos({ seed: testSeed + run, rounds: 1, faults, cli })
          for (const name of Object.keys(anomalies)) found.add(name)
        }
      })
      expect([...found]).toEqual(expect.arrayContaining([...finds]))
    },
    900_000,
  )
})
