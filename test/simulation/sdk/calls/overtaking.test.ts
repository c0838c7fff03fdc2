import { it } from 'vitest'
import { loadNames, runOvertakingModel } from './overtaking.ts'

it.each(loadNames)('renewals and acks overtake %s', name => runOvertakingModel(name, 0))
