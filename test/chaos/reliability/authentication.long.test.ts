// The short run of the authentication suite.
//
// Areas: broker/core/security

import { expect, it } from 'vitest'
import { run } from './authentication.ts'

it('rejects invalid tokens, foreign origins and tokens in the URL', async () => {
  expect(await run({ form: 'short', seed: 1 })).toMatchObject({
    passed: true,
    counts: { letIn: 0 },
  })
})
