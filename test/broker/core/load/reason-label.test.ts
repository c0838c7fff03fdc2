import { expect, it } from 'vitest'
import { reasonLabel } from '../../../../broker/metrics/log-stats.ts'

it.each([
  ['operator', 'operator'],
  ['failure: n3 does not run the sequencer of 000057-43a01b', 'failure'],
  ['placement: n2 of segment 12 is draining', 'placement'],
])('labels the reconfiguration "%s" without its segment', (reason, label) => {
  expect(reasonLabel(reason)).toBe(label)
})
