// The order in which the decoder process serves its readers.

import { expect, it, onTestFinished } from 'vitest'
import { DecoderProcess } from '../../../../broker/core/schemas/decoder-process.ts'

it('serves topics in turn, however many requests one has', async () => {
  const decoder = new DecoderProcess(reason => expect.fail(reason))
  onTestFinished(() => decoder.close())
  const payloads = [{ schema: { type: 'JSON', files: [] }, bytes: Buffer.from('1') }] as const
  const served: string[] = []
  await Promise.all(
    ['a', 'a', 'a', 'a', 'b'].map(async topic => {
      expect(await decoder.decode(topic, payloads)).toEqual(['1'])
      served.push(topic)
    }),
  )
  expect(served.join('')).toBe('abaaa')
})
