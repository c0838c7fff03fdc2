// Areas: loglets, broker/core/state

import { describe, expect, it } from 'vitest'
import { plantedBug } from './bugs.ts'
import { hunt } from './plant.ts'

describe('planted bugs', () => {
  // The whole list takes minutes: test/simulation/mutations/run.ts.
  it.each([
    'file: acks before the sync',
    'striped: acks without waiting for earlier positions',
    'reconfigure: takes the tail before the seal',
    'producers: a retried request is appended again',
    'tables: the revision is the offset of the batch',
  ])('"%s" is found by the simulation', async name => {
    const verdict = await hunt(plantedBug(name), 40, 50)
    expect(verdict).toMatchObject({ outcome: 'found' })
  })
})
