// Native checksums are optional; zlib is the fallback.

import { crc32 as zlibCrc } from 'node:zlib'
import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { loadVerified, nativeCrcFor } from '../../../wire/bytes/native-crc.ts'

const portable = { crc32: zlibCrc }

describe('native checksums', () => {
  it('are used for long inputs only', () => {
    expect(nativeCrcFor(1 << 16)).toBeDefined()
    expect(nativeCrcFor(100)).toBeUndefined()
  })

  it('match the portable ones for any offset and seed', async () => {
    const bytes = fc.uint8Array({ maxLength: 5000, size: 'max' })
    await fc.assert(
      fc.property(bytes, fc.nat(20), fc.nat(2 ** 32 - 1), (all, from, seed) => {
        const part = all.subarray(from)
        const native = nativeCrcFor(1 << 16)
        expect(native?.crc32(part, seed)).toBe(part.length === 0 ? seed : zlibCrc(part, seed))
      }),
    )
  })

  it('are not used if they fail to load or return wrong results', () => {
    expect(loadVerified(() => portable)).toBe(portable)
    const missing = (): unknown => {
      throw new Error("Cannot find module '@node-rs/crc32'")
    }
    expect(loadVerified(missing)).toBeUndefined()
    expect(loadVerified(() => ({}))).toBeUndefined()
    expect(loadVerified(() => ({ crc32: () => 0 }))).toBeUndefined()
  })
})
