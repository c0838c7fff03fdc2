// An HTTP write with an Idempotency-Key.

import type { RunningBroker } from '../../../broker/index.ts'

/** @returns the status, or 'replayed' for a deduplicated request */
export async function postWithKey(
  { port }: RunningBroker,
  topic: string,
  key = 'k',
): Promise<number | 'replayed'> {
  const init = { method: 'POST', body: '{"value":1}', headers: { 'idempotency-key': key } }
  const { status, headers } = await fetch(`http://127.0.0.1:${port}/topics/${topic}/records`, init)
  return headers.has('idempotency-replayed') ? 'replayed' : status
}
