// The signing key for scoped tokens must be 32 secret bytes whatever happened to its file. With a short key, anyone
// could forge a super user token.

import { createHmac } from 'node:crypto'
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { ScopedTokens, standaloneTokenKey } from '../../../../broker/core/security/scoped-tokens.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'

/** A token forged with a guessed key. */
function forged(key: Uint8Array): string {
  const claims = { p: 'User:admin', s: true, e: Date.now() + 60_000, n: '', g: [] }
  const text = Buffer.from(JSON.stringify(claims)).toString('base64url')
  return `llt_${text}.${createHmac('sha256', key).update(text).digest('base64url')}`
}

describe('the signing key for scoped tokens', () => {
  it.each([
    ['empty, as a full disk or a power cut leaves it', ''],
    ['only a line end', '\n'],
    ['cut', Buffer.alloc(20).toString('base64url')],
    ['of a byte less', Buffer.alloc(31).toString('base64url')],
    ['no base64url', '!'.repeat(43)],
  ])('is not read from a file that is %s', (_, content) => {
    const path = temporaryDirectory()
    const file = join(path, 'token.key')
    writeFileSync(file, content, { mode: 0o600 })
    const open = (): Uint8Array => standaloneTokenKey(path)
    expect(open).toThrow(expect.objectContaining({ code: 'INVALID_CONFIG' }))
    expect(open).toThrow(file)
    if (content.length > 1) expect(open).not.toThrow(content)
  })

  it('signs nothing when it is missing', () => {
    expect(() => new ScopedTokens(new Uint8Array(0))).toThrow(RangeError)
  })

  it('is written completely with mode 0600, and reused after a restart', () => {
    const path = temporaryDirectory()
    const key = standaloneTokenKey(path)
    expect(key.length).toBe(32)
    expect(readdirSync(path)).toEqual(['token.key'])
    expect(statSync(join(path, 'token.key')).mode & 0o777).toBe(0o600)
    expect(Buffer.from(readFileSync(join(path, 'token.key'), 'utf8').trim(), 'base64url')).toEqual(
      Buffer.from(key),
    )
    expect(Buffer.from(standaloneTokenKey(path))).toEqual(Buffer.from(key))
  })

  it('cannot be empty, so a token forged with an empty key is rejected', () => {
    const tokens = new ScopedTokens(standaloneTokenKey(temporaryDirectory()))
    expect(tokens.check(forged(new Uint8Array(0)), Date.now())).toEqual(expect.any(String))
  })
})
