// The parser of `changeMirror` rejects fields that do not fit the action.

import { expect, it } from 'vitest'
import { mirrorChangeOf } from '../../../broker/gateway/parse/mirror.ts'

it.each([
  [{ action: 'stop' }, 'action'],
  [{ action: 'start' }, 'spec'],
  [{ action: 'start', spec: 's3://logs/a', acks: 1 }, 'acks'],
  [{ action: 'resume', acks: 'both' }, 'acks'],
  [{ action: 'remove', spec: 's3://logs/a' }, 'spec'],
])('rejects %j, and names the field %s', (fields, field) => {
  expect(() => mirrorChangeOf({ op: 'changeMirror', ...fields })).toThrow(
    expect.objectContaining({
      code: 'INVALID_REQUEST',
      details: expect.objectContaining({ field }),
    }),
  )
})
