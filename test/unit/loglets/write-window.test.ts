import { expect, it } from 'vitest'
import { type Loglet, position } from '../../../loglets/contract.ts'
import { WriteWindow } from '../../../loglets/virtual-log/write-window.ts'

it('a copy whose appends were reordered fails with a temporary error', async () => {
  const copy: Pick<Loglet, 'append'> = { append: async () => position(1) }
  const window = new WriteWindow(copy as Loglet, new AbortController().signal)
  await window.add(0, [Uint8Array.of(1)], 1)
  await expect(window.done()).rejects.toMatchObject({ code: 'LOGLET_UNAVAILABLE' })
})
