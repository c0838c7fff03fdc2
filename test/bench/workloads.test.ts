// The report and the goals of the `workloads` scenario, from made-up rounds.

import { describe, expect, it } from 'vitest'
import type { StoredResult } from '../../bench/results.ts'
import { scenarios } from '../../bench/scenarios.ts'
import { goalsTable } from '../../bench/workloads/goals.ts'
import { producerSettings } from '../../bench/workloads/producer-settings.ts'
import type { Cost, Throughput, WorkloadsResult } from '../../bench/workloads/result.ts'
import { workloads } from '../../bench/workloads/scenario.ts'
import { benchmarksPage } from './report-text.ts'

const costs = (cpuUs: readonly number[], writtenBytes: number): readonly Cost[] =>
  cpuUs.map(us => ({
    cpuUs: us,
    jitUs: us / 10,
    machineUs: 2 * us,
    networkBytes: 300,
    writtenBytes,
  }))

const throughput = (recordsPerSecond: number, clientCores: number): readonly Throughput[] => [
  {
    recordsPerSecond,
    batchRecords: 70,
    batchBytes: 16_000,
    p50: 1200,
    p99: 12_000,
    clientCores,
    brokerCores: 0.6,
  },
]

const kafka = costs([10, 20, 40], 250)
const logloom = { unsynced: costs([4, 12, 10], 300), default: costs([8, 16, 40], 500) }
const result: WorkloadsResult = {
  versions: 'Kafka 1, Logloom 2',
  workloads: [{ name: 'keyed:1000', records: 80_000, rounds: { kafka, ...logloom } }],
  synced: {
    partitions: 1000,
    fsync: { p50: { median: 1, min: 1, max: 1, n: 1 }, p99: { median: 2, min: 2, max: 2, n: 1 } },
    loads: [
      {
        name: 'stepped',
        rounds: { flush: throughput(2000, 0.1), default: throughput(30_000, 0.5) },
      },
      { name: 'unbounded', rounds: { flush: throughput(2e5, 0.3), default: throughput(4e5, 1.2) } },
    ],
  },
}

function pageOf(measuredResult: unknown, { name, params } = workloads): string {
  const machine = { cpu: 'x', memoryGb: 1, system: 'linux', node: 'v20', fileSystem: 'ext4' }
  const run = {
    begun: '2026-01-01T10:00:00.000Z',
    command: '',
    commit: 'abc',
    version: '1.0.0',
    machine,
  }
  const stored: StoredResult = {
    scenario: name,
    outcome: { kind: 'ok' },
    measured: {
      run,
      mode: 'short',
      seconds: 1,
      params: params.short,
      result: measuredResult,
    },
  }
  return benchmarksPage(scenarios, new Map([[name, stored]])).markdown
}

describe('the workloads section', () => {
  const page = pageOf(result)

  it('stays within the line limit', () => {
    expect(page.split('\n').filter(line => line.length > 120)).toEqual([])
  })

  it('shows medians of the per-round ratios, and no goals', () => {
    expect(page).toContain('0.8× (`keyed:1000`)')
    expect(page).toContain(
      '| written per record | `keyed:1000` | 250 | 300 (1.20×) | 500 (2.00×) |',
    )
    expect(page).toContain('waiting after each 100, synced: 15.0× (15.0–15.0)')
    expect(page).not.toMatch(/goal|MISSED/)
  })

  it('shows the gain over a baseline, if there is one', () => {
    const rounds = { ...logloom, baseline: costs([16, 64, 80], 500) }
    const measured = { versions: '', workloads: [{ name: 'keyed:1000', records: 1, rounds }] }
    expect(pageOf(measured)).toContain('| `keyed:1000` | 64.0 | 16.0 | 0.5× (0.25–0.5) |')
    expect(page).not.toContain('this build')
  })

  it('names the rows that the client limits', () => {
    expect(page.replaceAll('\n', ' ')).toContain('limits these rows: Logloom, default (unbounded).')
  })

  it('can be generated without Kafka', () => {
    const alone = { versions: '', workloads: [{ name: 'keyed:1000', records: 1, rounds: logloom }] }
    expect(pageOf(alone)).toContain('| written per record | `keyed:1000` | – | 300 | 500 |')
    expect(goalsTable(alone)).not.toContain('CPU')
  })
})

describe('the section on producer settings', () => {
  const rounds = (recordsPerSecond: number) => [
    { ...throughput(recordsPerSecond, 1)[0], blockedShare: 0.58, cpuUs: 12.3, machineUs: 20 },
  ]
  const row = { settings: { 'buffer.memory': 1 << 28 }, logloom: rounds(4e5), kafka: rounds(5e5) }
  const page = pageOf({ versions: '', rows: [row] }, producerSettings)

  it('compares each setting with the same one on Kafka, within the line limit', () => {
    expect(page).toContain('`buffer.memory=268435456`: 0.8× (0.8–0.8)')
    expect(page).toContain('| Logloom | 400,000 (400,000–400,000) | 16,000 | 58% | 12.3 / 20.0 |')
    expect(page.split('\n').filter(line => line.length > 120)).toEqual([])
  })
})

describe('the goals', () => {
  it('are met or missed for each side and load', () => {
    expect(goalsTable(result).split('\n').slice(2)).toEqual([
      '| keyed:1000, unsynced: bytes written per record | 300 | ≤ 400 | met |',
      '| keyed:1000, default: bytes written per record | 500 | ≤ 400 | MISSED |',
      "| keyed:1000, unsynced: CPU relative to Kafka's | 0.4 | ≤ 0.65 | met |",
      "| keyed:1000, default: CPU relative to Kafka's | 0.8 | ≤ 0.65 | MISSED |",
      "| synced, stepped: throughput relative to Kafka's | 15.0 | ≥ 10 | met |",
      "| synced, unbounded: throughput relative to Kafka's | 2.00 | ≥ 10 | MISSED |",
    ])
  })
})
