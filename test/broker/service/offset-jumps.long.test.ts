// The histories after the one in offset-jumps.test.ts.
//
// Areas: broker/core/state, broker/core/snapshot, broker/cli/snapshot

import { it } from 'vitest'
import { checkHistory } from './jump-histories.ts'

it.each([1, 2])('counts records across jumps of any size: history %i', checkHistory)
