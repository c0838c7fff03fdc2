// Runs the conformance suite on the built-in loglets, plain and striped.

import { describe, it } from 'vitest'
import { runLogletConformance } from '../../loglets/conformance/index.ts'
import { fixtureOf } from '../support/loglets/fixture.ts'

const specs = [
  'memory',
  'striped:1:memory',
  'striped:2:memory',
  'striped:3:memory',
  'striped:2:striped:2:memory',
  'file',
  'striped:2:file',
  'striped:4:file,segment.bytes=65536',
  'striped:2:striped:2:file',
  'file,sync=1000ms',
  'striped:2:file,sync=10ms',
]

for (const spec of specs)
  runLogletConformance(
    spec,
    fixtureOf(spec),
    { describe, it },
    { singleWriter: spec.includes('file') },
  )
