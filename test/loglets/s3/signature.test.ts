// Signatures against the examples that AWS publishes in "Signature Calculations for the Authorization Header".

import { createHash, subtle } from 'node:crypto'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import {
  emptyBodyHash,
  encodePath,
  encodeQuery,
  hashOf,
  type SignableRequest,
  signedHeaders,
} from '../../../loglets/s3/signature.ts'
import { trackPerIteration } from '../../support/time-slice.ts'

const credentials = {
  accessKeyId: 'AKIAIOSFODNN7EXAMPLE',
  secretAccessKey: 'wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY',
  source: 'the example',
}
const at = Date.parse('2013-05-24T00:00:00Z')
const host = 'examplebucket.s3.amazonaws.com'

function signatureOf(request: Partial<SignableRequest>): string | undefined {
  const whole: SignableRequest = {
    method: 'GET',
    host,
    path: '/',
    query: '',
    headers: {},
    bodyHash: emptyBodyHash,
    ...request,
  }
  return signedHeaders(whole, credentials, 'us-east-1', at).authorization?.split('Signature=')[1]
}

describe('signatures of the published examples', () => {
  it('GET of a range', () => {
    const signature = signatureOf({ path: '/test.txt', headers: { range: 'bytes=0-9' } })
    expect(signature).toBe('f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41')
  })

  it('PUT of a key with a dollar sign', async () => {
    const signature = signatureOf({
      method: 'PUT',
      path: encodePath('/test$file.text'),
      headers: {
        date: 'Fri, 24 May 2013 00:00:00 GMT',
        'x-amz-storage-class': 'REDUCED_REDUNDANCY',
      },
      bodyHash: await hashOf([Buffer.from('Welcome to '), Buffer.from('Amazon S3.')]),
    })
    expect(signature).toBe('98ad721746da40c64f1a55b78f14c238d841ea1380cd77a1b5971af0ece108bd')
  })

  it('a query without a value', () => {
    const signature = signatureOf({ query: encodeQuery({ lifecycle: '' }) })
    expect(signature).toBe('fea454ca298b7da1c68078a5d1bdbfbbe0d65c699e0f91ac7a200a0136783543')
  })

  it('a query whose parameters are not in order', () => {
    const signature = signatureOf({ query: encodeQuery({ prefix: 'J', 'max-keys': '2' }) })
    expect(signature).toBe('34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7')
  })
})

it('the token of temporary credentials is signed', () => {
  const request = {
    method: 'GET',
    host,
    path: '/',
    query: '',
    headers: {},
    bodyHash: emptyBodyHash,
  }
  const headers = signedHeaders(request, { ...credentials, sessionToken: 'T' }, 'us-east-1', at)
  expect(headers['x-amz-security-token']).toBe('T')
  expect(headers.authorization).toContain('x-amz-date;x-amz-security-token')
})

it('concurrent large bodies get their own hashes, from the thread pool', async () => {
  const digest = vi.spyOn(subtle, 'digest')
  onTestFinished(() => digest.mockRestore())
  const bodies = [2, 1, 3, 2].map((mib, i) => Buffer.alloc((mib << 20) + i, `body ${i}`))
  const hashes = await Promise.all(
    bodies.map(body => hashOf([body.subarray(0, 5), body.subarray(5)])),
  )
  expect(hashes).toEqual(bodies.map(body => createHash('sha256').update(body).digest('hex')))
  expect(digest).toHaveBeenCalledTimes(bodies.length)
})

it('a small body of many pieces is hashed over several event loop iterations', async () => {
  const piece = Buffer.from('x')
  const { mock } = vi.spyOn(piece, 'subarray')
  const largestStep = trackPerIteration(() => mock.calls.length)
  const hash = await hashOf(Array<Buffer>(4096).fill(piece))
  expect(largestStep()).toBeLessThanOrEqual(1024)
  expect(hash).toBe(await hashOf([Buffer.alloc(4096, 'x')]))
})

it('a body has the same hash however it is chunked', async () => {
  const bytes = Buffer.alloc((5 << 20) + 17, 'logloom')
  const pieces = [bytes.subarray(0, 3), bytes.subarray(3, 3 << 20), bytes.subarray(3 << 20)]
  expect(await hashOf(pieces)).toBe(await hashOf([bytes]))
})
