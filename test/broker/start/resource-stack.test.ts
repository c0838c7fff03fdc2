// The order in which resources are closed, also if some fail.

import { expect, it } from 'vitest'
import { ResourceStack } from '../../../broker/start/resource-stack.ts'

it('closes each resource once, in reverse order, and reports each error', async () => {
  const events: unknown[] = []
  const record = (event: unknown): void => void events.push(event)
  const stack = new ResourceStack({ info: record, warn: record, error: record })
  stack.defer(() => record('lock'))
  stack.defer(() => Promise.reject(new Error('second')))
  stack.transfer([stack.use({ close: () => record('part') })], { close: () => record('owner') })
  stack.defer(() => Promise.reject(new Error('first')))
  await expect(stack.close()).rejects.toThrow('first')
  await stack.closeAfterFailure()
  expect(events).toEqual(['owner', { error: 'second' }, 'lock', { error: 'first' }])
})
