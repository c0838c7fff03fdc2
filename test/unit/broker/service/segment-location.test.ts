// The stripe count that `log describe` shows for a segment on Kafka.

import { expect, it } from 'vitest'
import { locationOf } from '../../../../broker/service/admin/segment-location.ts'

it.each([
  ['kafka://k/log', undefined],
  ['kafka://k/log?partitions=4', 4],
  ['striped:2:kafka://k/log', 2],
  ['striped:2:kafka://k/log?partitions=4', 8],
])('%s has %s stripes', (spec, stripes) => {
  const segment = { index: 0, id: 'a', start: 0, end: null, volatile: false, bytes: 0, spec }
  expect(locationOf({ ...segment, state: 'open' }, []).stripes).toBe(stripes)
})
