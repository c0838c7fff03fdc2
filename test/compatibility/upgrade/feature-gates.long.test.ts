// Rolling upgrades from the releases before the last one, whose missing features wait for the last node.

import { it } from 'vitest'
import { checkRollingUpgrade } from './rolling-upgrade.ts'
import { checkOldBrokerRejectsTokens, checkSubjectUpgrade } from './subject-gates.ts'

it.each(['0.2.0', '0.6.0', '0.7.0', '0.8.1', '0.9.1', 'level 21', '0.10.0'] as const)(
  'upgrades from %s under load, and can roll back until the last node',
  checkRollingUpgrade,
)

it('allows subjects and record keys only after the last node', checkSubjectUpgrade)

it('0.9.1 rejects tokens with a subject or a record key', checkOldBrokerRejectsTokens)
