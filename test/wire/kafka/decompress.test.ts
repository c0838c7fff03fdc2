// The limits on synchronous decompression.

import { expect, it } from 'vitest'
import { smallOutput, stepDecompressor, withOutput } from '../../../wire/kafka/decompress.ts'
import { zstdSteps } from '../../../wire/kafka/zstd.ts'
import { zstdFrame } from '../../support/broker/core/batches/encoders.ts'

it('leaves a small body with many blocks to the asynchronous path', async () => {
  // This is how browsers decompress Zstandard.
  const decompressor = stepDecompressor(zstdSteps)
  const blocks = (count: number): Uint8Array =>
    zstdFrame(
      Array.from({ length: count }, () => ({ byte: 97, times: 1 })),
      128 << 10,
    )
  expect(smallOutput(decompressor, blocks(10))).toHaveLength(10)
  expect(smallOutput(decompressor, blocks(1000))).toBeUndefined()
  expect(await withOutput(decompressor, blocks(1000), async body => body.length)).toBe(1000)
})
