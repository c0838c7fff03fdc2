// Every pair of writer, reader, step in between and kind of record. CONTRIBUTING.md says how to add a row.

import { testSeed } from '../seed.ts'
import { describeCases } from './runner.ts'
import { allCases } from './table.ts'

describeCases(allCases(testSeed))
