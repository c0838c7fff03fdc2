// Rolling upgrades from the oldest release that supports them, and from the last one.

import { it } from 'vitest'
import { lastRelease } from './releases.ts'
import { checkRollingUpgrade } from './rolling-upgrade.ts'
import { checkOldBrokerRejectsTokens, checkSubjectUpgrade } from './subject-gates.ts'

it.each(['0.2.0', lastRelease] as const)(
  'upgrades from %s under load, and can roll back until the last node',
  checkRollingUpgrade,
)

it('allows subjects and record keys only after the last node', checkSubjectUpgrade)

it('0.9.1 rejects tokens with a subject or a record key', checkOldBrokerRejectsTokens)
