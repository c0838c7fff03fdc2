// The table of docs/reference/recovery.md, against which each cell's observations are checked.

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { rootDirectory } from '../../repo/sources.ts'
import { isLossWarning } from './oracle/checks.ts'
import type { ClientContext, RecoveryEvent } from './types.ts'

/** The events that each row of the table stands for. */
export const eventsByRow: Readonly<Record<string, readonly string[]>> = {
  'restart, crash, switch, failover': ['restart', 'crash', 'switch', 'failover'],
  'synchronous promotion, handover, failback': ['promotion-sync', 'handover', 'failback'],
  'long outage': ['long-outage'],
  'power failure with `sync=`': ['power-cut'],
  'asynchronous promotion': ['promotion-async', 'promotion-small-jump'],
  '`--accept-loss`': ['accept-loss'],
  'a start with `--assume-loss`': [
    'copy-assume-loss',
    'disk-rollback-assume-loss',
    'forced-primary-assume-loss',
  ],
  'snapshot restore': ['snapshot-jump'],
  '`memory` segment, `--lost-log-dirs`': ['memory-segment', 'lost-log-dirs'],
  'corruption, forced node removal': ['corruption', 'forced-removal'],
  'snapshot restore with `--move` after later writes': ['snapshot'],
  'copied directory or bucket': ['copy', 'bucket-copy'],
  'undetected rollback': ['disk-rollback', 'forced-primary'],
  'wiped broker, another log': ['wipe', 'other-log'],
}

/** From the strongest to the weakest. */
export const levels = ['exact', 'notified', 'unsafe']

/** Wrong results of which the application is not told. */
const silentFaults = /^(skips|stale|two histories)/

const page = readFileSync(join(rootDirectory, 'docs/reference/recovery.md'), 'utf8')
const sectionOf = (title: string): string =>
  page.split('\n## ').find(section => section.startsWith(`${title}\n`)) ??
  assert.fail(`recovery.md has no section "${title}"`)
const losses = sectionOf('What each recovery loses')
/** The text that must name each error and warning of a client. */
const effects = losses + sectionOf('What clients see')
const [columns = [], ...cells] = [...losses.matchAll(/^\| (.+) \|$/gm)].map(([, line = '']) =>
  line.split(' | '),
)

type Row = Readonly<Record<string, string | undefined>>

export const rows: readonly Row[] = cells.map(row =>
  Object.fromEntries(columns.map((column, i) => [column, row[i]])),
)

export function findRow({ name }: RecoveryEvent): Row {
  const row = rows.find(({ event = '' }) => eventsByRow[event]?.includes(name))
  return row ?? assert.fail(`recovery.md has no row for ${name}`)
}

/** @throws if the manual promises more than the client got, or lacks an error that it saw */
export function checkDocumented(
  { event, kind, warnings }: Pick<ClientContext, 'event' | 'kind' | 'warnings'>,
  observations: ReadonlySet<string>,
): void {
  const promised = findRow(event)[kind === 'ZooKeeper' ? 'Kafka' : kind] ?? ''
  for (const seen of [...observations, ...warnings.filter(isLossWarning)]) {
    const level = silentFaults.test(seen) ? 'unsafe' : 'notified'
    assert(
      levels.indexOf(level) <= levels.indexOf(promised),
      `recovery.md says "${promised}", but it saw: ${seen}`,
    )
    assert(
      !/^[A-Z]/.test(seen) || effects.includes(`\`${seen}\``),
      `recovery.md does not mention ${seen}`,
    )
  }
}
