// Requests GET /health from one or more nodes, optionally polling (protocol.md 1.3).
//
// Guarantees: one result per node, in URL order. A node that cannot be reached gets the status `unreachable` and a
// reason.

import type * as http from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import type { HealthFinding, LogDirStatus } from '../../../client/index.ts'
import { tlsHint } from '../../../wire/transport/tls-hint.ts'
import { checkTokenFile, currentToken, uncheckedIdentity } from '../base/identity.ts'

/** The body of `GET /health`; for an unreachable node, only status and problems. */
export interface HealthBody {
  readonly status: string
  readonly version?: string
  readonly tail?: number
  readonly applied?: number
  readonly loglet?: string
  readonly problems: readonly string[]
  readonly findings?: readonly HealthFinding[]
  readonly logDirs?: readonly LogDirStatus[]
}

export interface HealthReport {
  readonly url: string
  readonly isHealthy: boolean
  readonly body: HealthBody
}

export interface HealthCheckOptions {
  /** `ws://` or `wss://`; several URLs are separated by commas. */
  readonly url: string
  readonly waitMs: number
  /** Accept `degraded` as healthy. */
  readonly serving: boolean
  /** Stops polling; the latest results are returned. */
  readonly signal: AbortSignal
}

const requestTimeoutMs = 5000
const pollIntervalMs = 100

/**
 * Polls all nodes until they are all healthy or the wait time expires, and returns the latest results. Also waits for
 * the token file to appear.
 * @throws UsageError if that file never appears
 */
export async function waitForHealth(options: HealthCheckOptions): Promise<readonly HealthReport[]> {
  const { url, waitMs, serving, signal } = options
  const urls = url.split(',')
  const deadlineMs = performance.now() + waitMs
  for (;;) {
    const reports = await Promise.all(urls.map(each => check(each, serving, signal)))
    const isExpired = signal.aborted || performance.now() + pollIntervalMs > deadlineMs
    if (reports.every(({ isHealthy }) => isHealthy)) return reports
    if (isExpired) {
      if (!signal.aborted) currentToken()
      return reports
    }
    await sleep(pollIntervalMs)
  }
}

async function check(url: string, serving: boolean, signal: AbortSignal): Promise<HealthReport> {
  const address = new URL(url.replace(/^ws/, 'http'))
  // A proxy may serve the broker under a path.
  address.pathname = `${address.pathname.replace(/\/$/, '')}/health`
  try {
    const { status, text } = await get(address, signal)
    const body = bodyOf(status, text)
    const isHealthy = status === 200 && (body.status === 'ok' || serving)
    return { url, isHealthy, body }
  } catch (error) {
    const reason = error instanceof Error ? error.message || String(error) : String(error)
    const hint = error instanceof Error ? tlsHint(url, error) : undefined
    const problems = [`${address.host}: ${reason}${hint === undefined ? '' : `; ${hint}`}`]
    return { url, isHealthy: false, body: { status: 'unreachable', problems } }
  }
}

function bodyOf(status: number, text: string): HealthBody {
  try {
    const body = JSON.parse(text) as HealthBody & { problems?: readonly string[] }
    if (typeof body.status === 'string')
      return { ...body, problems: body.problems ?? explainMissingDetails(body.status) }
  } catch {
    // Reported below.
  }
  throw new Error(
    `not a broker response (HTTP ${status}: ${text.trim().slice(0, 200)}); is this the client port?`,
  )
}

/** Explains why details are missing: without a valid token, the broker reports only its status. */
function explainMissingDetails(status: string): readonly string[] {
  const empty = checkTokenFile()
  if (empty !== undefined) return [`${empty.message}; ${empty.hint}`]
  if (currentToken() !== undefined)
    return ['the broker reports only its status because the token is invalid, expired or revoked']
  if (status === 'ok') return []
  return ['details require authentication: use --token-file']
}

async function get(address: URL, signal: AbortSignal): Promise<{ status: number; text: string }> {
  const { request }: typeof http = await import(
    address.protocol === 'https:' ? 'node:https' : 'node:http'
  )
  return new Promise((resolve, reject) => {
    const token = currentToken()
    const options = {
      timeout: requestTimeoutMs,
      agent: false,
      signal,
      ...uncheckedIdentity().tls,
      ...(token === undefined ? {} : { headers: { authorization: `Bearer ${token}` } }),
    }
    const call = request(address, options, response => {
      let text = ''
      response.setEncoding('utf8')
      response.on('data', (chunk: string) => {
        text += chunk
      })
      response.on('end', () => resolve({ status: response.statusCode ?? 0, text }))
      response.on('error', reject)
    })
    call.on('timeout', () => call.destroy(new Error(`no response within ${requestTimeoutMs} ms`)))
    call.on('error', reject)
    call.end()
  })
}
