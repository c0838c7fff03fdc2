// Finds out, without the peer connection, whether another broker may be serving clients. It sends no credentials.
//
//   its /health          its peer address     conclusion
//   503                                       it does not serve
//   another response                          it may serve
//   no response          accepts or refuses   the machine is reachable, so the process is down or hangs
//   no response          is unreachable       a partition, or the machine is off: it may serve

import { get as httpGet } from 'node:http'
import { get as httpsGet } from 'node:https'
import { connect } from 'node:net'

const timeoutMs = 700
const noResponseCodes = /^(ABORT_ERR|ECONN|EHOST|ENET|ENOTFOUND|EAI_|ETIMEDOUT)/

/** Never rejects. */
export async function mayBeServing(clientUrl: string, peerUrl: string): Promise<boolean> {
  const [isServing, isUp] = await Promise.all([checkHealth(clientUrl), isReachable(peerUrl)])
  return isServing ?? !isUp
}

/** Undefined without a response. A certificate that this node does not trust is a response too. */
async function checkHealth(clientUrl: string): Promise<boolean | undefined> {
  if (!/^wss?:/.test(clientUrl) || !URL.canParse(clientUrl)) return undefined
  const url = new URL(clientUrl.replace(/^ws/, 'http'))
  url.pathname = `${url.pathname.replace(/\/$/, '')}/health`
  const get = url.protocol === 'https:' ? httpsGet : httpGet
  return new Promise(resolve => {
    get(url, { agent: false, signal: AbortSignal.timeout(timeoutMs) }, response => {
      resolve(response.statusCode !== 503)
      response.destroy()
    }).on('error', ({ code = '' }: NodeJS.ErrnoException) =>
      resolve(noResponseCodes.test(code) ? undefined : true),
    )
  })
}

function isReachable(peerUrl: string): Promise<boolean> {
  const { hostname, port, protocol } = new URL(peerUrl)
  return new Promise(resolve => {
    const socket = connect({
      host: hostname.replace(/^\[|\]$/g, ''),
      port: Number(port || (protocol === 'wss:' ? 443 : 80)),
      signal: AbortSignal.timeout(timeoutMs),
    })
    socket.on('connect', () => {
      resolve(true)
      socket.destroy()
    })
    socket.on('error', ({ code }: NodeJS.ErrnoException) => resolve(code === 'ECONNREFUSED'))
  })
}
