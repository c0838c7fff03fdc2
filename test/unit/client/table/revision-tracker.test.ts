import { expect, it } from 'vitest'
import { RevisionTracker } from '../../../../client/table/revision-tracker.ts'
import { LogloomError } from '../../../../wire/errors.ts'

it('rejects a revision from before each divergence once, unless it was read again', () => {
  const connection: { divergence: LogloomError | undefined } = { divergence: undefined }
  const tracker = new RevisionTracker(connection)
  const findRejected = (table: string): readonly number[] =>
    [0, 1, 2, 3].filter(revision => tracker.check(table, revision)?.code === 'CONFLICT')
  tracker.add('t', 2)
  expect(findRejected('t')).toEqual([])

  connection.divergence = new LogloomError('HISTORY_CHANGED', 'restored')
  tracker.add('t', 1)
  tracker.add('t', 3)
  expect(findRejected('other')).toEqual([])
  expect(findRejected('t')).toEqual([0, 2])
  expect(findRejected('t')).toEqual([])

  connection.divergence = new LogloomError('HISTORY_CHANGED', 'restored again')
  expect(findRejected('t')).toEqual([0, 1, 2, 3])
})
