// An Idempotency-Key that release 0.2.0 has stored still deduplicates.

import { expect, it } from 'vitest'
import { withRelease } from '../../compatibility/upgrade/releases.ts'
import { storedBroker } from '../../support/broker/data-copies.ts'
import { postWithKey } from './post-with-key.ts'

it('deduplicates keys stored by release 0.2.0', () =>
  withRelease('0.2.0', async release => {
    const old = await storedBroker({ release })
    expect(await postWithKey(old, 'a')).toBe(200)
    await old.close()
    expect(await postWithKey(await storedBroker({ data: old.data }), 'a')).toBe('replayed')
  }))
