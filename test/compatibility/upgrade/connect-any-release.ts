// Lets a test write and read data on a broker of any release, although this build's SDK rejects the older ones.

import { type Client, connect } from '../../../client/index.ts'
import { hasCode } from '../../../wire/errors.ts'
import { withRelease } from './releases.ts'

/** Uses this build's SDK, or else that of 0.24.0, the last one that works with all earlier brokers. */
export function connectToAnyRelease(...args: Parameters<typeof connect>): Promise<Client> {
  return connect(...args).catch((error: unknown) => {
    if (!hasCode(error, ['UNSUPPORTED_PROTOCOL'])) throw error
    return withRelease('0.24.0', ({ client }) => client.connect(...args))
  })
}
