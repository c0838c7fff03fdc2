// Areas: broker/service/undo, broker/core/state/undo, client/producer, client/consumer

import { it } from 'vitest'
import { testSeed } from '../../../support/seed.ts'
import { runUndoModel } from './model.ts'

it.each(Array.from({ length: 24 }, (_, i) => testSeed + i))(
  'a running producer and consumer lose no record to an undone mistake (seed %i)',
  seed => runUndoModel(seed),
)
