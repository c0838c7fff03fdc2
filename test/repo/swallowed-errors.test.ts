// An empty error handler on `propose` or `fresh` hides bugs, and can leave state that nothing repairs. Use
// broker/core/host/background-proposals.ts instead.

import { expect, it } from 'vitest'
import { codeOf, sourceFiles } from './sources.ts'

const guardedCall = /\b(?:propose\w*|fresh|catchUp|endSessions|broker\.sync)\(/g
/** A function that only returns a constant, as the last argument. */
const emptyHandler =
  /(?:(?:\([^()]*\)|\w+)\s*=>\s*(?:\{\s*\}|undefined|null|false|true|void 0)|noop|ignore),?\s*\)$/

/** The index after the bracket that closes the one at `open`. */
function skipBrackets(code: string, open: number): number {
  let depth = 0
  for (let at = open; at < code.length; at++) {
    if ('({'.includes(code.charAt(at))) depth++
    else if (')}'.includes(code.charAt(at)) && --depth === 0) return at + 1
  }
  return code.length
}

/** Whether the promise chain that continues at `from`, or one that directly encloses it, drops its error. */
function hasEmptyHandler(code: string, from: number): boolean {
  const [link, method] = /^[\s)\]]*\.(catch|then|finally)(?=\()/.exec(code.slice(from)) ?? []
  if (link === undefined) return false
  const end = skipBrackets(code, from + link.length)
  const args = code.slice(from + link.length, end)
  const before = args.slice(0, emptyHandler.exec(args)?.index).trimEnd()
  if (method === 'catch' ? before === '(' : before.endsWith(',')) return true
  return hasEmptyHandler(code, end)
}

/** The guarded calls whose errors are dropped. */
function swallowedCalls(code: string): readonly string[] {
  const silentBlocks = [...code.matchAll(/\btry \{/g)]
    .map(({ index }) => ({ from: index, to: skipBrackets(code, index) }))
    .filter(({ to }) => /^\s*catch\s*(?:\(\w+\))?\s*\{\s*\}/.test(code.slice(to)))
  return [...code.matchAll(guardedCall)]
    .filter(
      ({ index }) =>
        hasEmptyHandler(code, skipBrackets(code, index)) ||
        silentBlocks.some(({ from, to }) => from < index && index < to),
    )
    .map(([call]) => call)
}

it('the broker has no empty error handler on a proposal or a tail check', () => {
  const files = sourceFiles('broker')
  expect(files.length).toBeGreaterThan(100)
  expect(
    files.flatMap(file => swallowedCalls(codeOf(file)).map(call => `${file}: ${call}`)),
  ).toEqual([])
})

it.each([
  'await broker.fresh().catch(() => {})',
  'broker\n.propose({ id: f(x) })\n.catch(() => retry())\n.catch(_error => undefined)',
  'proposeOrThrow(context, command).then(done, () => {})',
  'ready.then(() => broker.propose(command)).catch(() => {})',
  'try { if (x) { await propose(command) } } catch {\n}',
])('detects %j', code => {
  expect(swallowedCalls(code)).toHaveLength(1)
})

it.each([
  'broker.fresh().catch(logUnexpected(logger, name, codes))',
  'broker.fresh().then(() => undefined)',
  'await propose(command)\nawait file.close().catch(() => {})',
])('accepts %j', code => {
  expect(swallowedCalls(code)).toEqual([])
})
