// A worker process for crashes.long.test.ts. Usage: worker.ts URL PLAN

import { aggregate, connect } from 'logloom/client'
import { optionsOf, type Plan } from './aggregation.ts'

const [url = '', plan = ''] = process.argv.slice(2)
await aggregate(await connect(url), optionsOf(JSON.parse(plan) as Plan))
