// An HTTPS request that trusts the lab's CA, which `fetch` cannot be told to do.

import type { IncomingMessage } from 'node:http'
import { type RequestOptions, request } from 'node:https'
import { json, text } from 'node:stream/consumers'

/** As in etcdctl. */
const timeoutMs = 5000

/** Returns the response's body, whatever its status. With `body`, the request is a POST. */
export async function requestJson<T>(
  url: string,
  options: RequestOptions,
  body?: object,
): Promise<T> {
  return (await json(await send(url, options, body))) as T
}

/** @throws unless the status is 200 */
export async function requestText(url: string, options: RequestOptions): Promise<string> {
  const response = await send(url, options)
  const body = await text(response)
  if (response.statusCode === 200) return body
  throw new Error(`${url} responded with ${response.statusCode}: ${body}`)
}

function send(url: string, options: RequestOptions, body?: object): Promise<IncomingMessage> {
  const method = body === undefined ? 'GET' : 'POST'
  const signal = options.signal ?? AbortSignal.timeout(timeoutMs)
  return new Promise<IncomingMessage>((resolve, reject) => {
    request(url, { ...options, method, signal }, resolve)
      .on('error', reject)
      .end(JSON.stringify(body))
  })
}
