// The entry point of the demo's load. It has its own process, so that it shares no broker's event loop or CPU metrics.

import { serveRequests } from './demo-process.ts'
import { type ExtraCheck, type LoadReport, OrderLoad } from './order-load.ts'

/** `start` has the brokers' URLs. The response is a report of `OrderLoad.verify`. */
export type LoadRequest = { readonly start: readonly string[] } | { readonly extra: ExtraCheck }

const load = new OrderLoad()

serveRequests(async (request: LoadRequest): Promise<LoadReport> => {
  if ('start' in request) await load.start(request.start)
  return load.verify('extra' in request ? request.extra : undefined)
})
