// The client's authentication token: a fixed string, or a function that returns one.
//
// A token function is called for each connection, and again to refresh its token (token-refresh.ts). While it fails, a
// new connection waits for the next attempt. It refuses a user by returning null, which closes the client. So does a
// token of another user, because the client's pending work belongs to the first one.

import { abortable } from '../../wire/async/abortable.ts'
import { backoffMs } from '../../wire/async/backoff.ts'
import { invalidRequest } from '../../wire/errors.ts'
import { LogloomError, warn } from '../../wire/index.ts'
import { type ClientClock, systemClock } from '../base/clock.ts'
import { classTag } from '../base/values.ts'

/**
 * A token, or a function that is called for each connection, before the token expires, and after a denial. The function
 * returns null if the user may no longer connect, which closes the client with AUTHENTICATION_REQUIRED.
 */
export type TokenSource = string | (() => string | null | Promise<string | null>)

/** Consecutive token function failures after which the client warns and backs off more slowly. */
const quickFailures = 3
const slowBackoff = { baseMs: 1000, maxMs: 30_000 }

/** Deliberately lax, because brokers without authentication accept any string. */
const mayBeToken = /^[^<\n]+$/
/** One of Logloom's tokens, or a JWT. */
const wellFormedToken = /^(ll[a-z]_[\w.-]+|[\w-]+\.[\w-]+\.[\w-]+)$/

/** Provides the token for each new connection. */
export class Credential {
  readonly isFunction: boolean
  readonly #source: TokenSource | undefined
  readonly #clock: ClientClock
  readonly #timeoutMs: number
  #failures = 0
  /** Consecutive tokens that a broker has rejected. */
  #rejections = 0
  /** The function's last usable result. */
  #latest = ''
  /** The principal and subject of the first authenticated connection. */
  #user: string | undefined
  /** That of the function's first token, even if no broker was reachable then. */
  #subject: string | undefined

  /** @throws INVALID_REQUEST if `source` is neither a string nor a function */
  constructor(source: TokenSource | undefined, clock = systemClock, timeoutMs = 30_000) {
    this.#source = source
    this.#clock = clock
    this.#timeoutMs = timeoutMs
    this.isFunction = typeof source === 'function'
    if (source === undefined || typeof source === 'string' || this.isFunction) return
    const type = classTag(source)
    throw invalidRequest(
      `token must be a string or a function that returns one, not of type ${type}`,
      {
        field: 'token',
        hint: type === 'Promise' ? 'await it' : "read the file as a string: readFile(path, 'utf8')",
      },
    )
  }

  /** Like {@link resolve}, with a `retryAfterMs` that grows while the function fails, unless `isUrgent`. */
  async next(signal: AbortSignal, isUrgent?: boolean): Promise<string | undefined> {
    try {
      const token = await this.resolve(signal)
      this.#failures = 0
      return token
    } catch (error) {
      signal.throwIfAborted()
      if (!(error instanceof LogloomError) || error.code !== 'CONNECTION_CLOSED') throw error
      const slow = ++this.#failures - quickFailures
      if (slow < 0) throw error
      if (slow === 0)
        warn(`cannot connect because ${error.message}; retrying`, 'LOGLOOM_CONNECTION')
      if (isUrgent) throw error
      const retryAfterMs = backoffMs(slowBackoff, slow)
      const { code, message, cause, hint } = error
      throw new LogloomError(code, message, { retryAfterMs }, { cause, hint })
    }
  }

  /**
   * Gets one token from the source.
   * @throws CONNECTION_CLOSED if the function fails, AUTHENTICATION_REQUIRED if it returns null or has never returned a
   * string, or the signal's reason
   */
  async resolve(signal: AbortSignal): Promise<string | undefined> {
    const source = this.#source
    // A token read from a file often ends with a newline.
    if (typeof source !== 'function') return source?.trim()
    const result = await this.#call(source, signal)
    // Once the function has worked, any other result comes from an outage of its server.
    const hasWorked = wellFormedToken.test(this.#latest)
    if (result === null || (typeof result !== 'string' && !hasWorked))
      throw new LogloomError(
        'AUTHENTICATION_REQUIRED',
        `the token function ${result === null ? 'returned null' : 'did not return a string'}`,
      )
    const token = typeof result === 'string' ? result.trim() : ''
    if (!(hasWorked ? wellFormedToken : mayBeToken).test(token))
      throw failed(result === '' ? 'it returned an empty string' : 'the result is not a token')
    this.#latest = token
    if (wellFormedToken.test(token)) this.#subject ??= subjectOf(token)
    return token
  }

  /**
   * Call when a broker has accepted `token` for `principal`, which is empty if it requires no authentication.
   * @returns false if the client belongs to another principal or subject
   */
  onAccepted(token: string | undefined, principal: string): boolean {
    this.#rejections = 0
    if (principal === '') return true
    const subject = subjectOf(token)
    const user = JSON.stringify([principal, subject])
    this.#user ??= user
    return user === this.#user && subject === (this.#subject ?? subject)
  }

  /** Call when a broker has rejected a token. @returns whether another attempt may succeed */
  onRejected(): boolean {
    // A function's token may just have expired. Text or JSON is the error response of its server.
    return this.isFunction && (/[\s{]/.test(this.#latest) || ++this.#rejections < 2)
  }

  async #call(source: () => unknown, signal: AbortSignal): Promise<unknown> {
    let cancel = (): void => {}
    const call = new Promise((resolve, reject) => {
      const timeout = (): void => reject(new Error(`no result within ${this.#timeoutMs} ms`))
      cancel = this.#clock.schedule(this.#timeoutMs, timeout)
      Promise.resolve().then(source).then(resolve, reject)
    })
    try {
      return await abortable(call, signal)
    } catch (cause) {
      signal.throwIfAborted()
      throw failed(cause instanceof Error ? cause.message : 'it threw', cause)
    } finally {
      cancel()
    }
  }
}

/** The subject of a scoped token or a JWT, which the handshake's response does not name. Empty if it has none. */
function subjectOf(token = ''): string {
  const payload = /^(?:llt_|[\w-]+\.)([\w-]+)\./.exec(token)?.[1]
  if (payload === undefined) return ''
  try {
    const json = Uint8Array.fromBase64(payload, { alphabet: 'base64url' })
    const claims = JSON.parse(new TextDecoder().decode(json))
    return String(claims?.[token.startsWith('llt_') ? 'u' : 'sub'] ?? '')
  } catch {
    // The broker rejects a malformed token, and says why.
    return ''
  }
}

function failed(reason: string, cause?: unknown): LogloomError {
  const hint = 'it will be called again on the next attempt'
  const options = cause === undefined ? { hint } : { hint, cause }
  return new LogloomError('CONNECTION_CLOSED', `the token function failed: ${reason}`, {}, options)
}
