import { expect, it } from 'vitest'
import { type Loglet, position } from '../../loglets/contract.ts'
import { nodeClock } from '../../loglets/ports/node-clock.ts'
import { WriteWindow } from '../../loglets/virtual-log/write-window.ts'

it('a copy whose appends were reordered fails with a temporary error', async () => {
  const copy: Pick<Loglet, 'append'> = { append: async () => position(1) }
  const window = new WriteWindow(copy as Loglet, nodeClock, new AbortController().signal)
  await window.add(0, [Uint8Array.of(1)], 1)
  await expect(window.done()).rejects.toMatchObject({ code: 'LOGLET_UNAVAILABLE' })
})

it('appends each full group of small entries in its own iteration of the event loop', async () => {
  const appendsByIteration = new Map<number, number>()
  let [iteration, tail] = [0, 0]
  const clock = { ...nodeClock, sleep: async () => void iteration++ }
  const copy: Pick<Loglet, 'append' | 'blockBytes'> = {
    blockBytes: 8 << 20,
    append: async () => {
      appendsByIteration.set(iteration, (appendsByIteration.get(iteration) ?? 0) + 1)
      return position(tail++)
    },
  }
  const window = new WriteWindow(copy as Loglet, clock, new AbortController().signal)
  for (let at = 0; at < 10_000; at++) await window.add(at, [Uint8Array.of(1)], 1)
  await window.done()
  expect([...appendsByIteration.values()]).toEqual([4096, 4096, 1808])
})
