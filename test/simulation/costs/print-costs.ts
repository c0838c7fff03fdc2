// The process that the benchmark `scale-stripes` starts for each case, which is its argument. It prints JSON.

import type { AppendCase, LinkCase } from '../../harness/append-costs.ts'
import { measureAppends } from './append-costs.ts'
import { measureLinks } from './link-costs.ts'

const input = JSON.parse(process.argv[2] ?? '') as AppendCase | LinkCase
console.log(JSON.stringify(await ('specs' in input ? measureLinks(input) : measureAppends(input))))
