// How `close` detects that it was called from a handler, on each platform.

import { setImmediate } from 'node:timers/promises'
import { expect, it } from 'vitest'
import * as browser from '../../../wire/transport/platform.browser.ts'
import * as node from '../../../wire/transport/platform.node.ts'

it.each([
  ['Node', node],
  ['browsers', browser],
])('%s: a call counts as made by a handler only while that handler runs', async (_, platform) => {
  const probe = async (): Promise<boolean> => {
    await setImmediate()
    return platform.isInHandler()
  }
  const concurrent = probe()
  let awaited: boolean | undefined
  let detached: Promise<boolean> | undefined
  await platform.callHandler(async () => {
    awaited = await probe()
    detached = probe()
  }, undefined)
  expect([awaited, await concurrent, await detached]).toEqual([true, false, false])
})
