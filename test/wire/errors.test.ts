import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { describe, expect, it } from 'vitest'
import { hints as clientHints } from '../../wire/hints/client-hints.ts'
import { type ErrorCode, errorTable, LogloomError, type WireError } from '../../wire/index.ts'
import { codeOf, sourceFiles } from '../repo/sources.ts'

const root = fileURLToPath(new URL('../../', import.meta.url))
/** A table row: the code, an optional `(retriable)`, the detail fields, and the cause and remedy. */
const entry = /^\| `([A-Z_]+)`(?: \((.*?)\))? \|[^|]*\| \S.* \|$/gm
const page = readFileSync(join(root, 'docs/reference/errors.md'), 'utf8')
const entries = [...page.matchAll(entry)].map(([, code = '', mark]) => ({ code, mark }))

describe('docs/reference/errors.md', () => {
  it('has every code once, and no other', () => {
    expect(entries.map(({ code }) => code).sort()).toEqual(Object.keys(errorTable).sort())
    // Catches malformed rows, which `entry` would skip.
    expect(page.match(/^\| `/gm)).toHaveLength(entries.length)
  })

  it.each(entries)('says whether $code is retriable', ({ code, mark }) => {
    expect(mark).toBe(errorTable[code as ErrorCode].retriable ? 'retriable' : undefined)
  })
})

describe('error codes', () => {
  it('are all raised somewhere, and every one that is raised is in the table', () => {
    const raised = new Set<string>()
    for (const folder of ['wire', 'broker', 'client'])
      for (const file of readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' })) {
        if (!file.endsWith('.ts') || (folder === 'wire' && file === 'errors.ts')) continue
        const source = readFileSync(join(root, folder, file), 'utf8')
        for (const [, code = ''] of source.matchAll(/'([A-Z]+(?:_[A-Z]+)*)'/g)) raised.add(code)
        for (const [, code = ''] of source.matchAll(/new LogloomError\(\s*'([A-Z_]+)'/g))
          expect(Object.keys(errorTable), file).toContain(code)
      }
    expect(Object.keys(errorTable).filter(code => !raised.has(code))).toEqual([])
  })

  it('each have a hint', () => {
    for (const { hint } of Object.values(errorTable)) expect(hint.length).toBeGreaterThan(10)
  })
})

describe('the hints in browsers', () => {
  it('cover the codes that the SDK and the console raise without a hint', () => {
    const files = ['client', 'broker/console', 'wire']
      .flatMap(sourceFiles)
      .filter(file => !/\/(\w+\.node|server|frame-gate|peer-socket)\.ts$/.test(file))
    const calls = files.flatMap(file => codeOf(file).split('new LogloomError(').slice(1))
    const withoutHint = calls
      .filter(call => !/\bhint\b/.test(argumentsOf(call)))
      .flatMap(call => /^\s*'([A-Z_]+)/.exec(call)?.[1] ?? [])
    expect(withoutHint).toContain('TIMEOUT')
    expect(withoutHint.filter(code => !Object.hasOwn(clientHints, code))).toEqual([])
  })
})

describe('a LogloomError', () => {
  it('keeps its fields across the wire', () => {
    const error = new LogloomError(
      'MESSAGE_TOO_LARGE',
      'too large',
      { limit: 1, actual: 2 },
      { hint: 'other hint', retriable: true },
    )
    const copy = LogloomError.fromWire(JSON.parse(JSON.stringify(error.toWire())) as WireError)
    expect(copy).toMatchObject({
      code: 'MESSAGE_TOO_LARGE',
      message: 'too large',
      retriable: true,
      hint: 'other hint',
      details: { limit: 1, actual: 2 },
    })
    expect(copy.toWire()).toEqual(error.toWire())
  })

  it('takes retriable and hint from the table, and does not send its cause', () => {
    const cause = new Error('secret path')
    const error = new LogloomError('THROTTLED', 'later', {}, { cause })
    expect(error).toMatchObject({
      name: 'LogloomError',
      retriable: true,
      hint: errorTable.THROTTLED.hint,
      cause,
    })
    expect(JSON.stringify(error.toWire())).not.toContain('secret')
  })

  it('matches `instanceof` by its class, not by its fields', () => {
    class Subclass extends LogloomError {}
    const error = new LogloomError('TIMEOUT', 'm')
    const values = [error, new Subclass('TIMEOUT', 'm'), error.toJSON(), new Error('m'), 'm', null]
    expect(values.filter(value => value instanceof LogloomError)).toEqual(values.slice(0, 2))
    expect(values.filter(value => value instanceof Subclass)).toEqual(values.slice(1, 2))
  })

  it('does not let details override its own fields', () => {
    const error = new LogloomError('BAD_FRAME', 'm', { code: 'X', message: 'Y', retriable: true })
    expect(error.toWire()).toMatchObject({ code: 'BAD_FRAME', message: 'm', retriable: false })
  })
})

/** The text up to the parenthesis that closes a call. */
function argumentsOf(call: string): string {
  let depth = 1
  for (const { 0: parenthesis, index } of call.matchAll(/[()]/g)) {
    depth += parenthesis === '(' ? 1 : -1
    if (depth === 0) return call.slice(0, index)
  }
  return call
}
