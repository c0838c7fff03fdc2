// Compares the runbooks in docs/reference/health.md with the table of finding codes. UPDATE_DOCS=1 regenerates them.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { findingCodes } from '../../../broker/core/host/finding-codes.ts'
import type { FindingLevel } from '../../../wire/health.ts'
import { rootDirectory } from '../sources.ts'

const path = join(rootDirectory, 'docs/reference/health.md')
const headings: Readonly<Record<FindingLevel, string>> = {
  unavailable: '## Unavailable',
  degraded: '## Degraded',
  note: '## Notes',
}

const wrap = (text: string): string => text.replaceAll(/(.{1,120})(?: |$)/g, '$1\n')

function renderRunbooks(): string {
  const sections = Object.entries(headings).flatMap(([level, heading]) => [
    `${heading}\n`,
    ...Object.entries(findingCodes)
      .filter(([, definition]) => definition.level === level)
      .map(([code, { runbook }]) => `### ${code}\n\n${wrap(runbook)}`),
  ])
  return sections.join('\n')
}

it('the manual has the level and the runbook of each finding code', () => {
  const [introduction] = readFileSync(path, 'utf8').split(headings.unavailable)
  const generated = introduction + renderRunbooks()
  if (process.env['UPDATE_DOCS']) writeFileSync(path, generated)
  expect(readFileSync(path, 'utf8')).toBe(generated)
})
