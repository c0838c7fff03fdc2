// The process that the benchmark `scale-stripes` starts for each case, which is its argument. It prints JSON.

import type { AppendCase } from '../../harness/append-costs.ts'
import { measureAppends } from './append-costs.ts'

console.log(JSON.stringify(await measureAppends(JSON.parse(process.argv[2] ?? '') as AppendCase)))
