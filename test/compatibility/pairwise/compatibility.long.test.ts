// Every pair of writer, reader, step in between, kind of record and kind of topic.
// See docs/internals/contributing/tests.md.
//
// Areas: broker/core/batches, broker/core/maintenance, broker/core/snapshot, broker/service, broker/kafka, client

import { testSeed } from '../../support/seed.ts'
import { describeCases } from './runner.ts'
import { allCases } from './table.ts'

describeCases(allCases(testSeed))
