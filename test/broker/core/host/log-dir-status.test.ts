import { expect, it } from 'vitest'
import { logDirFindings, parseLogDirs } from '../../../../broker/core/host/log-dir-status.ts'
import type { LogDirStatus } from '../../../../wire/responses/log.ts'

const dir: LogDirStatus = { id: 'a1', path: '/a', state: 'online', writtenBytes: 0 }

it('a full or offline directory degrades health, and a cordoned one does not', () => {
  const dirs: LogDirStatus[] = [
    dir,
    { ...dir, state: 'cordoned' },
    { ...dir, state: 'full' },
    { ...dir, state: 'offline', problem: 'mount /a' },
  ]
  expect(logDirFindings(dirs, 'n2')).toEqual([
    {
      code: 'STORAGE_LOW',
      level: 'degraded',
      text: 'free up space in the log directory /a: it is full (node n2)',
    },
    { code: 'LOG_DIR_FAILING', level: 'degraded', text: 'mount /a (node n2)' },
  ])
})

it("skips invalid entries in another node's report", () => {
  const invalid = [
    null,
    'a',
    { ...dir, state: 'new' },
    { ...dir, path: 1 },
    { ...dir, freeBytes: '1' },
  ]
  expect(parseLogDirs([...invalid, dir])).toEqual([dir])
})
