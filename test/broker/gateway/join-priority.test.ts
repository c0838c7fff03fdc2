// Joins get low priority while the event loop is busy; other requests do not.

import { expect, it } from 'vitest'
import { isJoinRequest } from '../../../broker/gateway/join-priority.ts'
import { packFrame } from '../../../wire/frames/frame.ts'

const join = { group: 'g', memberId: 'm', topics: ['t'] }

it('detects a join wherever its op field is', () => {
  expect(isJoinRequest(packFrame({ ...join, op: 'joinGroup', id: 70_000 }))).toBe(true)
  expect(isJoinRequest(packFrame({ id: 1, op: 'joinGroup', ...join }))).toBe(true)
})

it('does not mistake other requests for joins', () => {
  expect(isJoinRequest(packFrame({ ...join, op: 'leaveGroup', id: 1 }))).toBe(false)
  expect(isJoinRequest(packFrame({ topic: 'joinGroup', op: 'fetch', id: 1 }))).toBe(false)
})
