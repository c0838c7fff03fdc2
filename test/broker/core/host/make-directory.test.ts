import { expect, it } from 'vitest'
import { unwritable } from '../../../../broker/core/host/make-directory.ts'

it.for([
  { code: 'ENOSPC', remedy: 'free up disk space for /data' },
  { code: 'EDQUOT', remedy: 'free up disk space for /data' },
  { code: 'EACCES', remedy: 'make the directory writable' },
])('names the remedy for $code', ({ code, remedy }) => {
  const cause = Object.assign(new Error(code), { code })
  expect(unwritable('/data', 'cannot write to /data', cause)).toMatchObject({
    code: 'DATA_DIR_UNWRITABLE',
    hint: expect.stringContaining(remedy),
  })
})
