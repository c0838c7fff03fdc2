import { it } from 'vitest'
import { runLockModel } from './lock-model.ts'
import { runCallModel } from './model.ts'

it.each([
  ['table.update', 'outage'],
  ['a read-only transaction', 'outage'],
  ['record.commit', 'outage'],
  ['table.lock', 'outage'],
  ['table.lock', 'quota'],
] as const)('%s outlasts the %s', (name, condition) => runCallModel(name, condition, 1))

it('a lock has one holder through a close', () => runLockModel('close', 2))
