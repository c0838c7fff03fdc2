// Removes real time from the importer, so that a seed repeats its run.

import { syncBuiltinESMExports } from 'node:module'
import zlib from 'node:zlib'
import { onTestFinished, vi } from 'vitest'
import { stopSliceClock } from '../../../support/time-slice.ts'

/** Until the end of the current test: no time slices, and gzip on the main thread. */
export function makeRepeatable(): void {
  stopSliceClock()
  const spies = (['gzip', 'gunzip'] as const).map(name =>
    vi.spyOn(zlib, name).mockImplementation((input, options, callback: zlib.CompressCallback) => {
      callback(null, zlib[`${name}Sync`](input, options))
    }),
  )
  syncBuiltinESMExports()
  onTestFinished(() => {
    for (const spy of spies) spy.mockRestore()
    syncBuiltinESMExports()
  })
}
