// Loads and caches the JSON Web Key Set from a URL or a file.
//
// One fetch runs at a time, bounded in time and size, and at most once per `retryMs` whatever tokens arrive. Cached
// keys stay in use if the issuer is unreachable or the file becomes writable by other users (trust-anchor.ts). An
// unknown key ID triggers a refresh, since issuers rotate their keys.

import type { JSONWebKeySet } from 'jose'
import { decodeText } from '../../../wire/text/text-input.ts'
import { readTrustAnchor } from './trust-anchor.ts'

const fetchTimeoutMs = 3000
const keySetBytesMax = 262_144
const refreshMs = 600_000
const retryMs = 30_000

export class KeySet {
  private readonly source: { readonly url: string } | { readonly file: string }
  private readonly now: () => number
  private readonly onError: (reason: string) => void
  private current: JSONWebKeySet | undefined
  private triedAt = Number.NEGATIVE_INFINITY
  private loadedAt = Number.NEGATIVE_INFINITY
  private fetching: Promise<void> | undefined

  constructor(
    source: { readonly url: string } | { readonly file: string },
    now: () => number,
    onError: (reason: string) => void,
  ) {
    this.source = source
    this.now = now
    this.onError = onError
  }

  /** The keys, or undefined if none were ever loaded. Set `unknownKey` if the cached set lacks the required key. */
  async keys(unknownKey = false): Promise<JSONWebKeySet | undefined> {
    const now = this.now()
    const isStale = unknownKey || now - this.loadedAt >= refreshMs
    // A routine refresh runs in the background. Callers wait only if the key they need is missing.
    if (isStale && now - this.triedAt >= (this.current === undefined ? retryMs / 30 : retryMs)) {
      this.triedAt = now
      this.fetching = this.load().finally(() => {
        this.fetching = undefined
      })
    }
    if (this.current === undefined || unknownKey) await this.fetching
    return this.current
  }

  private async load(): Promise<void> {
    try {
      const text =
        'file' in this.source ? readTrustAnchor(this.source.file) : await fetchText(this.source.url)
      this.current = parse(text)
      this.loadedAt = this.now()
    } catch (error) {
      this.onError((error as Error).message)
    }
  }
}

function parse(text: string): JSONWebKeySet {
  // Replacement characters would alter key IDs.
  if (text.includes('\uFFFD')) throw new Error('it is not UTF-8: save it as UTF-8')
  const value = JSON.parse(text) as { keys?: unknown }
  if (!Array.isArray(value.keys)) throw new Error('it is not a JSON Web Key Set: it has no keys')
  return value as JSONWebKeySet
}

async function fetchText(url: string): Promise<string> {
  const signal = AbortSignal.timeout(fetchTimeoutMs)
  const response = await fetch(url, {
    signal,
    redirect: 'error',
    headers: { accept: 'application/json' },
  })
  if (!response.ok) {
    await response.body?.cancel()
    throw new Error(`HTTP ${response.status}`)
  }
  const chunks: Uint8Array[] = []
  let bytes = 0
  for await (const chunk of response.body ?? []) {
    bytes += (chunk as Uint8Array).length
    if (bytes > keySetBytesMax)
      throw new Error(`it has more than ${keySetBytesMax} bytes (keySetBytesMax)`)
    chunks.push(chunk as Uint8Array)
  }
  return decodeText(Buffer.concat(chunks), 'the response')
}
