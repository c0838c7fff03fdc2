// Areas: broker/applications/tables

import { expect, it } from 'vitest'
import { RevisionTracker } from '../../../client/table/revision-tracker.ts'
import { LogloomError } from '../../../wire/errors.ts'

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

it('forgets the oldest table beyond 10,000', () => {
  const connection: { divergence: LogloomError | undefined } = { divergence: undefined }
  const tracker = new RevisionTracker(connection)
  for (let i = 0; i <= 10_000; i++) tracker.add(`t${i}`, 1)
  connection.divergence = new LogloomError('HISTORY_CHANGED', 'restored')
  expect(['t1', 't0'].map(table => tracker.check(table, 1)?.code)).toEqual(['CONFLICT', undefined])
})
