// A violating history for each rule, and a valid one.

import { expect, it } from 'vitest'
import { KafkaRules } from './kafka-rules.ts'

/** Offset 1 belongs to an aborted record. */
function history(): KafkaRules {
  const rules = new KafkaRules()
  rules.transaction(['a', 'b'])
  rules.transaction(['never', 'seen'])
  rules.found(0, 0, 'a')
  rules.found(0, 2, 'b')
  return rules
}

it('accepts a valid history', () => {
  const rules = history()
  rules.deliver(0, 0, 'a')
  rules.deliver(0, 2, 'b')
  rules.commit(0, 3)
  expect(rules.verdict()).toEqual({ torn: 0, skipped: 0, uncommitted: 0 })
})

it('ignores records that a group has not committed yet', () => {
  const rules = history()
  rules.deliver(0, 0, 'a')
  rules.commit(0, 2)
  expect(rules.verdict()).toEqual({ torn: 0, skipped: 0, uncommitted: 0 })
})

it('counts partially visible transactions', () => {
  const rules = history()
  rules.transaction(['c', 'd'])
  rules.found(3, 0, 'd')
  expect(rules.verdict()).toEqual({ torn: 1, skipped: 0, uncommitted: 0 })
})

it('counts records that a group skipped', () => {
  const rules = history()
  rules.deliver(0, 2, 'b')
  rules.commit(0, 3)
  rules.commit(0, 1)
  expect(rules.verdict()).toEqual({ torn: 0, skipped: 1, uncommitted: 0 })
})

it('counts aborted records that were delivered to a group', () => {
  const rules = history()
  rules.deliver(0, 0, 'a')
  rules.deliver(0, 1, 'never')
  expect(rules.verdict()).toEqual({ torn: 0, skipped: 0, uncommitted: 1 })
})
