// Runs SQL in a broker, over HTTP and WebSocket, and finds its engine processes.

import { execFileSync } from 'node:child_process'
import type { SqlColumn, SqlSummary } from '../../../../wire/sql.ts'
import {
  type Frame,
  RawClient,
  type WireError,
} from '../../../support/broker/gateway/raw-client.ts'
import { httpUrl, type Listening } from '../../../support/metrics-page.ts'

/** Computes for hours without reading or returning anything. */
export const endless = 'select sum(hash(i)) from range(1e15::bigint) t(i)'
/** Returns rows for hours. */
export const endlessRows = "select i, repeat('x', 200) as text from range(1e15::bigint) t(i)"

export interface Answer extends Partial<SqlSummary> {
  readonly status: number
  readonly columns?: readonly SqlColumn[]
  readonly rows?: readonly Frame[]
  readonly error?: WireError
}

/** `body` is sent as it is if it is a string. */
export function post(broker: Listening, body: object | string, init: RequestInit = {}) {
  const text = typeof body === 'string' ? body : JSON.stringify(body)
  return fetch(httpUrl(broker, '/sql'), { method: 'POST', body: text, ...init })
}

export async function answerOf(request: Promise<Response>): Promise<Answer> {
  const response = await request
  return { ...((await response.json()) as object), status: response.status }
}

export function query(broker: Listening, sql: string, token?: string): Promise<Answer> {
  const headers = token === undefined ? {} : { authorization: `Bearer ${token}` }
  return answerOf(post(broker, { sql }, { headers }))
}

export async function rawClient({ url }: Listening, token?: string): Promise<RawClient> {
  const client = await RawClient.dial(url)
  await client.call('hello', { protocol: 1, client: 'sql', ...(token && { auth: { token } }) })
  return client
}

/** `first` and all later pages. @throws the query's error */
export async function pagesOf(client: RawClient, first: Frame): Promise<Frame[]> {
  const pages = [first]
  for (let { cursor } = first; cursor !== undefined; cursor = pages.at(-1)?.['cursor'])
    pages.push(await client.call('sqlFetch', { cursor }))
  return pages
}

/** The pids of the live engines with this `sqlMemoryBytes` that `parent` has started. */
export function enginesOf(memoryBytes: number, parent = process.pid): number[] {
  return processes()
    .filter(({ ppid, args }) => ppid === parent && args.includes(`"memoryBytes":${memoryBytes}`))
    .map(({ pid }) => pid)
}

/** Without zombies, which a container may never reap. */
export function processes() {
  const columns = ['pid', 'ppid', 'pgid', 'nice', 'state', 'args'].flatMap(name => [
    '-o',
    `${name}=`,
  ])
  return execFileSync('ps', ['-A', '-ww', ...columns], { encoding: 'utf8', maxBuffer: 64 << 20 })
    .trim()
    .split('\n')
    .map(line => {
      const [pid, ppid, pgid, nice, state = '', ...args] = line.trim().split(/\s+/)
      const ids = { pid: Number(pid), ppid: Number(ppid), pgid: Number(pgid) }
      return { ...ids, nice: Number(nice), state, args: args.join(' ') }
    })
    .filter(({ state }) => !state.startsWith('Z'))
}
