// The rolling upgrade from the last release. feature-gates.long.test.ts has the earlier ones.
//
// CI: gate

import { it } from 'vitest'
import { lastRelease } from './releases.ts'
import { checkRollingUpgrade } from './rolling-upgrade.ts'

it(`upgrades from ${lastRelease} under load, and can roll back until the last node`, () =>
  checkRollingUpgrade(lastRelease))
