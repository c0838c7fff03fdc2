import { it } from 'vitest'
import { runHistoryModel } from './model.ts'

it.each([
  ['a producer whose added partition is lost', 6],
  ['a transaction whose output topic is lost', 8],
  ['a queue that holds records of a lost partition', 25],
  ['a wipe, two copies and a rollback', 61],
  ['a copy, a power cut, a wipe and a rollback', 68],
])('clients keep their guarantees with %s (seed %i)', (_, seed) => runHistoryModel(seed))
