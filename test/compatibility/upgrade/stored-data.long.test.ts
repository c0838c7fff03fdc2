// The stored formats between the oldest and the newest, which stored-data.test.ts has.
//
// Areas: broker/core, broker/start, broker/cli/snapshot, loglets/file, loglets/virtual-log

import { describe } from 'vitest'
import { formats, testStoredData } from './stored-data.ts'

describe.each(formats.slice(1, -1))('data of %s', testStoredData)
