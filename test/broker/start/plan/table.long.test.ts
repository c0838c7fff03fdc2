// Each start of the table serves the log that it names, or fails without a write, and a dry run predicts which.

import { it } from 'vitest'
import { checkRow } from './check-row.ts'
import { extraFlags, rows } from './oracle.ts'
import { World } from './world.ts'

it.each(Object.keys(extraFlags))(
  'each start with the flags %s has the right result',
  async extra => {
    const world = await World.create()
    for (const row of rows.filter(each => each.extra === extra)) await checkRow(world, row)
  },
)
