// A broker validates a write before it proposes it. If apply disagreed, the client would never get a response.

import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { Failure } from '../../../../broker/applications/zookeeper/state/protocol.ts'
import {
  countOperations,
  decodeWrite,
} from '../../../../broker/applications/zookeeper/state/write-request.ts'
import { requestFrame } from '../../../support/broker/applications/zookeeper/client.ts'
import {
  op,
  openAcl,
  type Request,
} from '../../../support/broker/applications/zookeeper/requests.ts'

const headerBytes = 8
const changes = [op.create('/a', 'data'), op.setData('/a', null), op.delete('')]
const requests: Request[] = [...changes, op.setAcl('/a', openAcl), op.multi(...changes)]

/** A request with one integer overwritten, and perhaps truncated. */
const mutated = fc
  .tuple(fc.constantFrom(...requests), fc.nat(), fc.integer({ min: -2, max: 9 }), fc.nat(2))
  .map(([request, at, value, missing]) => {
    const bytes = requestFrame(request).subarray(4)
    bytes.writeInt32BE(value, headerBytes + (at % (bytes.length - headerBytes - 3)))
    return bytes.subarray(0, bytes.length - missing)
  })

it('counts the operations of exactly the requests that apply can decode', async () => {
  const outcomes = new Set<string | number>()
  await fc.assert(
    fc.property(mutated, bytes => {
      const decoded = decodeWrite(bytes)
      const expected = decoded instanceof Failure ? decoded : decoded.operations.length
      expect(countOperations(bytes)).toBe(expected)
      outcomes.add(expected instanceof Failure ? expected.name : expected)
    }),
    { numRuns: 5000 },
  )
  expect([...outcomes]).toEqual(expect.arrayContaining(['MarshallingError', 1, changes.length]))
})
