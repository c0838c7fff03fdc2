import { it } from 'vitest'
import { runNetworkModel, workloadNames } from './model.ts'

it.each(workloadNames)('%s needs no reconnect on a slow link', name =>
  runNetworkModel(name, 1, false),
)

it.each(workloadNames)('%s recovers from stalls and outages', name =>
  runNetworkModel(name, 1, true),
)
