// Finds out, without the peer connection, whether another broker may be serving clients. It sends no credentials.
//
//   its /ready    its peer address     conclusion
//   200 or 503                         it serves, or it does not
//   no response   accepts or refuses   it does not: the machine is reachable, so the process is down or hangs
//   no response   is unreachable       unknown: a partition, or the machine is off

import { get as httpGet } from 'node:http'
import { get as httpsGet } from 'node:https'
import { connect } from 'node:net'

const timeoutMs = 700

/** Undefined if it is unknown whether the broker serves. Never rejects. */
export async function probeBroker(
  clientUrl: string,
  peerUrl: string,
): Promise<boolean | undefined> {
  const [status, isUp] = await Promise.all([requestReadiness(clientUrl), isReachable(peerUrl)])
  if (status === 200) return true
  return status === 503 || (status === undefined && isUp) ? false : undefined
}

/** The HTTP status; undefined without a response. */
async function requestReadiness(clientUrl: string): Promise<number | undefined> {
  if (!/^wss?:/.test(clientUrl) || !URL.canParse(clientUrl)) return undefined
  const url = new URL(clientUrl.replace(/^ws/, 'http'))
  url.pathname = `${url.pathname.replace(/\/$/, '')}/ready`
  const get = url.protocol === 'https:' ? httpsGet : httpGet
  // Nodes need not know the CA of the client ports. A forged status can do no more than dropped packets can.
  const options = {
    agent: false,
    rejectUnauthorized: false,
    signal: AbortSignal.timeout(timeoutMs),
  }
  return new Promise(resolve => {
    get(url, options, response => {
      resolve(response.statusCode)
      response.destroy()
    }).on('error', () => resolve(undefined))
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
