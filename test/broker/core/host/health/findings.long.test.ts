// Provokes each finding code, and checks what health and the metrics report.
//
// Areas: broker/cluster, broker/core/engine

import { expect, it } from 'vitest'
import { type FindingCode, findingCodes } from '../../../../../broker/core/host/finding-codes.ts'
import { valueOf } from '../../../../support/metrics-page.ts'
import { seriesName } from './provocation.ts'
import { provocations } from './provocations.ts'

it.each(Object.keys(findingCodes) as FindingCode[])('a broker reports %s', async code => {
  const { health, metrics } = await provocations[code](code)
  const { level } = findingCodes[code]
  expect(health.findings).toContainEqual({ code, level, text: expect.any(String) })
  expect(health.problems).toEqual(health.findings.map(({ text }) => text))
  if (level !== 'note') expect([level, 'unavailable']).toContain(health.status)
  expect(valueOf(metrics, seriesName(code))).toBe(1)
})
