// The `everyday` scenario's choice of rows, its checks of results, its goals and its page.

import { describe, expect, it } from 'vitest'
import type { Loads } from '../../bench/everyday/client/operation.ts'
import { Session } from '../../bench/everyday/client/session.ts'
import { tableLoads } from '../../bench/everyday/client/tables.ts'
import { goalsTable } from '../../bench/everyday/goals.ts'
import type {
  EverydayParams,
  EverydayResult,
  Measurement,
  Round,
} from '../../bench/everyday/result.ts'
import { type LoadName, selectRows, smallInput } from '../../bench/everyday/rows.ts'
import { everyday } from '../../bench/everyday/scenario.ts'
import { everydaySection } from '../../bench/everyday/section.ts'

const roundsOf = (perSecond: number, serverUs = 10): readonly Round[] => [
  { perSecond, serverUs, clientUs: 0 },
]
const measured = (
  row: string,
  rounds: Measurement['rounds'],
  size: Measurement['size'] = 'small',
): Measurement => ({ row, size, input: smallInput, rounds })

const result: EverydayResult = {
  versions: ['Logloom 1.0.0'],
  measurements: [
    measured('send.64', { logloom: roundsOf(300), redis: roundsOf(100) }),
    measured('send.64', { logloom: roundsOf(50), redis: roundsOf(100) }, 'large'),
    measured('sql.point', { logloom: roundsOf(120), baseline: roundsOf(10), sdk: roundsOf(1200) }),
    measured('cli.file', { logloom: roundsOf(7) }),
    measured('start.idle', { logloom: roundsOf(1, 40), nats: roundsOf(1, 10) }),
  ],
  notRun: [{ side: 'kcat', reason: 'kcat is not installed' }],
}

describe('the rows', () => {
  it('are selected by the beginnings of their names', () => {
    const names = selectRows(['tx', 'table.get']).map(({ name }) => name)
    expect(names).toEqual(['tx.64', 'tx.1', 'table.get64', 'table.get1'])
    expect(() => selectRows(['tx', 'what'])).toThrow('what is unknown')
  })
})

describe('the results', () => {
  const section = everydaySection(result, everyday.params.short as EverydayParams)

  it('are checked against the goals, for both inputs', () => {
    expect(goalsTable(result).split('\n').slice(2)).toEqual([
      '| send.64, small: rate versus Redis | 3.00 | ≥ 2 | met |',
      '| send.64, large: rate versus Redis | 0.5 | ≥ 2 | MISSED |',
      '| sql.point, small: rate versus a baseline of 0.24.0 | 12.0 | ≥ 10 | met |',
      '| cli.file, small: rate versus kcat | – | ≥ 0.5 | NOT MEASURED |',
      '| start.idle, small: cpu versus NATS | 4.00 | ≤ 3 | MISSED |',
    ])
  })

  it("give the summary each case, and an idle broker's CPU time instead of its rate", () => {
    const cases = section.comparisons?.flatMap(each => each.cases)
    expect(cases).toEqual([
      { name: '`send.64`', value: 3 },
      { name: '`send.64`, large', value: 0.5 },
      { name: '`sql.point`', value: 0.1 },
      { name: '`start.idle`', value: 4 },
    ])
  })

  it("show Logloom's figures without a peer that is not installed", () => {
    expect(section.body).toContain('**Not run: kcat**: kcat is not installed.')
    expect(section.body).toContain('| cli.file |  | – | – | 7.00 |')
  })
})

describe('a client fails', () => {
  /** It acknowledges each put, but drops those of every second key. */
  const lossy: Loads = tableLoads(async () => {
    const rows = new Map<string, string>()
    let puts = 0
    return {
      put: async (key, value) => puts++ % 2 === 0 || rows.set(key, value),
      get: async key => rows.get(key),
      scan: async visit => {
        for (const value of rows.values()) visit(value)
      },
      countPuts: async () => rows.size,
    }
  })

  it.each<LoadName>(['put', 'get', 'scan'])('if a store loses rows in the load %s', async load => {
    const session = new Session('lossy', lossy)
    const task = { ...smallInput, stored: 10, callers: 1, partitions: 1, directory: '' }
    await session.prepare(load, task)
    await expect(session.round(0).then(() => session.finish())).rejects.toMatchObject({
      code: 'ERR_ASSERTION',
    })
  })
})
