// Runs the table on what earlier releases have written, with those releases and with this build.

import { join } from 'node:path'
import { expect, it } from 'vitest'
import type { startBroker } from '../../../../broker/index.ts'
import { buildRelease } from '../../../compatibility/upgrade/releases.ts'
import { checkRow, tryStart } from './check-row.ts'
import { nameOf, type Row, rows } from './oracle.ts'
import { World } from './world.ts'

/** These releases served the directory's log with `fromStorage`, whatever the bucket held. */
const ignoredFromStorage = ({ mode, directory }: Row): boolean =>
  mode.startsWith('from') && directory !== 'absent'

it.each(['0.15.0', '0.16.0'] as const)(
  'the valid starts of %s serve the same records',
  async version => {
    const release = (await import(join(buildRelease(version), 'dist/broker/index.js'))) as {
      readonly startBroker: typeof startBroker
    }
    const world = await World.create(release.startBroker)
    // Release 0.15.0 has no `offsetJump`, and its mirrors are not promoted with one.
    const extraOf = ({ directory, bucket }: Row): Row['extra'] =>
      version === '0.15.0' && directory === 'absent' && ['mirror', 'reused'].includes(bucket)
        ? 'none'
        : 'leftovers'
    for (const row of rows.filter(each => each.extra === extraOf(each))) {
      const { records } = await checkRow(world, row)
      if (records === undefined && ignoredFromStorage(row)) continue
      world.restore(row)
      const old = await tryStart(world.optionsOf(row), release.startBroker)
      expect.soft(records, nameOf(row)).toEqual(old.records)
    }
  },
)
