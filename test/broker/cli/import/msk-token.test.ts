import { expect, it } from 'vitest'
import { createMskToken, findMskRegion } from '../../../../broker/cli/import/msk-token.ts'

// The signatures are those of aws-msk-iam-sasl-signer-python 1.0.2 for the same input.
it.each([
  [{}, 'd11789ba1992938973f1e97c2999d2d2dac3fd8ca2da4af4adef5717b8b3c8d6'],
  [{ sessionToken: 'a/b+c=' }, '70fab21dd99a27ce2c0c8cac450dfe96e1190ad488f071746449c75ea2c5e195'],
])("signs like AWS's own signer, with %j", (session, signature) => {
  const credentials = {
    accessKeyId: 'AKIDEXAMPLE',
    secretAccessKey: 'example-secret',
    source: '',
    ...session,
  }
  const token = createMskToken(credentials, 'eu-west-1', Date.UTC(2026, 0, 2, 3, 4, 5))
  const { origin, searchParams } = new URL(Buffer.from(token, 'base64url').toString())
  expect(origin).toBe('https://kafka.eu-west-1.amazonaws.com')
  expect(searchParams.get('X-Amz-Signature')).toBe(signature)
})

it.each([
  ['b-1.shop.abc123.c8.kafka.eu-west-1.amazonaws.com:9098', 'eu-west-1'],
  ['boot-abc123.c1.kafka-serverless.us-east-2.amazonaws.com:9098', 'us-east-2'],
  ['kafka.example:9098', undefined],
])('finds the region of %s', (host, region) => {
  expect(findMskRegion([host])).toBe(region)
})
