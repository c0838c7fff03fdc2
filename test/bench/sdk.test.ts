// The report and the goals of the `sdk` scenario, from made-up rounds.

import { describe, expect, it } from 'vitest'
import type { StoredResult } from '../../bench/results.ts'
import { scenarios } from '../../bench/scenarios.ts'
import { goalsTable } from '../../bench/sdk/goals.ts'
import type { Round, SdkParams, SdkResult } from '../../bench/sdk/result.ts'
import { sdk } from '../../bench/sdk/scenario.ts'
import { selectWorkloads } from '../../bench/sdk/workloads.ts'
import { benchmarksPage } from './report-text.ts'

const params = sdk.params.short as SdkParams
const rounds = (...rates: readonly number[]): readonly Round[] =>
  rates.map(perSecond => ({
    perSecond,
    clientUs: 1200,
    brokerUs: 1200,
    machineUs: 2500,
    mainUs: 1100,
    p50: 1300,
  }))

const result: SdkResult = {
  versions: ['Logloom 1', 'Kafka 2'],
  rows: [
    {
      name: 'callers:64',
      rounds: {
        sdk: rounds(7e6, 8e6, 9e6),
        'plt/logloom': rounds(2e5, 2e5, 2e5),
        'plt/kafka': rounds(1e6, 2e6, 1e6),
      },
    },
    { name: 'keyed:12', rounds: { sdk: rounds(50, 50, 50), 'plt/kafka': rounds(100, 100, 100) } },
    { name: 'paced:2000', rounds: { sdk: rounds(1, 1, 1), 'plt/kafka': rounds(100, 100, 100) } },
    { name: 'fanout:10000 single', rounds: { sdk: rounds(2e6, 2e6, 2e6) } },
  ],
  memory: [{ workload: 'fanout:10000', sides: { sdk: { idle: 13, afterLoad: 20 } } }],
  notRun: [{ side: 'nats', reason: 'nats-server is not installed' }],
}

describe('the SDK section', () => {
  const machine = { cpu: 'x', memoryGb: 1, system: 'linux', node: 'v20', fileSystem: 'ext4' }
  const run = {
    begun: '2026-01-01T10:00:00.000Z',
    command: '',
    commit: 'abc',
    version: '1.0.0',
    machine,
  }
  const stored: StoredResult = {
    scenario: 'sdk',
    outcome: { kind: 'ok' },
    measured: { run, mode: 'short', seconds: 1, params, result },
  }
  const page = benchmarksPage(scenarios, new Map([['sdk', stored]])).markdown

  it('comes first and stays within the line limit', () => {
    expect(scenarios[0]).toBe(sdk)
    expect(/^## .*`.*/m.exec(page)?.[0]).toContain('`sdk`')
    expect(page.split('\n').filter(line => line.length > 120)).toEqual([])
  })

  it('shows the worst ratio with the best, except for a fixed rate', () => {
    expect(page).toContain('on Kafka][sdk] | 0.5× (`keyed:12`) | 7.00× (`callers:64`) |')
    expect(page).not.toMatch(/goal|MISSED/)
  })

  it('names a side that did not run, and has no row for it in the summary', () => {
    expect(page).toContain('**Not run: NATS**: nats-server is not installed.')
    expect(page).not.toContain('Fan-out vs')
  })

  it('compares each fan-out with the NATS that is faster at it', () => {
    const row = (name: string, nats: number, newer: number) => ({
      name,
      rounds: { sdk: rounds(12), nats: rounds(nats), 'nats/newer': rounds(newer) },
    })
    const rows = [row('single', 10, 12), row('burst', 6, 2)]
    const { comparisons = [] } = sdk.section({ ...result, rows }, params)
    expect(comparisons.at(-1)?.cases.map(({ value }) => value)).toEqual([1, 2])
  })
})

describe('the SDK goals', () => {
  it('are met, missed or not measured', () => {
    expect(goalsTable(result).split('\n')).toEqual(
      expect.arrayContaining([
        '| callers:64: rate versus Kafka client on Kafka | 7.00 | ≥ 6 | met |',
        '| keyed:12: rate versus Kafka client on Kafka | 0.5 | ≥ 1 | MISSED |',
        '| fanout:10000 single: rate versus NATS | – | ≥ 1.3 | NOT MEASURED |',
        '| fanout:10000: KiB per idle connection | 13.0 | ≤ 12 | MISSED |',
      ]),
    )
  })

  it('are all measured by the default workloads', () => {
    const rows = selectWorkloads(params).flatMap(({ name, parts, sides }) =>
      parts.map(part => ({
        name: [name, part.name].join(' ').trim(),
        rounds: Object.fromEntries(sides.map(side => [side, rounds(1)])),
      })),
    )
    expect(goalsTable({ ...result, rows })).not.toContain('NOT MEASURED')
  })
})

describe('the SDK parameters', () => {
  const names = (...workloads: readonly string[]): readonly string[] =>
    selectWorkloads({ ...params, workloads }).map(({ name }) => name)

  it('select a workload at its default sizes, or at any size', () => {
    expect(names('keyed', 'bulk:7', 'keyed:12')).toEqual(['keyed:12', 'keyed:1000', 'bulk:7'])
  })

  it('are validated before the run', () => {
    for (const name of ['keyd', 'keyed:0', 'constructor:1'])
      expect(() => names(name)).toThrow('unknown workload')
    expect(() => sdk.seconds({ ...params, sides: ['kafka'] })).toThrow('unknown side kafka')
  })
})
