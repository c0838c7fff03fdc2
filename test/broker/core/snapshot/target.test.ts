// A snapshot's output path is checked before anything is read.

import { join } from 'node:path'
import { expect, it } from 'vitest'
import { createSnapshot } from '../../../../broker/cli/snapshot/snapshot-create.ts'
import type { Connection } from '../../../../client/connection/connection.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'

it.each(['missing/', 'missing/x.snapshot'])('a snapshot to %s fails immediately', async path => {
  const directory = temporaryDirectory()
  const calls: string[] = []
  const connection = { call: async (op: string) => calls.push(op) } as unknown as Connection
  await expect(createSnapshot(connection, join(directory, path))).rejects.toMatchObject({
    code: 'INVALID_REQUEST',
    message: expect.stringContaining('does not exist'),
    hint: expect.stringContaining('mkdir'),
  })
  expect(calls).toEqual([])
})
