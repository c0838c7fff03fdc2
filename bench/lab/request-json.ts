// An HTTPS request that trusts the lab's CA, which `fetch` cannot be told to do.

import type { IncomingMessage } from 'node:http'
import { type RequestOptions, request } from 'node:https'
import { json } from 'node:stream/consumers'

/** As in etcdctl. */
const timeoutMs = 5000

/** Returns the response's body, whatever its status. With `body`, the request is a POST. */
export async function requestJson<T>(
  url: string,
  options: RequestOptions,
  body?: object,
): Promise<T> {
  const method = body === undefined ? 'GET' : 'POST'
  const signal = AbortSignal.timeout(timeoutMs)
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    request(url, { ...options, method, signal }, resolve)
      .on('error', reject)
      .end(JSON.stringify(body))
  })
  return (await json(response)) as T
}
