// The oldest and the newest stored format. stored-data.long.test.ts has the others.

import { describe } from 'vitest'
import { formats, testStoredData } from './stored-data.ts'

describe.each([...formats.slice(0, 1), ...formats.slice(-1)])('data of %s', testStoredData)
