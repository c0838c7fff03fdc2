// Formats the results of the trials of one fault as a Markdown table.

import { blocks, number, oneLine, table } from '../report/text.ts'
import { type FaultName, faults, isOverload } from './faults.ts'
import type { ClientResult, Trial, TrialResult } from './trial.ts'

export interface Row {
  readonly trial: Trial
  readonly result: TrialResult
}

type Columns = Readonly<Record<string, (row: Row) => string | number>>

const faultColumns: Columns = {
  role: ({ trial }) => trial.role,
  'pause, s': ({ result }) => pauseText(result.others),
  'own client, s': ({ result }) => pauseText(result.own),
  'p50 before, ms': ({ result }) => number(result.others.p50BeforeMs),
  'p50 after': ({ result: { others } }) => `${number(others.p50AfterMs / others.p50BeforeMs)}×`,
  'own p50 after, ms': ({ result }) => number(result.own.p50AfterMs),
}

const overloadColumns: Columns = {
  'pause, s': ({ result: { others, own } }) =>
    pauseText(own.pauseMs > others.pauseMs ? own : others),
  'MB/s': ({ result }) => number(result.ackedBytesPerSecond / 1e6),
  'busiest link, MB/s': ({ result }) => number(result.linkBytesPerSecond / 1e6),
}

export function faultReport(fault: FaultName, rows: readonly Row[]): string {
  const columns: Columns = {
    system: ({ trial }) => trial.system,
    nodes: ({ trial }) => trial.nodes,
    ...(isOverload(fault) ? overloadColumns : faultColumns),
    'new segments or terms': ({ result: { final } }) =>
      typeof final === 'string' ? '–' : final.reconfigurations,
    'lost, duplicated': ({ result: { final } }) =>
      typeof final === 'string' ? oneLine(final) : `${final.lost}, ${final.duplicates}`,
  }
  const cells = rows.map(row => Object.values(columns).map(cell => cell(row)))
  return blocks(`\`${fault}\`: ${faults[fault].description}.`, table(Object.keys(columns), cells))
}

function pauseText({ pauseMs, isWriting }: ClientResult): string {
  return `${isWriting ? '' : '> '}${(pauseMs / 1000).toFixed(1)}`
}

/** All figures of one trial, as a line of JSON. */
export function formatResult(result: TrialResult): string {
  return JSON.stringify(result, (_, value: unknown) =>
    typeof value === 'number' ? Math.round(value) : value,
  )
}
