// Checks the event itself with new connections: it loses what it declares, and offsets behave as it declares.

import assert from 'node:assert/strict'
import type { RecoveryClient } from '../types.ts'

export const canary: RecoveryClient = {
  name: 'canary',
  kind: 'SDK',
  start: async ({ name, event, inspector }) => {
    const send = async (value: string): Promise<number> =>
      (await (await inspector()).producer().send(name, { value })).offset
    await send('before')
    let last = 0
    return {
      advance: async () => {
        last = await send('at-risk')
      },
      resume: async () => {
        const step = (await send('after')) - last
        assert.equal(step > 1 ? 'jump' : step === 1 ? 'continue' : 'reused', event.offsets)
        const stored: unknown[] = []
        const options = { from: 'beginning', until: 'end', onLost: 'skip' } as const
        for await (const { value } of (await inspector()).read(name, options)) stored.push(value)
        const kept = { nothing: 2, tail: 1, records: 1, everything: 0 }[event.loses]
        assert.deepEqual(stored, [...['before', 'at-risk'].slice(0, kept), 'after'])
      },
    }
  },
}
