// Rolling upgrades from the releases before the last one, whose missing features wait for the last node.
//
// Areas: broker/core/state, broker/applications

import { it } from 'vitest'
import { checkRollingUpgrade } from './rolling-upgrade.ts'
import { checkOldBrokerRejectsTokens, checkSubjectUpgrade } from './subject-gates.ts'

it.each([
  '0.2.0',
  '0.6.0',
  '0.7.0',
  '0.8.1',
  '0.9.1',
  'level 21',
  '0.10.0',
  '0.11.1',
  '0.12.0',
  '0.13.0',
  '0.14.0',
  '0.15.0',
  '0.16.0',
  '0.17.0',
  '0.18.0',
  '0.19.0',
  '0.20.0',
  '0.21.0',
  '0.22.0',
  '0.23.0',
] as const)(
  'upgrades from %s under load, and can roll back until the last node',
  checkRollingUpgrade,
)

it('allows subjects and record keys only after the last node', () => checkSubjectUpgrade('0.9.1'))

it('allows read keys only after the last node', () => checkSubjectUpgrade('0.12.0'))

it.each(['0.9.1', '0.12.0'] as const)(
  '%s rejects tokens with restrictions that it lacks',
  checkOldBrokerRejectsTokens,
)
